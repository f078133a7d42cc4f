import JobModel
import ClusterState
import Placement

// Compares a service's desired instances (slots) with its actual instances. In order of preference, each instance
// claims one slot of its version and node. Instances without a slot are surplus, and unclaimed slots are missing.
extension Rollout {
    /// An instance that should exist.
    struct Slot: Hashable {
        var version: Int
        /// The node, which is set only with `everyNode`.
        var node: NodeID?
        /// The ordinal, which is set only if each instance has volumes of its own.
        var ordinal: Int?
    }

    /// The instances of a service, matched with its slots.
    struct Matching {
        /// The number of instances that should be available, not counting canaries.
        var requiredCount = 0
        /// The instances that fill a slot, including sleeping ones.
        var keptInstances: [JobRecord] = []
        /// The unretired instances without a slot, in the order in which to remove them.
        var surplus: [JobRecord] = []
        /// The instances on nodes that should have none (`everyNode`), or with ordinals beyond the desired number.
        var misplaced: [JobRecord] = []
        /// The empty slots, in the order in which to fill them.
        var emptySlots: [Slot] = []
        fileprivate var keptIDs: Set<JobID> = []

        func keeps(_ job: JobRecord) -> Bool { keptIDs.contains(job.id) }
    }

    func matchInstances() -> Matching {
        let candidates = service.instances.filter { $0.isDormant || $0.instance?.retirement == nil && !$0.isAsleep }
        let targetNodes = targetNodes(of: candidates)
        let slots = withOrdinals(slots(at: targetNodes, candidates), candidates)
        var freeSlots = slots.reduce(into: [Slot: Int]()) { $0[$1, default: 0] += 1 }
        var matching = Matching(requiredCount: max(0, targetNodes.count - status.completed.count))
        for job in sortedByKeepPriority(candidates) {
            let slot = Slot(
                version: job.instance?.version ?? 0,
                node: boundNode(of: job),
                ordinal: job.instance?.ordinal
            )
            if freeSlots[slot, default: 0] > 0, !isDisplaced(job) {
                freeSlots[slot, default: 0] -= 1
                matching.keptInstances.append(job)
                matching.keptIDs.insert(job.id)
            } else if !job.isDormant {
                matching.surplus.append(job)
            }
        }
        // A completed instance keeps its slot.
        var completed = status.versions.reduce(into: [Int: Int]()) { $0[$1.number] = $1.completed?.count }
        for slot in slots where freeSlots[slot, default: 0] > 0 {
            freeSlots[slot, default: 0] -= 1
            if slot.node == nil, completed[slot.version] ?? 0 > 0 {
                completed[slot.version]? -= 1
            } else {
                matching.emptySlots.append(slot)
            }
        }
        matching.surplus.reverse()
        if service.hasOrdinals, service.bounds != .everyNode {
            // As in a StatefulSet, an update begins with the highest ordinal. The first instance is the one to sleep.
            let surplus = matching.surplus.sorted { $0.instance?.ordinal ?? 0 < $1.instance?.ordinal ?? 0 }
            matching.misplaced = surplus.filter { $0.instance?.ordinal ?? 0 >= targetNodes.count }
            matching.surplus = surplus.dropLast(matching.misplaced.count).reversed()
        }
        guard service.bounds == .everyNode else { return matching }
        // Keep an instance on every node: remove old instances first on nodes where a successor is available, and add
        // new instances first on nodes that have none.
        let served = Set(matching.keptInstances.filter(isAvailable).map(boundNode))
        let wanted = Set(targetNodes)
        let occupied = Set((matching.keptInstances + matching.surplus).map(boundNode))
        matching.misplaced = matching.surplus.filter { !wanted.contains(boundNode(of: $0)) }
        let rest = matching.surplus.filter { wanted.contains(boundNode(of: $0)) }
        matching.surplus =
            rest.filter { served.contains(boundNode(of: $0)) } + rest.filter { !served.contains(boundNode(of: $0)) }
        matching.emptySlots =
            matching.emptySlots.filter { !occupied.contains($0.node) }
            + matching.emptySlots.filter { occupied.contains($0.node) }
        return matching
    }

    /// The node that an instance is bound to; nil unless the service runs on every node.
    private func boundNode(of job: JobRecord) -> NodeID? {
        service.bounds == .everyNode ? job.specification.constraints.nodes.first ?? job.node : nil
    }

    /// One entry for each instance that should be available.
    ///
    /// The entry is the instance's node if the service runs on every node, and otherwise nil.
    private func targetNodes(of candidates: [JobRecord]) -> [NodeID?] {
        guard !service.isRemoving else { return [] }
        guard service.bounds == .everyNode else { return Array(repeating: nil, count: max(0, status.desired)) }
        let job = service.record.specification
        let occupied = Set(candidates.map(boundNode))
        let account = state.shares.effectiveSettings(of: service.record.shareAccount)
        return state.members.filter { node in
            guard node.state == .active, !node.isDraining, account.allows(node.site),
                UnschedulableReason.violatedConstraint(of: job, on: node) == nil
            else { return false }
            // A cordon or a full disk only keeps new instances away.
            return occupied.contains(node.node)
                || node.acceptsAssignments && !UnschedulableReason.isRefused(job, by: node)
        }.map(\.node)
    }

    private func slots(at targetNodes: [NodeID?], _ candidates: [JobRecord]) -> [Slot] {
        let all = targetNodes.map { Slot(version: status.target, node: $0) }
        guard let update = status.update, !targetNodes.isEmpty || isIdle else { return all }
        guard let stable = fallbackVersion, update.phase != .rolling else {
            // A service that is scaled to zero starts one instance, to test the new version before a request depends on
            // it.
            return isIdle && update.phase != .paused ? [Slot(version: status.target)] : all
        }
        var started = candidates.filter { $0.instance?.version == status.target }.map(boundNode)
        let isStarted = targetNodes.map { boundNode in
            started.firstIndex(of: boundNode).map { started.remove(at: $0) } != nil
        }
        guard update.phase == .canary else {
            // The update is paused: replace no more instances, and start missing ones with the stable version.
            var old = candidates.filter { $0.instance?.version == stable }.map(boundNode)
            let kept = zip(targetNodes, isStarted).reversed().filter { boundNode, isStarted in
                old.firstIndex(of: boundNode).map { old.remove(at: $0) } != nil || !isStarted
            }
            return kept.map { Slot(version: stable, node: $0.0) } + zip(all, isStarted).filter(\.1).map(\.0)
        }
        let canaries =
            service.bounds == .everyNode
            ? (zip(all, isStarted).filter(\.1) + zip(all, isStarted).filter { !$0.1 }).prefix(policy.canaries).map(\.0)
            : Array(repeating: Slot(version: status.target), count: policy.canaries)
        return targetNodes.map { Slot(version: stable, node: $0) } + canaries
    }

    /// The version that an update can fall back to.
    var fallbackVersion: Int? { status.stable == status.target ? nil : status.stable }

    /// Sorts instances by how much they are worth keeping.
    ///
    /// Healthy instances come first. Ties favour those that keep the service spread out and do not keep an autoscaled
    /// machine running.
    private func sortedByKeepPriority(_ jobs: [JobRecord]) -> [JobRecord] {
        var onNode = [Slot: Int]()
        var onSite = [SiteID?: Int]()
        let ranks = jobs.enumerated().map { age, job in
            let node = (job.assignedNode ?? job.node).flatMap(state.node)
            let health = [isAvailable(job), job.isServing, job.isDormant, job.state.mayHaveContainer, true]
            let slot = Slot(version: job.instance?.version ?? 0, node: node?.node)
            defer {
                onNode[slot, default: 0] += 1
                onSite[node?.site, default: 0] += 1
            }
            return [
                health.firstIndex(of: true) ?? 0, node?.isDraining == true ? 1 : 0, onNode[slot] ?? 0,
                node?.machineRank == nil ? 0 : 1, onSite[node?.site] ?? 0, age,
            ]
        }
        return jobs.indices.sorted { ranks[$0].lexicographicallyPrecedes(ranks[$1]) }.map { jobs[$0] }
    }
}
