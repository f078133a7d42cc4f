package import JobModel

/// A file with a variable on each line, as Docker reads it.
package enum EnvironmentFile {
    /// Returns the `NAME=text` and `NAME` lines, skipping comments and blank lines.
    ///
    /// Quotes have no special meaning.
    ///
    /// - Throws: `DocumentProblem` for an invalid line. It does not quote the line, which may hold a secret.
    package static func lines(_ bytes: [UInt8]) throws(DocumentProblem) -> [String] {
        var result: [String] = []
        for (index, whole) in try TextDecoder.read(bytes).parts(between: "\n").enumerated() {
            let line = String(whole.drop(while: \.isWhitespace).trimmingPrefix("export "))
            guard !line.isEmpty, !line.hasPrefix("#") else { continue }
            let name = line.cut(at: "=").head
            guard !name.isEmpty, !name.contains(where: \.isWhitespace) else {
                let place = SourcePosition(line: index + 1, column: 1)
                throw DocumentProblem(
                    position: place,
                    path: "",
                    message: "write NAME=text, without a space before the ="
                )
            }
            result.append(line)
        }
        return result
    }
}
