import JobModel

/// An update to a node's view of the state.
package struct ViewChanges: Sendable, Codable {
    /// Whether this replaces the view.
    package internal(set) var isWhole = false
    /// An owned node's view without its jobs; nil if that is unchanged.
    var rest: ClusterState?
    /// The new and changed jobs of an owned node.
    var jobs: [JobRecord] = []
    /// The jobs that have left the view of an owned node.
    var removed: [JobID] = []
    @OmitEmpty private var changedParts: [ViewPart] = []
    /// The parts that have left a worker's view.
    @OmitEmpty var removedParts: [ViewKey] = []
    /// The digests of the parts that a reconnecting worker has and must drop.
    var outdatedDigests: [UInt64]?
    var network: NetworkViewChanges?

    /// The new and changed parts of a worker's view.
    package var parts: [ViewPart] {
        get { changedParts }
        set { changedParts = newValue }
    }

    /// Creates an update that changes nothing.
    package init() {}

    /// Whether nothing changes.
    package var isEmpty: Bool { !changesRecords && network == nil }

    /// Whether the view on disk is outdated after this update.
    package var isDurable: Bool { changesRecords || network?.isDurable == true }

    private var changesRecords: Bool {
        isWhole || rest != nil || !jobs.isEmpty || !removed.isEmpty || !parts.isEmpty || !removedParts.isEmpty
            || outdatedDigests != nil
    }

    /// Reduces a worker's whole view to its difference from the parts that the worker already has.
    package mutating func resume(from digests: Set<UInt64>) {
        guard isWhole, rest == nil, !digests.isEmpty else { return }
        let outdated = digests.subtracting(parts.map(\.digest))
        isWhole = false
        outdatedDigests = outdated.isEmpty ? nil : outdated.sorted()
        parts.removeAll { digests.contains($0.digest) }
    }
}

/// One value of a section of a view.
package struct ViewPart: Sendable, Equatable {
    package let key: ViewKey
    /// Nil if this release does not know the section, or if the part is stored and its record is in a table.
    var value: (any ViewSection)?
    /// A hash of the encoded part; 0 before it is encoded.
    package var digest: UInt64 = 0
    /// The encoded part, which only the leader keeps.
    package var bytes: [UInt8] = []

    package static func == (left: Self, right: Self) -> Bool {
        left.key == right.key && left.digest == right.digest && left.hasSameValue(as: right)
    }

    func hasSameValue(as other: ViewPart) -> Bool { value?.isEqual(to: other.value) ?? (other.value == nil) }
}

extension ViewPart: Codable {
    private enum CodingKeys: String, CodingKey {
        case key, value, digest
    }

    /// The type of each section's values by name, for checks of the stored form.
    package static var valueTypes: [String: any Decodable.Type] { ViewSections.byName.mapValues { $0 } }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        key = try container.decode(ViewKey.self, forKey: .key)
        digest = try container.decodeIfPresent(UInt64.self, forKey: .digest) ?? 0
        if let section = ViewSections.byName[key.section], container.contains(.value) {
            value = try container.decode(section, forKey: .value)
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(key, forKey: .key)
        if digest != 0 { try container.encode(digest, forKey: .digest) }
        if let value { try container.encode(value, forKey: .value) }
    }
}
