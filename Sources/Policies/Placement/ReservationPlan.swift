package import JobModel
package import ClusterState
import Queueing

/// Clears conflicting jobs from reserved capacity, losing as little work as possible.
///
/// A job that ends before the reservation stays. Any other job migrates live if it can, and is otherwise preempted with
/// a checkpoint. A job that remains when the reservation begins is stopped, and resumes from its last checkpoint. A
/// service instance that cannot migrate is replaced, and is retired by the start of the reservation.
package enum ReservationPlan {
    /// Within this time before a reservation, even preemptible jobs may not start in its capacity.
    static let horizon = Duration.seconds(3600)

    /// The commands for the leader to propose.
    package static func commands(_ state: ClusterState, suspects: Set<NodeID> = [], now: Timestamp) -> [Command] {
        plan(state, suspects: suspects, now: now).commands
    }

    /// The instances that their services should replace now.
    package static func instancesToReplace(_ state: ClusterState, suspects: Set<NodeID>, now: Timestamp) -> Set<JobID> {
        plan(state, suspects: suspects, now: now).instances
    }

    private static func plan(
        _ state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> (commands: [Command], instances: Set<JobID>) {
        var commands = [Command]()
        var instances = Set<JobID>()
        var views: [NodeView]?
        var handled: Set<JobID> = []
        for reservation in state.shares.reservations where reservation.end > now && reservation.start - now <= horizon {
            for node in reservation.nodes.compactMap(state.node) where node.state.isLive {
                let jobs = jobs(conflictingWith: reservation, on: node, state, now: now)
                // Begin early enough to copy the jobs' memory at 50 MiB/s, with 30 s to spare for a retry.
                let bytes = jobs.reduce(0) {
                    $0 + Double(($1.checkpoints.newestGood?.raw ?? $1.memoryLimit ?? .gibibytes(1)).rawValue)
                }
                let secondsLeft = (reservation.start - now).inSeconds
                guard secondsLeft <= 30 + bytes / Double(50 << 20) else { continue }
                let cause =
                    "Reservation '\(reservation.name)' needs its capacity on node \(node.node) from \(reservation.start.secondsText) on."
                for job in jobs where handled.insert(job.id).inserted {
                    if job.state == .queued { commands.append(.job(.unassign(job: job.id, reason: cause, time: now))) }
                    guard job.state == .running, job.request == nil, job.migrations.current == nil,
                        job.instance?.retirement == nil
                    else { continue }
                    var others = views ?? NodeView.all(of: state, suspects: suspects, now: now)
                    if let command = migrationOrEviction(
                        of: job,
                        cause: cause,
                        isDue: secondsLeft <= 0,
                        &others,
                        state,
                        now: now
                    ) {
                        commands.append(command)
                    } else if job.role.isReplacedByParent {
                        instances.insert(job.id)
                    }
                    views = others
                }
            }
        }
        return (commands, instances)
    }

    private static func migrationOrEviction(
        of job: JobRecord,
        cause: String,
        isDue: Bool,
        _ views: inout [NodeView],
        _ state: ClusterState,
        now: Timestamp
    ) -> Command? {
        let plan = MigrationPlan()
        let free = views.filter { view in
            view.record.node == job.node || !job.holdsCPU
                || view.bestEffortVCPUs + min(job.specification.resources.cpus, view.record.vcpus) <= view.record.vcpus
        }
        if job.migrations.failed == nil, job.mayMigrate(at: now),
            let to = plan.choose(job, among: free, now: now).destination,
            !plan.isBusy(to, state), let target = views.firstIndex(where: { $0.record.node == to })
        {
            views[target].add(PlacementCandidate(job, now: now))
            let reason = "\(cause) The job migrates to node \(to) and keeps running."
            return .migration(.beginMigration(MigrationOrder(job: job.id, to: to, by: nil, reason: reason, time: now)))
        }
        // If a gang member cannot migrate, its whole gang is evicted.
        return eviction(of: state.gang(of: job) ?? job, cause: cause, isDue: isDue, now: now)
    }

    private static func eviction(of job: JobRecord, cause: String, isDue: Bool, now: Timestamp) -> Command? {
        guard job.state == .running, job.request == nil else { return nil }
        if job.canEvictWithCheckpoint(at: now), !job.specification.resources.hasUnsavableGPUs,
            !isDue || job.checkpoints.failures ?? 0 == 0
        {
            let reason = "\(cause) It is preempted with a checkpoint and resumes when capacity is free."
            return .migration(.preemptForReservation(job: job.id, checkpoints: true, reason: reason, time: now))
        }
        guard isDue, job.role.isReplacedByParent || job.specification.checkpoint.recovery != .fail else { return nil }
        let reason =
            "\(cause) The job cannot be \(job.role.isReplacedByParent ? "migrated" : "checkpointed"), so it is stopped."
        return .migration(.preemptForReservation(job: job.id, checkpoints: false, reason: reason, time: now))
    }

    /// The jobs that must leave a node for a reservation.
    ///
    /// If only part of the node is reserved, jobs stay as long as they fit in the rest. Jobs with deadlines are kept
    /// first, and the others by priority and then age.
    private static func jobs(
        conflictingWith reservation: Reservation,
        on node: NodeRecord,
        _ state: ClusterState,
        now: Timestamp
    ) -> [JobRecord] {
        let moment = max(now, reservation.start)
        let concurrentReservations = state.shares.reservations.filter {
            $0.nodes.contains(node.node) && ($0.start..<$0.end).contains(moment)
        }
        func rank(_ job: JobRecord) -> (Int, JobSortKey) {
            (job.plannedDeadline == nil ? -state.shares.priority(of: job.specification) : .min, job.sortKey)
        }
        let jobs = state.activeJobs(on: node.node).filter { job in
            guard !job.specification.isRemoteCall else { return false }
            // Allow one second of tolerance, because a job's run time starts to count only shortly after its placement.
            let left = state.gang(of: job)?.declaredRunTimeLeft(at: now) ?? job.runTimeLeft(at: now)
            let end = job.isPaused ? nil : left.map { now + $0 - .seconds(1) }
            let endsInTime =
                end.map { $0 <= reservation.start } == true
                || job.plannedDeadline.map { $0 > now && $0 <= reservation.start } == true
            return (job.state.mayHaveContainer ? job.node : job.assignedNode) == node.node && !endsInTime
                && !concurrentReservations.contains { $0.name == job.specification.scheduling.reservation }
        }.sorted { rank($0) < rank($1) }
        guard reservation.each != nil else { return jobs }
        var unreserved = ResourceVector(concurrentReservations.reduce(node.amounts) { $0 - ($1.each ?? node.amounts) })
        var devices: Set<String> = []
        return jobs.filter { job in
            var need = ResourceVector(job.demand)
            // A reservation needs whole GPUs, so the first job that shares a GPU counts as using all of it.
            let ids = job.gpus(on: node.node)?.ids
            if let ids { need.gpus = Int64(Set(ids).subtracting(devices).count) * GPURequest.unitsPerDevice }
            need.milliCPUs = job.holdsCPU ? need.milliCPUs : 0
            need.jobs = 0
            guard need.fits(unreserved) else { return true }
            unreserved -= need
            devices.formUnion(ids ?? [])
            return false
        }
    }
}
