package import JobModel

// A view is the part of the state that an owned node (a user's untrusted machine) receives. It starts empty, so
// anything that is not copied here is withheld.
extension ClusterState {
    /// The view for a user's owned nodes, without any jobs.
    func view(for user: UserID) -> ClusterState {
        let owner = owner(user)
        var view = ClusterState()
        view.version = version
        view.sites = sites
        view.recovery = recovery
        view.jobTable = JobTable(limits: limits)
        view.nodeTable = NodeTable(nodes.filter { $0.owner == nil || $0.owner?.user == user })
        view.trustRecords = trustRecords.restricted(to: user)
        view.access = access.restricted(to: Set([user] + (owner.account.flatMap(shares.account)?.members ?? [])))
        view.shares = shares.restricted(to: owner)
        view.machines = machines.restricted(to: user)
        view.users = users.restricted(to: user)
        view.keys = CheckpointKeys(
            keys.all.map { key in
                var key = key
                key.secret = SecretBytes([])
                key.shares = key.shares.map { _ in [] }
                return key
            }
        )
        return view
    }

    /// Whether an owned node gets the record of a job.
    ///
    /// A permanent node gets all jobs of its owner, because it may store files that the owner uploaded for them. An
    /// autoscaled machine gets only the jobs that involve it. `isKnown` means that the node already has the record, and
    /// so keeps it.
    package func isVisible(_ job: JobRecord, toOwned node: NodeID, isKnown: Bool) -> Bool {
        guard let user = node.owner else { return false }
        let involvesNode =
            job.isReportable(by: node) || job.catalog.contains { ($0.holders + $0.wantedCopies).contains(node) }
        // The node must be able to stop a job of an account that it no longer serves.
        if involvesNode, self.node(node)?.owner != nil, job.state.mayHaveContainer { return true }
        guard job.submitter == user || job.shareAccount == owner(user).account else { return false }
        return involvesNode || isKnown || job.submitter == user && machines[node] == nil
            || siblings(of: job).contains { $0.isReportable(by: node) }
    }

    /// Applies the leader's changes to a view, and returns the jobs that changed.
    package mutating func applyViewChanges(_ changes: ViewChanges) -> [JobID] {
        let before = self
        if let rest = changes.rest {
            self = rest
            jobTable = before.jobTable
        }
        if changes.isWhole { jobTable.replaceJobs(by: []) }
        jobTable.applyViewChanges(changes.jobs, removing: changes.removed, limits: (changes.rest ?? before).limits)
        return changes.isWhole ? changedJobs(since: before) : (changes.jobs.map(\.id) + changes.removed).sorted()
    }

    /// The state without jobs, audit log and replay cache, which change often and are not part of `view(for:)`.
    fileprivate var withoutVolatileTables: ClusterState {
        var state = self
        state.jobTable = JobTable(limits: limits)
        state.auditLog = AuditLog()
        state.replayCache = ReplayCache()
        return state
    }
}

/// An update to an owned node's view of the state.
package struct ViewChanges: Sendable, Codable {
    /// Whether this replaces all jobs of the view.
    var isWhole = false
    /// The view without its jobs; nil if that is unchanged.
    var rest: ClusterState?
    var jobs: [JobRecord] = []
    var removed: [JobID] = []

    /// Whether nothing changes.
    package var isEmpty: Bool { rest == nil && jobs.isEmpty && removed.isEmpty }
}

/// Computes the updates of one owned node's view, in time proportional to the changes of the state.
package struct ViewFeed: Sendable {
    private let node: NodeID
    private let owner: UserID
    private var sentJobs: Set<JobID>
    private var last: (state: ClusterState, view: ClusterState)?

    /// Creates a feed for a node that reports already having the records of the given jobs.
    package init(for node: NodeID, of owner: UserID, sentJobs: [JobID]) {
        self.node = node
        self.owner = owner
        self.sentJobs = Set(sentJobs)
    }

    /// Returns the whole view on the first call, and afterwards the changes since the previous call.
    package mutating func changes(in state: ClusterState) -> ViewChanges {
        let view =
            last.flatMap { $0.state.withoutVolatileTables == state.withoutVolatileTables ? $0.view : nil }
            ?? state.view(for: owner)
        var changes = ViewChanges(isWhole: last == nil, rest: view == last?.view ? nil : view)
        for id in last.map({ state.changedJobs(since: $0.state) }) ?? candidates(in: state) {
            if let job = state.job(id), state.isVisible(job, toOwned: node, isKnown: sentJobs.contains(id)) {
                changes.jobs.append(job.onNodes(of: owner))
                sentJobs.insert(id)
            } else if sentJobs.remove(id) != nil {
                changes.removed.append(id)
            }
        }
        last = (state, view)
        return changes
    }

    private func candidates(in state: ClusterState) -> [JobID] {
        var found = sentJobs
        for group in state.machines[node] == nil ? [JobGroup.all] : [.on(node), .leased(to: node), .checkpointOn(node)]
        {
            state.visit(group) { job in
                if state.isVisible(job, toOwned: node, isKnown: false) {
                    found.formUnion([job.id] + state.siblings(of: job).map(\.id))
                }
                return true
            }
        }
        return found.sorted()
    }
}
