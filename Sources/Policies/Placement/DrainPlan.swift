package import JobModel
package import ClusterState

/// Evicts jobs from draining nodes with a final checkpoint, a few per node at a time.
///
/// A job is evicted only if another node can run it now. Jobs that can migrate live are left to ``MigrationPlan``, and
/// service instances are replaced by their services.
package struct DrainPlan: Sendable {
    /// The most concurrent evictions from one node.
    package var perNodeLimit: Int

    private let migration = MigrationPlan()

    package init(perNodeLimit: Int = 2) { self.perNodeLimit = perNodeLimit }

    /// Returns the `evictWithCheckpoint` commands for the leader to propose, oldest job first.
    ///
    /// Suspect (unresponsive) nodes are neither sources nor destinations. If the cluster has no checkpoint encryption
    /// keys, nothing is evicted, because only encrypted checkpoints may leave their node.
    package func commands(_ state: ClusterState, suspects: Set<NodeID> = [], now: Timestamp) -> [Command] {
        guard !state.checkpointKeys.isEmpty else { return [] }
        let draining = state.nodes.filter { $0.state == .active && $0.isDraining && !suspects.contains($0.node) }
        guard !draining.isEmpty else { return [] }
        var nodes: [NodeView]?
        var commands: [Command] = []
        for record in draining {
            let jobs = state.activeJobs(on: record.node).filter { $0.state.mayHaveContainer && $0.node == record.node }
            var freeSlots = perNodeLimit - jobs.count { $0.request?.isEviction == true }
            for job in jobs where freeSlots > 0 && job.canEvictWithCheckpoint(at: now) {
                let views = nodes ?? NodeView.all(of: state, suspects: suspects, now: now)
                nodes = views
                if migration.migratesLive(job, among: views, now: now) { continue }
                let candidate = PlacementCandidate(job, now: now).migratingFrom(record)
                guard Self.canResume(candidate, from: record.site, among: views) else { continue }
                commands.append(.migration(.evictWithCheckpoint(job: job.id, time: now)))
                freeSlots -= 1
            }
        }
        return commands
    }

    /// Whether another node could run a job now.
    ///
    /// Evicting one member of a gang (multi-node job) stops the whole gang. Capacity at another site therefore counts
    /// only if that site can take all members.
    private static func canResume(_ job: PlacementCandidate, from site: SiteID, among nodes: [NodeView]) -> Bool {
        guard let gang = job.specification.gang, !gang.spansSites else {
            return Placement.choose(job, among: nodes).node != nil
        }
        var slots: [SiteID: Int] = [:]
        for var node in nodes {
            while UnschedulableReason.firstBlocker(for: job, on: node) == nil,
                node.pinnedVCPUs + job.specification.resources.cpus.rawValue <= node.record.vcpus.rawValue + 1e-9
            {
                slots[node.record.site, default: 0] += 1
                if node.record.site == site || slots[node.record.site] == gang.count { return true }
                guard job.specification.membersMayShareNodes else { break }
                node.add(job)
            }
        }
        return false
    }
}
