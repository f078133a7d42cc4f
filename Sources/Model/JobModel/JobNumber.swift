/// A numeric reference to a job: `123`, or `123_4` for task 4 of an array.
///
/// A job's name may also consist of digits. A leading `#` marks the text as a number.
package struct JobNumber: Sendable, Hashable, CustomStringConvertible {
    /// The number of the job or array.
    package let value: Int
    /// The task's index.
    package let index: Int?
    /// Whether the text can only be a job number, and not a job name or a prefix of a job ID.
    package let isUnambiguous: Bool

    /// Parses a job number, or fails for any other text.
    ///
    /// A number has at most 11 digits, because a string of 12 digits could be a job ID.
    package init?(_ text: String) {
        let parts = text.trimmingPrefix("#").split(separator: "_", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { $0.utf8.count < 12 && $0.allSatisfy(\.isNumber) ? Int($0) : nil }
        guard numbers.count == parts.count, parts.count <= 2 else { return nil }
        value = numbers[0]
        index = numbers.dropFirst().first
        isUnambiguous = text.hasPrefix("#") || parts.count == 2
    }

    package var description: String { index.map { "\(value)_\($0)" } ?? "\(value)" }
}
