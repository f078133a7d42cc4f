package import ClusterModel

/// Something that an administrator, or the cluster itself, did to the cluster.
package struct AuditEntry: Sendable, Codable, Equatable {
    /// Rises by one with each entry, from 1.
    package var sequence: UInt64
    package var time: Timestamp
    /// A user, a node as `node:NAME`, or `leader`.
    package var by: String
    /// One sentence; never a secret.
    package var what: String
}

/// The newest audit entries.
package struct AuditLog: Sendable, Codable, Equatable {
    /// Entries that are kept; the oldest go first.
    package static let limit = 10_000

    /// Oldest first.
    package private(set) var entries: [AuditEntry] = []
    private var last: UInt64 = 0

    /// Has no entry.
    package init() {}

    /// Adds a sentence under the next number.
    package mutating func add(_ what: String, by: String, at time: Timestamp) {
        last += 1
        entries.append(AuditEntry(sequence: last, time: time, by: by, what: what))
        let surplus = entries.count - Self.limit
        if surplus > 0 { entries.removeFirst(surplus) }
    }
}
