import JobModel
import NodeRules
import StateCore

// Replication of checkpoints. The leader asks nodes to fetch copies, and the nodes report the outcome. Every catalog
// entry keeps at least one holder; it is removed together with its last copy.
extension JobChange {
    /// Replaces the list of nodes that are asked to fetch a copy.
    mutating func placeCopies(of generation: CheckpointGeneration, on wanted: [NodeID]) throws(Refusal) {
        let index = try catalogIndex(of: generation)
        let entry = record.checkpoints.catalog[index]
        guard entry.state == .complete, entry.seal != nil else {
            throw refuse(
                "checkpoint \(generation) is \(entry.seal == nil ? "not encrypted" : entry.state.rawValue)",
                "Copy another one."
            )
        }
        for node in wanted where nodes[node].map({ $0.state.isLive && $0.mayHoldCheckpoints(of: record) }) != true {
            throw Refusal(.notFound, "There is no node \(node) that could keep a copy.")
        }
        let newHolders = Set(wanted).subtracting(entry.holders).sorted()
        record.checkpoints.catalog[index].changeCopies { $0.wanted = newHolders }
    }

    /// Records that a node has a durable copy.
    mutating func copyHeld(of generation: CheckpointGeneration, by node: NodeID) throws(Refusal) {
        let index = try catalogIndex(of: generation)
        let entry = record.checkpoints.catalog[index]
        guard !entry.holders.contains(node) else {
            throw Refusal(.stale, "Node \(node) already has checkpoint \(generation).")
        }
        guard nodes[node]?.state.isLive == true else { throw Refusal(.stale, "Node \(node) is no longer available.") }
        // The copy need not have been requested: a node also reports the files that it fetched for a restore.
        record.checkpoints.catalog[index].changeCopies { copies in
            copies.holders.append(node)
            copies.wanted.removeAll { $0 == node }
            copies.forgetDecline(of: node)
        }
        if entry.state == .complete { applyCheckpointRetention() }
    }

    /// Records that a node cannot store the copy that it was asked to fetch.
    mutating func copyDeclined(of generation: CheckpointGeneration, by node: NodeID, reason: String) throws(Refusal) {
        let index = try catalogIndex(of: generation)
        guard record.checkpoints.catalog[index].wantedCopies.contains(node) else {
            throw Refusal(.stale, "Node \(node) is not asked to keep checkpoint \(generation).")
        }
        let hasDeclinedBefore = record.checkpoints.catalog[index].copies?.declined.contains(node) == true
        record.checkpoints.catalog[index].changeCopies { copies in
            copies.wanted.removeAll { $0 == node }
            copies.noteDecline(of: node, at: time)
        }
        // The leader asks again later, so only the first refusal goes into the history.
        if !hasDeclinedBefore { emit(.copyDeclined(generation, by: node, reason)) }
    }

    /// Drops a node's corrupt copy, or marks the checkpoint as damaged if that copy was the only one.
    mutating func copyDamaged(of generation: CheckpointGeneration, on node: NodeID, reason: String) throws(Refusal) {
        let index = try catalogIndex(of: generation)
        let entry = record.checkpoints.catalog[index]
        guard entry.holders.contains(node) else {
            throw Refusal(.stale, "Node \(node) is not known to have checkpoint \(generation).")
        }
        guard entry.holders.count > 1 else { return try checkpointDamaged(generation, reason: reason) }
        forgetCopy(of: index, on: node)
        guard entry.state == .complete else { return }
        emit(.copyDamaged(record.checkpoints.catalog[index], on: node, reason))
        fallBackIfUnavailable(
            record.checkpoints.catalog[index],
            because: "The copy of checkpoint \(generation) on node \(node) is damaged."
        )
    }

    /// Removes a node's copy from the catalog; a node deletes all files that the catalog does not list for it.
    mutating func copyGone(of generation: CheckpointGeneration, from node: NodeID) throws(Refusal) {
        let index = try catalogIndex(of: generation)
        let entry = record.checkpoints.catalog[index]
        guard entry.holders.contains(node) || entry.wantedCopies.contains(node) else {
            throw Refusal(.stale, "Node \(node) is not known to have checkpoint \(generation).")
        }
        if entry.state == .retiring, entry.holders == [node] {
            record.checkpoints.catalog.remove(at: index)
            return
        }
        let otherHolders = entry.holders.filter { $0 != node }
        guard entry.state == .retiring || otherHolders.contains(where: { nodes[$0]?.state.isLive == true }) else {
            throw refuse("node \(node) has the only copy of checkpoint \(generation)", "Keep it.")
        }
        forgetCopy(of: index, on: node)
    }

    /// Forgets the copies on a node that has left the cluster, and the generations that were only there.
    mutating func forgetFiles(of node: NodeID) {
        for index in record.checkpoints.catalog.indices.reversed() {
            let entry = record.checkpoints.catalog[index]
            if entry.holders == [node] {
                record.checkpoints.catalog.remove(at: index)
            } else {
                forgetCopy(of: index, on: node)
            }
        }
    }

    /// Stops waiting for a lost node to delete its copies of checkpoints that are marked for deletion.
    ///
    /// If the node returns, it deletes them without being asked.
    mutating func forgetRetiringFiles(of node: NodeID) {
        for index in record.checkpoints.catalog.indices.reversed()
        where record.checkpoints.catalog[index].state == .retiring {
            let entry = record.checkpoints.catalog[index]
            guard entry.copies != nil, entry.holders.contains(node) else { continue }
            if entry.holders == [node] {
                record.checkpoints.catalog.remove(at: index)
            } else {
                forgetCopy(of: index, on: node)
            }
        }
    }

    private mutating func forgetCopy(of index: Int, on node: NodeID) {
        record.checkpoints.catalog[index].changeCopies { copies in
            copies.holders.removeAll { $0 == node }
            copies.wanted.removeAll { $0 == node }
            copies.forgetDecline(of: node)
        }
    }

    private func catalogIndex(of generation: CheckpointGeneration) throws(Refusal) -> Int {
        guard let index = record.checkpoints.catalog.firstIndex(where: { $0.generation == generation }) else {
            throw Refusal(.stale, "Checkpoint \(generation) of job \(record.id) is not in the catalog.")
        }
        return index
    }

    /// Falls back to an older checkpoint if no live node has the one that the queued job is about to restore.
    private mutating func fallBackIfUnavailable(_ entry: CatalogEntry, because why: String) {
        guard record.state == .queued, let resumption = record.checkpoints.resumption,
            resumption.generation == entry.generation,
            !nodes.hasLiveCopy(entry)
        else { return }
        chooseFallback(after: resumption, because: why)
    }

    /// Lists nodes for a message: "node n1", "nodes n1 and n2".
    static func names(_ nodes: [NodeID]) -> String {
        guard let last = nodes.last else { return "no node" }
        guard nodes.count > 1 else { return "node \(last)" }
        return "nodes \(nodes.dropLast().map(\.rawValue).joined(separator: ", ")) and \(last)"
    }
}
