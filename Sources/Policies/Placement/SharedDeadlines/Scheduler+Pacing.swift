import ClusterState
import JobModel

// Pacing of arrays and workflows with admitted deadlines. Only as many of their jobs get guaranteed vCPUs as are needed
// to meet the deadline. The other jobs wait for their fair share, so that a distant deadline does not take the whole
// cluster from other users.
extension Scheduler {
    /// Decides which tasks and steps are guaranteed, and syncs to the result; nil if nothing changes.
    mutating func updateTaskGuarantees() -> Command? {
        guard state.count(of: .admittedSharedDeadlines) > 0 else { return nil }
        let now = now
        // Plan to finish before the next reservation begins, because it may take the capacity that later work needs.
        let reservationStart = state.shares.reservations.map(\.start).filter { $0 > now }.min()
        var views: [NodeID: NodeView] = [:]
        var granted: [JobID] = []
        var revoked: [JobID] = []
        for work in state.admittedSharedWork(at: now) {
            var missing = work.neededVCPUs(until: min(work.deadline, reservationStart ?? work.deadline), now: now)
            var candidates: [(job: JobRecord, vcpus: Double)] = []
            for stage in work.stages {
                for job in stage.placedJobs + stage.readyJobs {
                    if stage.plannedTime.isExceeded(by: job, at: now)
                        || job.state == .queued && earliestStart(of: job) != nil
                    {
                        if job.isGuaranteed { revoked.append(job.id) }
                    } else if job.isGuaranteed {
                        missing -= stage.vcpus
                    } else {
                        candidates.append((job, stage.vcpus))
                    }
                }
            }
            for (job, vcpus) in candidates where missing > 0 {
                guard tryPinVCPUs(job, in: &views) else { continue }
                granted.append(job.id)
                missing -= vcpus
            }
        }
        guard !granted.isEmpty || !revoked.isEmpty else { return nil }
        let command = Command.steer(.setGuarantees(granted: granted, revoked: revoked, time: now))
        var after = state
        _ = after.apply(command)
        sync(to: after, suspects: nodeCache.suspects, now: now)
        return command
    }

    /// Pins a placed job's vCPUs in the view of its node, unless other guarantees need them.
    ///
    /// A waiting job gets the same check when it is placed.
    private func tryPinVCPUs(_ job: JobRecord, in views: inout [NodeID: NodeView]) -> Bool {
        guard job.fixedAllocation == nil, let name = occupiedNodes(job).first else { return true }
        guard job.migrations.current == nil, let node = state.node(name) else { return false }
        let before = views[name] ?? view(of: node)
        let after = before.guaranteeing(job.asGuaranteed.fixedAllocation ?? .zero)
        let fits = !after.breaksGuarantees(since: before) && !after.pinsVCPUsOfServices
        views[name] = fits ? after : before
        return fits
    }

    private func view(of node: NodeRecord) -> NodeView {
        var view = NodeView(node)
        for job in state.jobs(in: .on(node.node)) where job.occupiedNodes.contains(node.node) {
            view.add(PlacementCandidate(job, in: state, now: now))
        }
        return view
    }
}
