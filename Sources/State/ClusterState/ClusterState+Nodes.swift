package import JobModel

// Node membership. A command changes the node's record first, and then the jobs that depend on the node.
extension ClusterState {
    /// All known nodes, including lost and departed ones, sorted by name.
    package var nodes: [NodeRecord] { nodeTable.all }

    /// The nodes that no user owns, sorted by name.
    ///
    /// They replicate the whole state and may serve every user.
    package var members: [NodeRecord] { nodeTable.members }

    /// The number of ``nodes``.
    package var nodeCount: Int { nodes.count }

    /// Whether a user owns any of the ``nodes``.
    package var hasOwnedNodes: Bool { nodeTable.hasOwnedNodes }

    /// The sites of all ``nodes``, sorted.
    package var nodeSites: [SiteID] { nodeTable.sites }

    /// The ``nodes`` of one site, sorted by name.
    package func nodes(in site: SiteID) -> [NodeRecord] { nodeTable.nodes(in: site) }

    /// Whether any of the ``nodes`` of a site satisfies a predicate.
    package func hasNode(in site: SiteID, where isWanted: (NodeRecord) -> Bool) -> Bool {
        nodeTable.hasNode(in: site, where: isWanted)
    }

    /// The nodes whose records were added, changed or removed between two states, sorted.
    package func changedNodes(since older: ClusterState) -> [NodeID] { nodeTable.changed(since: older.nodeTable) }

    /// Whether no second node is known, not even one that is lost or has left.
    package var isSingleNode: Bool { !isView && nodes.count <= 1 }

    /// Whether the cluster has a single node and no autoscaling.
    package var isStandalone: Bool { isSingleNode && machines.classes.isEmpty }

    /// Whether the node record or the jobs of a single-node cluster still use a previous name of this node.
    package func needsRename(to node: NodeID) -> Bool {
        isSingleNode && nodeTable[node] == nil && (!nodes.isEmpty || jobs.contains { $0.refersToNode(otherThan: node) })
    }

    /// The GPUs and GPU shares that are allocated to a node's jobs.
    package func gpuClaims(on node: NodeID) -> [GPUClaim] { jobTable.gpuClaims(on: node) }

    /// The record of a node.
    package func node(_ node: NodeID) -> NodeRecord? { nodeTable[node] }

    /// The node with a Raft member ID; nil if there is none, or it has left.
    package func node(withMember member: UInt64) -> NodeRecord? { nodeTable.node(withMember: member) }

    /// A Raft member ID that no node has ever had.
    package var nextMember: UInt64 { nodeTable.lastMember &+ 1 }

    mutating func accept(_ command: NodeCommand) throws(Refusal) -> Acceptance {
        switch command {
        case .registerNode(let registration): try register(registration)
        case .renameNode(let node, let time): try rename(to: node, at: time)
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
        // Ignore a registration that the agent sent before it learned of its removal, which would bring the node back.
        if has(.finalDepartures), registration.isReady, let known = nodeTable[node], known.state == .left,
            known.member == registration.member
        {
            return Acceptance()
        }
        var registration = try validatedRegistration(registration)
        registration.network = registration.network ?? network.offer(of: node)
        let old = nodeTable[node]
        let wasLost = old?.state == .lost
        let haveGPUsChanged = old?.gpuDevices != registration.gpuDevices
        let isNewSite =
            !nodes.isEmpty && registration.owner == nil && !nodeTable.hasNode(in: registration.site) { $0.owner == nil }
        let isNewNodeWithoutPrivacy =
            !nodes.isEmpty && nodeTable[node] == nil && !StateFeature.privacy.exists(in: registration.speaks)
        guard try nodeTable.register(registration, version: version, audit: &auditLog) else { return Acceptance() }
        // Turn privacy off for a node that is too old to enforce it. This exposes no job: the first private job raises
        // the state format, after which such a node cannot join.
        if isNewNodeWithoutPrivacy { access.relaxPrivacy() }
        _ = syncLabelsAndQueues(node)
        if isNewSite, has(.sites) { sites.recordAdditionalSite(at: registration.time) }
        var acceptance = Acceptance(changing: node)
        raiseVersion(after: old, at: registration.time, into: &acceptance)
        if haveGPUsChanged { jobTable.gpusChanged(on: node, at: registration.time, in: context, into: &acceptance) }
        if wasLost { jobTable.nodeReturned(node, at: registration.time, in: context, into: &acceptance) }
        return acceptance
    }

    private mutating func rename(to node: NodeID, at time: Timestamp) throws(Refusal) -> Acceptance {
        guard needsRename(to: node) else { throw Refusal(.stale, "Only a single node can take a new name.") }
        var acceptance = Acceptance()
        acceptance.changedNodes = nodes.map(\.node)
        nodeTable = NodeTable(lastMember: nodeTable.lastMember)
        jobTable.renameNode(to: node, at: time, in: context, into: &acceptance)
        return acceptance
    }

    private mutating func nodeLeft(_ departure: NodeDeparture) throws(Refusal) -> Acceptance {
        let node = departure.node
        let record = try nodeTable.requireNode(node)
        guard record.state != .left else { throw Refusal(.stale, "Node \(node) has left.") }
        guard !mayHoldOldLease(record) else {
            throw Refusal(
                .conflict,
                "Node \(node) is from before this cluster was recovered, and its containers may still run. Wait until "
                    + "it is declared lost."
            )
        }
        try jobTable.requireSafeDeparture(departure, in: context)
        try requireDatasetCopies(before: departure)
        try requireVolumeAccess(after: departure)
        nodeTable.leave(departure, audit: &auditLog)
        shares.forget(node)
        if !awaitsOldLeases { sites.removeAll(except: knownSites) }
        if network.settings != nil { network.forget(node, in: networkContext) }
        var acceptance = Acceptance(changing: node)
        jobTable.nodeLeft(node, at: departure.time, in: context, into: &acceptance)
        raiseVersion(after: record, at: departure.time, into: &acceptance)
        return acceptance
    }

    private mutating func nodeLost(_ node: NodeID, reason: String, at time: Timestamp) throws(Refusal) -> Acceptance {
        let cause = try nodeTable.declareLost(node, reason: reason, at: time, audit: &auditLog)
        var acceptance = Acceptance(changing: node)
        jobTable.nodeLost(node, cause: cause, at: time, in: context, into: &acceptance)
        raiseVersion(after: nodeTable[node], at: time, into: &acceptance)
        return acceptance
    }

    private mutating func cordon(_ node: NodeID, by user: UserID, at time: Timestamp) throws(Refusal) -> Acceptance {
        guard try nodeTable.cordon(node) else { return Acceptance() }
        auditLog.add(
            "Node \(node) takes no new jobs.",
            reason: Reason(.nodeCordoned, node: node),
            by: user.rawValue,
            at: time
        )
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
                "Node \(node) is being drained\(restartsJobs ? ", its jobs restart elsewhere" : ""); \(jobs).",
                reason: Reason(.nodeDraining, node: node),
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
        auditLog.add(
            "Node \(node) takes jobs again.",
            reason: Reason(.nodeUncordoned, node: node),
            by: user.rawValue,
            at: time
        )
        return acceptance
    }
}

extension Acceptance {
    fileprivate init(changing node: NodeID) {
        self.init()
        changedNodes = [node]
    }
}
