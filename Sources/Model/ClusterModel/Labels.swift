/// A key and a text attached to a job, a node or a machine class.
package struct Label: Sendable, Codable, Hashable {
    /// Unique among the labels of one job, node or machine class.
    package var key: String
    /// Any text, also empty.
    package var value: String
    package init(key: String, value: String) {
        self.key = key
        self.value = value
    }
}

/// The error for removing a key that does not exist.
package struct MissingKeyError: Error, Sendable, CustomStringConvertible {
    /// One line for people.
    package let description: String
}

extension [Label] {
    /// The labels as a dictionary; the first value of a repeated key wins.
    package var byKey: [String: String] { Dictionary(map { ($0.key, $0.value) }) { first, _ in first } }

    /// The labels after adding and removing some, sorted by key; `noun` names a label in the error message.
    package func setting(
        _ new: [String: String],
        removing keys: [String],
        called noun: String
    ) throws(MissingKeyError) -> Self {
        var all = byKey
        for key in Set(keys).sorted() where all.removeValue(forKey: key) == nil {
            throw MissingKeyError(description: "there is no \(noun) '\(key.prefix(70))' to remove")
        }
        return all.merging(new) { $1 }.sorted { $0.key < $1.key }.map { .init(key: $0, value: $1) }
    }
}
