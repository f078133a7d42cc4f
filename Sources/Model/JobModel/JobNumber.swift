/// A job as users name it by number: `123`, or `123_4` for the task with index 4 of an array.
///
/// A job may also have digits as its name. With `#` in front, only the number is meant.
package struct JobNumber: Sendable, Hashable, CustomStringConvertible {
    /// Of the job, or of the array.
    package let value: Int
    /// Of the task.
    package let index: Int?
    /// Whether the text cannot be a name or the beginning of an ID.
    package let isUnambiguous: Bool

    /// Nil for any other text; an ID has twelve characters, and a number fewer.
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
