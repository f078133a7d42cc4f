package import JobModel

/// Computes the updates of all nodes' views, in time proportional to the changes of the state.
package struct ViewDispatcher: Sendable {
    private struct Subscriber: Sendable {
        /// The user who owns the node; nil for a worker of the cluster.
        let owner: UserID?
        var isNew = true
        var sentNetwork: NetworkView?
    }

    private(set) var graph = ViewGraph()
    private var network = NetworkIndex()
    private var topics = TopicCache()
    private var subscribers: [NodeID: Subscriber] = [:]
    private var ownedNodes: [UserID: Set<NodeID>] = [:]
    private var replicas: Set<NodeID> = []
    /// The last updates of the workers that have left the cluster.
    private var finalChanges: [NodeID: [ViewPart]] = [:]

    package init() {}

    /// The state that updates are taken from.
    package var state: ClusterState { graph.state }

    /// Moves on to a newer state, whose full replicas are `replicas`, and returns the nodes that have updates.
    package mutating func advance(to state: ClusterState, replicas: [NodeID]) -> Set<NodeID> {
        // Without subscribers, the first call need not list all jobs as changed.
        let delta = StateDelta(from: subscribers.isEmpty ? state : self.state, to: state)
        graph.apply(delta)
        setReplicas(Set(replicas))
        for id in delta.jobs { dispatch(id) }
        let affected = graph.takeAffectedNodes().union(network.update(to: state))
        for node in delta.nodes where isWorker(node) && state.node(node)?.state ?? .left == .left {
            unsubscribe(node)
            finalChanges[node] = NodeSection(scope: node.rawValue, in: state).map {
                [ViewPart(key: .node(node), value: $0)]
            }
        }
        return affected
    }

    /// Starts the view of a node again; `known` are the jobs that it wants to keep, and `owned` marks an owned node.
    package mutating func subscribe(_ node: NodeID, owned: OwnedJobScan? = nil, keeping known: [JobID] = []) {
        unsubscribe(node)
        subscribers[node] = Subscriber(owner: owned?.owner)
        if let owned { return addRoots(ofOwned: node, owned, keeping: Set(known)) }
        graph.addRoot(WorkerSection.key(node.rawValue), to: node)
        for replica in replicas { graph.addRoot(.node(replica), to: node) }
        var jobs = known.filter { state.job($0) != nil }
        for group in JobRecord.viewGroups(of: node) {
            for job in state.jobs(in: group) where job.viewHolders.contains(node) { jobs.append(job.id) }
        }
        for id in jobs { graph.addRoot(WorkSection.key(id.rawValue), to: node) }
    }

    /// Forgets a node, and the parts that only it has read.
    package mutating func unsubscribe(_ node: NodeID) {
        finalChanges[node] = nil
        guard let subscriber = subscribers.removeValue(forKey: node) else { return }
        graph.removeReader(node)
        guard let owner = subscriber.owner else { return network.unsubscribe(node) }
        ownedNodes[owner]?.remove(node)
        if ownedNodes[owner]?.isEmpty == true { ownedNodes[owner] = nil }
    }

    /// Returns a node's whole view on the first call, and afterwards the changes since the previous call.
    package mutating func takeChanges(for node: NodeID) -> ViewChanges { takeChanges(for: node) { _ in } }

    /// Returns a node's changes with encoded parts.
    ///
    /// `encode` sets the bytes and the digest of a part. It is called once for each version of the part.
    package mutating func takeChanges(
        for node: NodeID,
        encode: (inout ViewPart) throws -> Void
    ) rethrows -> ViewChanges {
        var changes = ViewChanges()
        guard let subscriber = subscribers[node] else {
            changes.parts = finalChanges.removeValue(forKey: node) ?? []
            for index in changes.parts.indices { try encode(&changes.parts[index]) }
            return changes
        }
        changes.isWhole = subscriber.isNew
        subscribers[node]?.isNew = false
        if let owner = subscriber.owner {
            let (parts, removed) = graph.takeBacklog(of: node) { _ in }
            changes.rest = parts.compactMap { $0.value as? OwnerSection }.first?.view
            changes.jobs = parts.compactMap { ($0.value as? OwnedJobSection)?.record.onNodes(of: owner) }
            changes.removed = removed.map { JobID(rawValue: $0.scope) }
            return changes
        }
        let (parts, removed) = try graph.takeBacklog(of: node, encode: encode)
        changes.parts = parts
        changes.removedParts = removed
        let networkView = network.view(for: node)
        // Topics become parts only to share their bytes.
        if subscriber.isNew, parts.contains(where: { !$0.bytes.isEmpty }) {
            changes.parts += try topics.parts(of: networkView, encode: encode)
            changes.network = NetworkViewChanges(isWhole: true)
        } else {
            changes.network = networkView.changes(since: subscriber.sentNetwork)
        }
        subscribers[node]?.sentNetwork = networkView
        return changes
    }

    private func isWorker(_ node: NodeID) -> Bool { subscribers[node].map { $0.owner == nil } ?? false }

    private mutating func setReplicas(_ new: Set<NodeID>) {
        let old = exchange(&replicas, with: new)
        guard old != new else { return }
        for (node, subscriber) in subscribers where subscriber.owner == nil {
            for replica in new.subtracting(old) { graph.addRoot(.node(replica), to: node) }
            for replica in old.subtracting(new) { graph.removeRoot(.node(replica), from: node) }
        }
    }

    /// Gives a changed job to its new nodes.
    ///
    /// Its earlier nodes keep it while the state does, because they may still have its container, output or files.
    private mutating func dispatch(_ id: JobID) {
        let workKey = WorkSection.key(id.rawValue)
        let ownedKey = OwnedJobSection.key(id.rawValue)
        guard let job = state.job(id) else {
            for key in [workKey, ownedKey] {
                for node in graph.readers(of: key) { graph.removeRoot(key, from: node) }
            }
            return
        }
        let holders = job.viewHolders
        for node in holders where isWorker(node) { graph.addRoot(workKey, to: node) }
        guard !ownedNodes.isEmpty else { return }
        var candidates = Set(graph.readers(of: ownedKey) + holders.filter { subscribers[$0]?.owner != nil })
        for (user, nodes) in ownedNodes where job.submitter == user || job.shareAccount == state.owner(user).account {
            candidates.formUnion(nodes)
        }
        for node in candidates {
            if state.isVisible(job, toOwned: node, isKnown: graph.isRoot(ownedKey, of: node)) {
                graph.addRoot(ownedKey, to: node)
            } else {
                graph.removeRoot(ownedKey, from: node)
            }
        }
    }

    private mutating func addRoots(ofOwned node: NodeID, _ scan: OwnedJobScan, keeping known: Set<JobID>) {
        ownedNodes[scan.owner, default: []].insert(node)
        graph.addRoot(OwnerSection.key(scan.owner.rawValue), to: node)
        for id in known.union(scan.candidates(in: state)) {
            guard let job = state.job(id), state.isVisible(job, toOwned: node, isKnown: known.contains(id)) else {
                continue
            }
            graph.addRoot(OwnedJobSection.key(id.rawValue), to: node)
        }
    }
}
