import JobModel
import ClusterState

/// Chooses the gangs (multi-node jobs) to preempt on a node so that an admitted deadline is met.
///
/// A gang's member cannot be throttled like other best-effort jobs, so the whole gang is checkpointed and requeued. The
/// search starts with all eligible gangs as victims. It then removes, largest first, each gang whose preemption is not
/// needed.
struct GangPreemption {
    /// The victims, smallest first.
    let gangs: [JobRecord]
    /// How long the job waits for the victims' checkpoints.
    let preemptionDelay: Duration

    /// Fails if the job needs no preemption, or would be late even with all eligible gangs preempted.
    ///
    /// `isAlreadyAdmitted` means that the job has been admitted, and has already waited for part of the pause.
    init?(for job: PlacementCandidate, on node: NodeView, in state: ClusterState, isAlreadyAdmitted: Bool = false) {
        let name = node.record.node
        let now = job.now
        guard job.demand != nil, state.count(of: .placedGangs) > 0 else { return nil }
        let otherJobs = state.jobsLeft(on: name).filter { $0.id != job.id }
        let candidates = Set(otherJobs.compactMap(\.gangID)).compactMap(state.job)
            .filter { Self.mayPreempt($0, for: job, in: state) }
            .sorted { ($0.specification.memberCount, $1.sortKey) < ($1.specification.memberCount, $0.sortKey) }
        func isEnough(_ gangs: [JobRecord]) -> Bool {
            let pause = isAlreadyAdmitted ? .zero : Self.estimatedDelay(of: gangs)
            var view = node.withoutJobs
            for other in otherJobs where !gangs.contains(where: { $0.id == other.parent }) {
                guard other.hasAdmittedDeadline || other.deadline == nil || !isAlreadyAdmitted else {
                    view.add(PlacementCandidate(other, now: now).withoutDemand)
                    continue
                }
                guard let paused = PlacementCandidate(other, now: now).paused(for: pause) else { return false }
                view.add(paused)
            }
            guard let delayedJob = job.paused(for: pause), view.meetsDeadline(of: delayedJob) else { return false }
            return state.job(job.id)?.occupiedNodes == [name]
                || UnschedulableReason.firstBlocker(for: delayedJob, on: view) == nil
        }
        guard !candidates.isEmpty, isEnough(candidates) else { return nil }
        var victims = candidates
        for gang in candidates.reversed() where isEnough(victims.filter { $0.id != gang.id }) {
            victims.removeAll { $0.id == gang.id }
        }
        guard !victims.isEmpty else { return nil }
        gangs = victims
        preemptionDelay = Self.estimatedDelay(of: victims)
    }

    /// The node on which preemption stops the fewest members.
    static func cheapest(
        for job: PlacementCandidate,
        among nodes: [NodeView],
        in state: ClusterState
    ) -> (node: NodeID, preemption: GangPreemption)? {
        nodes.compactMap { view in GangPreemption(for: job, on: view, in: state).map { (view.record.node, $0) } }
            .min { $0.1.cost < $1.1.cost }
    }

    /// The number of members that are stopped.
    var cost: Int { gangs.reduce(0) { $0 + $1.specification.memberCount } }

    /// The preemptions that have not been requested yet.
    func steps(for job: JobRecord, on node: NodeID, in state: ClusterState) -> [RescuePlan.Step] {
        gangs.filter { $0.state == .running && $0.request == nil }.map { gang in
            let cause = state.mayDisclose(job, to: gang) ? "\(job.specification.name) (\(job.id))" : "Another job"
            return RescuePlan.Step(
                job: gang.id,
                action: .preempt(for: job.id),
                reason: "\(cause) has a deadline and needs the capacity that this job, which has none, uses on node "
                    + "\(node). All members are preempted with a checkpoint and resume when capacity is free."
            )
        }
    }

    private static func mayPreempt(_ gang: JobRecord, for job: PlacementCandidate, in state: ClusterState) -> Bool {
        if gang.request?.isEviction == true { return true }
        let gangSpecification = gang.specification
        return gang.plannedDeadline == nil && gangSpecification.weight <= job.specification.weight
            && gangSpecification.scheduling.reservation == nil
            && (gang.canEvictWithCheckpoint(at: job.now)
                || gang.state == .checkpointing && gangSpecification.checkpoint.recovery == .restore)
            && gangSpecification.resources.gpus == 0 && gangSpecification.container.devices.isEmpty
            && (gangSpecification.network != nil || gangSpecification.memberCount == 1)
            && state.members(of: gang.id).allSatisfy {
                $0.state.mayHaveContainer
                    && $0.node.flatMap(state.node)?.hasCheckpointFeature(for: gangSpecification) == true
            }
    }

    /// The estimated time to preempt the gangs: 10 s for the leader to act, plus a memory dump at 50 MiB/s.
    private static func estimatedDelay(of gangs: [JobRecord]) -> Duration {
        let bytes = gangs.reduce(0) { $0 + Double(($1.memoryLimit ?? .gibibytes(1)).rawValue) }
        return gangs.isEmpty ? .zero : .seconds(10 + bytes / Double(50 << 20))
    }
}
