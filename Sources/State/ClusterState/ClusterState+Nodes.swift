package import JobModel

// Which nodes there are. A command about a node changes its record first, then the jobs that depend on it.
extension ClusterState {
    /// Every node that is known, also those lost and left, by name.
    package var nodes: [NodeRecord] { nodeTable.all }

    /// The state as plans want it of an agent that is alone: with its record.
    ///
    /// That of a cluster stays as it is.
    package func including(_ lone: NodeRegistration) -> ClusterState {
        guard nodeTable.all.isEmpty else { return self }
        var copy = self
        copy.nodeTable = NodeTable([NodeRecord(lone)], lastMember: lone.member)
        _ = copy.bind(lone.node)
        return copy
    }

    /// The record of a node.
    package func node(_ node: NodeID) -> NodeRecord? { nodeTable[node] }

    /// The node that has a number in the Raft group; nil when none that is still of the cluster has it.
    package func node(withMember member: UInt64) -> NodeRecord? { nodeTable.node(withMember: member) }

    /// A number for a new member of the Raft group that no node ever had.
    package var nextMember: UInt64 { nodeTable.lastMember &+ 1 }

    mutating func accept(_ command: NodeCommand) throws(Refusal) -> Acceptance {
        switch command {
        case .registerNode(let registration): try register(registration)
        case .nodeLeft(let departure): try nodeLeft(departure)
        case .nodeLost(let node, let reason, let time): try nodeLost(node, reason: reason, at: time)
        case .cordon(let node, let user, let time): try cordon(node, by: user, at: time)
        case .drain(let node, let restartsJobs, let user, let time):
            try drain(node, restartsJobs: restartsJobs, by: user, at: time)
        case .undrain(let node, let user, let time): try undrain(node, by: user, at: time)
        }
    }

    private mutating func register(_ registration: NodeRegistration) throws(Refusal) -> Acceptance {
        let node = registration.node
        var registration = registration
        registration.network = registration.network ?? network.offer(of: node)
        let wasLost = nodeTable[node]?.state == .lost
        let isFurtherSite = !nodes.isEmpty && !nodes.contains { $0.site == registration.site }
        guard try nodeTable.register(registration, version: version, audit: &auditLog) else { return Acceptance() }
        _ = bind(node)
        if isFurtherSite, version >= 8 { sites.noteFurtherSite(at: registration.time) }
        var acceptance = Acceptance(changing: node)
        raiseVersion()
        if wasLost { jobTable.nodeReturned(node, at: registration.time, in: context, into: &acceptance) }
        return acceptance
    }

    private mutating func nodeLeft(_ departure: NodeDeparture) throws(Refusal) -> Acceptance {
        let node = departure.node
        let record = try nodeTable.known(node)
        guard record.state != .left else { throw Refusal(.stale, "Node \(node) has left.") }
        guard !isUnsettled(record) else {
            throw Refusal(
                .conflict,
                "Node \(node) is from before this cluster was recovered, and its containers may still run. Wait until "
                    + "it is declared lost."
            )
        }
        try jobTable.requireHarmless(departure, in: context)
        nodeTable.leave(departure, audit: &auditLog)
        shares.forget(node)
        if !isSettling { sites.keep(knownSites) }
        if network.settings != nil { network.forget(node, in: networkContext) }
        var acceptance = Acceptance(changing: node)
        jobTable.nodeLeft(node, at: departure.time, in: context, into: &acceptance)
        raiseVersion()
        return acceptance
    }

    private mutating func nodeLost(_ node: NodeID, reason: String, at time: Timestamp) throws(Refusal) -> Acceptance {
        let cause = try nodeTable.lose(node, reason: reason, at: time, audit: &auditLog)
        var acceptance = Acceptance(changing: node)
        jobTable.nodeLost(node, cause: cause, at: time, in: context, into: &acceptance)
        raiseVersion()
        return acceptance
    }

    private mutating func cordon(_ node: NodeID, by user: UserID, at time: Timestamp) throws(Refusal) -> Acceptance {
        guard try nodeTable.cordon(node) else { return Acceptance() }
        auditLog.add("Node \(node) takes no new jobs.", by: user.rawValue, at: time)
        return Acceptance(changing: node)
    }

    private mutating func drain(
        _ node: NodeID,
        restartsJobs: Bool,
        by user: UserID,
        at time: Timestamp
    ) throws(Refusal) -> Acceptance {
        let isNew = try nodeTable.setDraining(node, true)
        var acceptance = isNew ? Acceptance(changing: node) : Acceptance()
        try jobTable.drain(node, restartsJobs: restartsJobs, by: user, at: time, in: context, into: &acceptance)
        let left = jobsLeft(on: node)
        if isNew || !acceptance.changed.isEmpty {
            let jobs =
                switch left.count {
                case 0: "no job is left there"
                case 1: "one job is left there"
                default: "\(left.count) jobs are left there"
                }
            auditLog.add(
                "Node \(node) is being drained\(restartsJobs ? ", its jobs are begun anew elsewhere" : ""); \(jobs).",
                by: user.rawValue,
                at: time
            )
        }
        return acceptance
    }

    private mutating func undrain(_ node: NodeID, by user: UserID, at time: Timestamp) throws(Refusal) -> Acceptance {
        guard try nodeTable.setDraining(node, false) else { return Acceptance() }
        var acceptance = Acceptance(changing: node)
        jobTable.undrain(node, at: time, in: context, into: &acceptance)
        auditLog.add("Node \(node) takes jobs again.", by: user.rawValue, at: time)
        return acceptance
    }
}

extension Acceptance {
    fileprivate init(changing node: NodeID) {
        self.init()
        changedNodes = [node]
    }
}
