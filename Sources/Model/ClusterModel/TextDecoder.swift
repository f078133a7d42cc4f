/// Decodes a user's file: UTF-8, or UTF-16 with a byte order mark.
///
/// All parsers use this decoder. It changes nothing but line endings, because a value may be a password.
package enum TextDecoder {
    /// The text without a byte order mark, and with a line feed at the end of each line.
    ///
    /// - Throws: `DocumentProblem` with the position of the first byte that is not valid text.
    package static func read(_ bytes: [UInt8]) throws(DocumentProblem) -> String {
        let text = try decoded(bytes)
        guard text.utf8.contains(UInt8(ascii: "\r")) else { return text }
        guard text.utf8.contains(UInt8(ascii: "\n")) else { return String(text.map { $0 == "\r" ? "\n" : $0 }) }
        // A file that was converted twice has two carriage returns before each line feed. Others are part of a value.
        var result = ""
        for character in text {
            while character == "\r\n", result.last == "\r" { result.removeLast() }
            result.append(character == "\r\n" ? "\n" : character)
        }
        return result
    }

    private static func decoded(_ bytes: [UInt8]) throws(DocumentProblem) -> String {
        let isLittleEndian = bytes.starts(with: [0xFF, 0xFE])
        let text: String?
        if isLittleEndian || bytes.starts(with: [0xFE, 0xFF]) {
            let units: [UInt16] = stride(from: 2, to: bytes.count - 1, by: 2).map { index in
                let unit = UInt16(bytes[index]) << 8 | UInt16(bytes[index + 1])
                return isLittleEndian ? unit.byteSwapped : unit
            }
            text = bytes.count.isMultiple(of: 2) ? String(validating: units, as: UTF16.self) : nil
        } else {
            text = String(validating: bytes.trimmingPrefix([0xEF, 0xBB, 0xBF]), as: UTF8.self)
        }
        if let text, !text.utf8.contains(0) { return text }
        let valid = zip(bytes, String(decoding: bytes, as: UTF8.self).utf8).prefix { $0 == $1 && $0 != 0 }
        throw DocumentProblem(
            position: sourcePosition(ofByte: valid.count, in: bytes),
            path: "",
            message: "this is not UTF-8 text; save the file as UTF-8"
        )
    }

    /// Line and column of a byte.
    package static func sourcePosition(ofByte index: Int, in bytes: [UInt8]) -> SourcePosition {
        let newline = UInt8(ascii: "\n")
        let before = bytes[..<min(index, bytes.count)]
        let line = before.count { $0 == newline } + 1
        let start = before.lastIndex(of: newline).map { $0 + 1 } ?? 0
        return SourcePosition(line: line, column: index - start + 1)
    }
}
