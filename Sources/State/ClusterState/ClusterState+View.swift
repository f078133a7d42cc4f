package import JobModel

// The part of the state that an owned node gets. It begins empty, so whatever is not named here is withheld.
extension ClusterState {
    /// What an owned node may know, without any jobs.
    package func view(for user: UserID) -> ClusterState {
        let owner = owner(user)
        var view = ClusterState()
        (view.version, view.sites, view.recovery) = (version, sites, recovery)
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
                (key.secret, key.shares) = (SecretBytes([]), key.shares.map { _ in [] })
                return key
            }
        )
        return view
    }

    /// Whether an owned node gets the record of a job.
    ///
    /// Where users reach it, it gets all jobs of its owner, since it keeps the files that they uploaded there. A machine
    /// gets only what concerns it. `isKnown` says that the node has the record, which it then keeps.
    package func shows(_ job: JobRecord, toOwned node: NodeID, isKnown: Bool) -> Bool {
        guard let user = node.owner else { return false }
        let isNamed = job.isHeld(by: node) || job.catalog.contains { ($0.holders + $0.wantedCopies).contains(node) }
        // It has to end a job of an account that it no longer serves.
        if isNamed, self.node(node)?.owner != nil, job.state.mayHaveContainer { return true }
        guard job.submitter == user || job.shareAccount == owner(user).account else { return false }
        return isNamed || isKnown || job.submitter == user && machines[node] == nil
    }

    /// Changes a view as the leader says; `rest` is a newer ``view(for:)``, or nil when that is as before.
    package mutating func follow(_ rest: ClusterState?, jobs changed: [JobRecord], removing removed: [JobID]) {
        let limits = (rest ?? self).limits
        if let rest {
            let jobs = jobTable
            self = rest
            jobTable = jobs
        }
        jobTable.follow(changed, removing: removed, limits: limits)
    }
}
