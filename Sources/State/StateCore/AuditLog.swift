package import ClusterModel

/// One entry of the audit log.
package struct AuditEntry: Sendable, Codable, Equatable {
    /// The entry's number, counted from 1 without gaps.
    package var sequence: UInt64
    package var time: Timestamp
    /// A user, a node as `node:NAME`, or `leader`.
    package var by: String
    /// A one-sentence message, which must never contain a secret.
    package var what: String
    /// Where a user's request came from; nil for the cluster's own actions, and for entries before version 8.
    package var origin: RequestOrigin?
    /// The object of a user's request.
    package var subject: AuditSubject?
    /// The machine-readable form of the event.
    @BoxedOptional package var reason: Reason?
    /// The typed action, object and account; nil for events that have no ``Activity/Action``.
    @BoxedOptional package var activity: Activity?

    /// The code by which searches find the entry.
    package var kind: Reason.Code { reason?.code ?? (subject == nil ? .clusterChanged : .request) }
}

/// The newest audit entries.
///
/// Events of the cluster, administrators' requests and requests about jobs have separate limits, so that neither a node
/// nor a flood of jobs can evict what administrators did.
package struct AuditLog: Sendable, Codable, Equatable {
    /// The number of entries of each kind that are kept.
    ///
    /// The oldest are dropped first.
    package static let limit = 10_000

    /// The events of the cluster and its nodes, and all entries from before state format 8.
    private var entries: [AuditEntry] = []
    /// Users' requests about nodes or the whole cluster.
    private var clusterActs: Pages?
    /// Users' requests about jobs, and the other entries that any user can cause.
    private var jobActs: Pages?
    /// The number of the newest entry.
    package private(set) var last: UInt64 = 0

    package init() {}

    /// The entries after a sequence number, oldest first.
    package func entries(after sequence: UInt64) -> [AuditEntry] {
        guard sequence < last else { return [] }
        let pages = [[entries], clusterActs?.pages ?? [], jobActs?.pages ?? []].flatMap { pages in
            pages.reversed().prefix { ($0.last?.sequence ?? 0) > sequence }
        }
        return pages.flatMap { $0[$0.firstSortedIndex { $0.sequence > sequence }...] }.sorted {
            $0.sequence < $1.sequence
        }
    }

    /// Appends an event of the cluster or of a node.
    package mutating func add(_ what: String, reason: Reason? = nil, by: String, at time: Timestamp) {
        last += 1
        let reason = reason ?? Reason(.clusterChanged)
        entries.append(AuditEntry(sequence: last, time: time, by: by, what: what, reason: reason))
        let surplus = entries.count - Self.limit
        if surplus > 0 { entries.removeFirst(surplus) }
    }

    /// Appends a user's request.
    package mutating func add(
        _ what: String,
        reason: Reason? = nil,
        of request: UserRequest,
        on subject: AuditSubject?,
        as activity: Activity? = nil
    ) {
        last += 1
        let entry = AuditEntry(
            sequence: last,
            time: request.time,
            by: request.user.rawValue,
            what: what,
            reason: reason,
            activity: activity
        )
        appendRequest(entry, of: request, on: subject)
    }

    /// Appends an action of a user's job.
    ///
    /// These entries cannot evict administrators' entries.
    package mutating func add(
        _ what: String,
        reason: Reason,
        by user: UserID,
        at time: Timestamp,
        in job: AuditSubject,
        as activity: Activity? = nil
    ) {
        last += 1
        var entry = AuditEntry(sequence: last, time: time, by: user.rawValue, what: what, subject: job, reason: reason)
        entry.activity = activity
        Pages.append(entry, to: &jobActs)
    }

    /// Appends the refused requests and data reads that an agent reports.
    ///
    /// These entries cannot evict administrators' entries.
    package mutating func add(_ notes: [AuditedRequest], from node: NodeID) throws(Refusal) {
        guard notes.count <= AuditedRequest.batchLimit, notes.allSatisfy(\.isWithinLimits) else {
            throw Refusal(.invalid, "The batch has too many audit notes, or one is too long.")
        }
        for note in notes {
            last += 1
            let entry = AuditEntry(
                sequence: last,
                time: note.time,
                by: note.user.rawValue,
                what: note.what,
                origin: RequestOrigin(agent: node, address: note.address, isProved: false),
                reason: Reason(note.kind.code),
                activity: note.activity
            )
            Pages.append(entry, to: &jobActs)
        }
    }

    /// Removes the reason codes of the entries after a sequence number, for state formats before 10, which lack them.
    package mutating func removeReasons(after sequence: UInt64) {
        for index in entries.firstSortedIndex(where: { $0.sequence > sequence })..<entries.count {
            entries[index].reason = nil
        }
    }

    /// Replaces the generic code `clusterChanged` in the entries after a sequence number.
    package mutating func classify(after sequence: UInt64, as code: Reason.Code) {
        for index in entries.firstSortedIndex(where: { $0.sequence > sequence })..<entries.count
        where entries[index].reason?.code == .clusterChanged {
            entries[index].reason?.code = code
        }
    }

    /// Attributes the entries after a sequence number to a user's request.
    ///
    /// Only the first of them gets the activity, so that the request counts once.
    package mutating func attribute(
        after sequence: UInt64,
        to request: UserRequest,
        on subject: AuditSubject?,
        as activity: Activity? = nil
    ) {
        var added = Array(entries[entries.firstSortedIndex { $0.sequence > sequence }...])
        entries.removeLast(added.count)
        if !added.isEmpty { added[0].activity = activity }
        for entry in added { appendRequest(entry, of: request, on: subject) }
    }

    private mutating func appendRequest(_ entry: AuditEntry, of request: UserRequest, on subject: AuditSubject?) {
        var entry = entry
        entry.origin = request.origin
        entry.subject = subject
        switch subject {
        // Any user with the submit role can cause these.
        case .job, .address: Pages.append(entry, to: &jobActs)
        case .node, nil: Pages.append(entry, to: &clusterActs)
        }
    }

    /// Entries in small pages, so that an append copies only one page while readers hold a copy of the state.
    private struct Pages: Sendable, Codable, Equatable {
        private static let length = 100
        var pages: [[AuditEntry]] = [[]]

        /// Appends an entry, creating the pages if needed.
        ///
        /// The pages are changed in place. Moving them out with `take()` in a loop causes a double free in code that
        /// Swift 6.3.1 has optimised.
        static func append(_ entry: AuditEntry, to pages: inout Pages?) {
            if pages == nil { pages = Pages() }
            pages?.append(entry)
        }

        private mutating func append(_ entry: AuditEntry) {
            if pages.last?.count ?? Self.length >= Self.length { pages.append([]) }
            pages[pages.count - 1].append(entry)
            if (pages.count - 1) * Self.length > AuditLog.limit { pages.removeFirst() }
        }
    }
}

// The codes of audit entries.
extension Reason.Code {
    /// A change that has no more specific code.
    package static let clusterChanged = Self(rawValue: "clusterChanged")
    /// A user's request concerning a job, a node or an address.
    package static let request = Self(rawValue: "request")
    /// A node joined, came back, became ready or changed its address.
    package static let nodeRegistered = Self(rawValue: "nodeRegistered")
    /// A node was cordoned.
    package static let nodeCordoned = Self(rawValue: "nodeCordoned")
    /// The drain of a node began.
    package static let nodeDraining = Self(rawValue: "nodeDraining")
    /// A node takes jobs again.
    package static let nodeUncordoned = Self(rawValue: "nodeUncordoned")
    /// A node became the leader.
    package static let leaderElected = Self(rawValue: "leaderElected")
    /// The cluster was recovered from the log of one node.
    package static let clusterRecovered = Self(rawValue: "clusterRecovered")
    /// A node's certificate was renewed.
    package static let certificateRenewed = Self(rawValue: "certificateRenewed")
    /// A certificate or an identity was revoked.
    package static let certificateRevoked = Self(rawValue: "certificateRevoked")
    /// Autoscaling started, stopped or lost a machine.
    package static let machineChanged = Self(rawValue: "machineChanged")
    /// A machine class is running out of budget.
    package static let budgetWarning = Self(rawValue: "budgetWarning")
}
