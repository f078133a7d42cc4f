/// A kernel file that does not have its documented format.
package struct SampleError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The file's name for messages, such as `/proc/stat` or `cpu.stat`.
    package var file: String
    /// The line number from 1, or 0 if the error concerns the whole file.
    package var line: Int
    /// The line as it was read, at most 120 characters of it.
    package var text: String
    /// A description of the expected content.
    package var expected: String

    /// Describes a line that could not be understood.
    package init(file: String, line: Int, text: String, expected: String) {
        self.file = file
        self.line = line
        self.text = String(text.prefix(120))
        self.expected = expected
    }

    package var description: String {
        line == 0
            ? "\(file): expected \(expected)."
            : "\(file), line \(line): expected \(expected), found \"\(text)\"."
    }
}
