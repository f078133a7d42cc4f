/// A job as users name it by number: `123`, or `123_4` for the task with index 4 of an array.
///
/// A job may also have digits as its name. With `#` in front, only the number is meant.
package struct JobNumber: Sendable, Hashable, CustomStringConvertible {
    /// The number of the job or array.
    package let value: Int
    /// The task's index.
    package let index: Int?
    /// Whether the text cannot be a name or the beginning of an ID.
    package let isUnambiguous: Bool

    /// Reads a job number, or fails for any other text; a number has fewer than the twelve characters of an ID.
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
