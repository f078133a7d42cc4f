/// The name of a dataset, unique in the cluster: a DNS label, or `USER~NAME` for a personal dataset.
package struct DatasetID: Identifier {
    /// The advice shown for an invalid name.
    package static let syntax = "a name has 1 to 63 of a-z, 0-9 and -, and a personal one is USER~NAME"

    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }

    /// Parses a name, and returns nil for any other text.
    package init?(text: String) {
        let parts = text.split(separator: "~", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.allSatisfy({ isDNSLabel(String($0)) }) else { return nil }
        rawValue = text
    }

    package init(personal name: String, of user: UserID) { rawValue = "\(user)~\(name)" }

    /// Whether only one user can create it, and its old versions are removed automatically.
    package var isPersonal: Bool { rawValue.utf8.contains(UInt8(ascii: "~")) }

    /// The only user who can create it; nil for an ordinary dataset.
    package var personalOwner: UserID? { isPersonal ? UserID(rawValue: String(rawValue.prefix { $0 != "~" })) : nil }
}

/// One version of a dataset; a number is never used twice, even after the dataset was removed.
package struct DatasetVersionID: Sendable, Codable, Hashable, Comparable, CustomStringConvertible {
    package var name: DatasetID
    /// From 1.
    package var number: Int

    package init(_ name: DatasetID, _ number: Int) {
        self.name = name
        self.number = number
    }

    package var description: String { "\(name)@\(number)" }

    package static func < (left: Self, right: Self) -> Bool { (left.name, left.number) < (right.name, right.number) }
}

/// A user's reference to a dataset: `NAME` or `NAME@VERSION`.
package struct DatasetReference: Sendable, Codable, Equatable, CustomStringConvertible {
    /// The advice shown for an invalid reference.
    package static let syntax = "write NAME or NAME@VERSION, such as scans@3; a name has 1 to 63 of a-z, 0-9 and -"

    package var name: DatasetID
    /// Nil means the newest usable version.
    package var number: Int?

    package init(_ name: DatasetID, _ number: Int? = nil) {
        self.name = name
        self.number = number
    }

    /// Parses `NAME` or `NAME@VERSION`, and returns nil for any other text.
    package init?(text: String) {
        let parts = text.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard let name = DatasetID(text: parts[0]) else { return nil }
        self.name = name
        guard parts.count == 2 else { return }
        guard let given = Int32(parts[1]), given > 0 else { return nil }
        number = Int(given)
    }

    package var description: String { number.map { "\(name)@\($0)" } ?? name.rawValue }
}
