package import JobModel
import NodeRules
package import StateCore

// The checkpoint catalog of a multi-node job (a gang). Each member's catalog lists that member's own files, its *part*
// of a generation. The gang has an entry without files for each generation of which all parts exist. Retention applies
// to the gang's entries, and deleting an entry deletes its parts.
extension GangChange {
    /// Each member's part of a generation; nil if one is missing.
    func parts(of generation: CheckpointGeneration) -> [CatalogEntry]? {
        let parts = members.compactMap { $0.record.checkpoint(generation) }.filter { $0.state != .retiring }
        return parts.count == members.count ? parts : nil
    }

    /// Updates the gang's entries from their parts, applies retention, and marks parts without an entry for deletion.
    mutating func reconcileCatalog() {
        for index in gang.record.checkpoints.catalog.indices
        where gang.record.checkpoints.catalog[index].state != .retiring { update(index) }
        gang.applyCheckpointRetention()
        gang.record.checkpoints.catalog.removeAll { $0.state == .retiring }
        let openGeneration = gang.record.state == .checkpointing ? gang.record.checkpoints.open?.generation : nil
        for number in members.indices {
            for (index, part) in members[number].record.checkpoints.catalog.enumerated()
            where part.generation != openGeneration && gang.record.checkpoint(part.generation) == nil {
                members[number].retire(index)
            }
        }
    }

    private mutating func update(_ index: Int) {
        let entry = gang.record.checkpoints.catalog[index]
        let nodes = gang.nodes
        func copyCounts(_ part: CatalogEntry) -> (Int, Int) { (nodes.liveHolders(of: part).count, part.holders.count) }
        guard let parts = parts(of: entry.generation),
            let leastReplicated = parts.min(by: { copyCounts($0) < copyCounts($1) })
        else { return gang.retire(index) }
        // The checkpoint is only as durable and available as the part with the fewest copies.
        gang.record.checkpoints.catalog[index].node = leastReplicated.holders[0]
        gang.record.checkpoints.catalog[index].changeCopies {
            $0.holders = leastReplicated.holders
            $0.wanted = Set(parts.flatMap(\.wantedCopies)).sorted()
        }
        guard entry.state == .complete, let number = parts.firstIndex(where: { $0.state == .damaged }) else { return }
        let damage = "member \(number): \(parts[number].damage ?? "no details")"
        gang.record.checkpoints.catalog[index].state = .damaged
        gang.record.checkpoints.catalog[index].damage = damage
        gang.emit(.checkpointDamaged(entry.generation, damage))
    }

    /// Deletes a whole generation because a node has no space for its part.
    mutating func evict(_ release: CheckpointRelease, of number: Int) throws(Refusal) {
        guard !gang.record.needsCheckpoint(release.generation) else {
            throw gang.refuse("checkpoint \(release.generation) is needed", "Delete a different checkpoint.")
        }
        try members[number].release(release.generation, from: release.node, because: release.reason)
        gang.emit(.checkpointEvicted(release.generation, from: release.node, because: release.reason))
    }
}

extension JobRecord {
    /// Whether the job has this generation and must keep it; see ``isNeeded(_:)``.
    package func needsCheckpoint(_ generation: CheckpointGeneration) -> Bool {
        checkpoint(generation).map(isNeeded) ?? false
    }

    /// Refuses to export or import a checkpoint of a gang or a member.
    package func requireSingleContainer() throws(Refusal) {
        guard specification.gang != nil else { return }
        throw Refusal(
            .invalid,
            "Checkpoints of a job with `nodes` cannot be exported or imported, because they need its members' "
                + "addresses. Keep one in the cluster with `godwit job checkpoint --stop`."
        )
    }
}

extension CatalogEntry {
    /// Creates a gang's entry with the total sizes and the longest times of its parts.
    ///
    /// `parts` must not be empty.
    init(whole parts: [CatalogEntry], attempt: Incarnation) {
        self = parts[0]
        incarnation = attempt
        for part in parts.dropFirst() {
            taken = max(taken, part.taken)
            frozen = max(frozen, part.frozen)
            total = max(total, part.total)
            raw = raw + part.raw
            stored = stored + part.stored
            consumed += part.consumed
            if let sharedBytes = part.shared { shared = (shared ?? .zero) + sharedBytes }
        }
    }
}

extension JobTable {
    /// The checkpoints of a job as users see them.
    ///
    /// For a gang, every node that has a part is listed as a holder.
    package func listedCheckpoints(of job: JobRecord) -> [CatalogEntry] {
        let entries = job.checkpoints.catalog.filter { $0.state == .complete || $0.state == .damaged }
        guard job.role.isGang else { return entries }
        let members = members(of: job.id)
        return entries.map { entry in
            let holders = Set(members.flatMap { $0.checkpoint(entry.generation)?.holders ?? [] })
            var listed = entry
            listed.changeCopies { $0.holders = holders.sorted() }
            return listed
        }
    }

    /// Reconciles the gangs that have checkpoint parts on a node that was lost or has returned.
    ///
    /// The loss or return of such a node changes no member's record, so nothing else would reconcile these gangs.
    mutating func reconcileGangs(
        withPartsOn node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        let gangs = Set(jobs(in: .checkpointOn(node)).compactMap(\.gangID))
        for gang in gangs.sorted() { reconcileGang(gang, at: time, in: cluster, into: &acceptance) }
    }
}
