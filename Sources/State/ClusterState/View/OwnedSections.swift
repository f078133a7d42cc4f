package import JobModel

// The view of an owned node, which is a user's untrusted machine. It starts empty, so anything that is not copied here
// is withheld.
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
        view.trash = trash.restricted { node($0)?.owner?.user == user }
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
            job.isReportable(by: node)
            || job.checkpoints.catalog.contains { ($0.holders + $0.wantedCopies).contains(node) }
        // The node must be able to stop a job of an account that it no longer serves.
        if involvesNode, self.node(node)?.owner != nil, job.state.mayHaveContainer { return true }
        guard job.submitter == user || job.shareAccount == owner(user).account else { return false }
        return involvesNode || isKnown || job.submitter == user && machines[node] == nil
            || siblings(of: job).contains { $0.isReportable(by: node) }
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

extension ViewSections {
    /// The only sections that owned nodes get.
    static let owned: [any ViewSection.Type] = [OwnerSection.self, OwnedJobSection.self]
}

/// The view that all owned nodes of a user share, without jobs.
struct OwnerSection: ViewSection {
    static let name = "owner"
    let view: ClusterState

    init(scope: String, in state: ClusterState) { view = state.view(for: UserID(rawValue: scope)) }

    static func changedScopes(in delta: StateDelta) -> ViewScopes { .when(delta.differs(\.withoutVolatileTables)) }
}

/// The complete record of a job, from which its owner's nodes get their copy.
struct OwnedJobSection: ViewSection {
    static let name = "ownedJob"
    let record: JobRecord

    init?(scope: String, in state: ClusterState) {
        guard let job = state.job(JobID(rawValue: scope)) else { return nil }
        record = job
    }

    static func changedScopes(in delta: StateDelta) -> ViewScopes { .only(delta.jobs.map(\.rawValue)) }
}

/// The jobs that an owned node may see in one state.
///
/// Finding them may visit all jobs, so the leader does that outside the dispatcher, which serves all nodes.
package struct OwnedJobScan: Sendable {
    /// The user who owns the node.
    let owner: UserID
    private let state: ClusterState
    private let jobs: [JobID]

    package init(for node: NodeID, of owner: UserID, in state: ClusterState) {
        var found: [JobID] = []
        for group in state.machines[node] == nil ? [JobGroup.all] : JobRecord.viewGroups(of: node) {
            state.visit(group) { job in
                if state.isVisible(job, toOwned: node, isKnown: false) {
                    found += [job.id] + state.siblings(of: job).map(\.id)
                }
                return true
            }
        }
        self.owner = owner
        self.state = state
        jobs = found
    }

    /// The jobs that the node may be allowed to see in a later state.
    func candidates(in later: ClusterState) -> [JobID] { jobs + later.changedJobs(since: state) }
}
