package import ClusterModel

/// Something that a user, or the cluster itself, did to the cluster.
package struct AuditEntry: Sendable, Codable, Equatable {
    /// Rises by one with each entry, from 1.
    package var sequence: UInt64
    package var time: Timestamp
    /// A user, a node as `node:NAME`, or `leader`.
    package var by: String
    /// One sentence; never a secret.
    package var what: String
    /// How a user's act came in; nil for what the cluster did by itself, and for entries before version 8.
    package var origin: ActOrigin?
    /// What a user's act was about.
    package var subject: ActSubject?
}

/// The newest audit entries.
///
/// Three kinds are kept apart, so that neither a node nor a flood of jobs can push out what administrators did.
package struct AuditLog: Sendable, Codable, Equatable {
    /// Entries of each kind that are kept; the oldest go first.
    package static let limit = 10_000

    /// What the cluster and its nodes did, and everything before version 8.
    private var entries: [AuditEntry] = []
    private var clusterActs: Pages?
    private var jobActs: Pages?
    /// The number of the newest entry.
    package private(set) var last: UInt64 = 0

    /// Has no entry.
    package init() {}

    /// The entries behind a number, oldest first.
    package func entries(after sequence: UInt64) -> [AuditEntry] {
        guard sequence < last else { return [] }
        let pages = [entries] + (clusterActs?.pages ?? []) + (jobActs?.pages ?? [])
        return pages.flatMap { $0[$0.firstSortedIndex { $0.sequence > sequence }...] }.sorted {
            $0.sequence < $1.sequence
        }
    }

    /// Adds a sentence under the next number.
    package mutating func add(_ what: String, by: String, at time: Timestamp) {
        last += 1
        entries.append(AuditEntry(sequence: last, time: time, by: by, what: what))
        let surplus = entries.count - Self.limit
        if surplus > 0 { entries.removeFirst(surplus) }
    }

    /// Adds what a user did under the next number.
    package mutating func add(_ what: String, of act: Act, on subject: ActSubject?) {
        last += 1
        keep(AuditEntry(sequence: last, time: act.time, by: act.user.rawValue, what: what), of: act, on: subject)
    }

    /// Marks the entries behind a number as what came of an act.
    package mutating func attribute(after sequence: UInt64, to act: Act, on subject: ActSubject?) {
        let told = Array(entries[entries.firstSortedIndex { $0.sequence > sequence }...])
        entries.removeLast(told.count)
        for entry in told { keep(entry, of: act, on: subject) }
    }

    private mutating func keep(_ entry: AuditEntry, of act: Act, on subject: ActSubject?) {
        var entry = entry
        (entry.origin, entry.subject) = (act.origin, subject)
        switch subject {
        // What the right submit can cause.
        case .job, .address: jobActs = (jobActs.take() ?? Pages()).adding(entry)
        case .node, nil: clusterActs = (clusterActs.take() ?? Pages()).adding(entry)
        }
    }

    /// Entries in pages: the state is a value that readers hold, so each submission would else copy all of them.
    private struct Pages: Sendable, Codable, Equatable {
        private static let length = 100
        var pages: [[AuditEntry]] = [[]]

        consuming func adding(_ entry: AuditEntry) -> Pages {
            if pages.last?.count ?? Self.length >= Self.length { pages.append([]) }
            pages[pages.count - 1].append(entry)
            if (pages.count - 1) * Self.length > AuditLog.limit { pages.removeFirst() }
            return self
        }
    }
}
