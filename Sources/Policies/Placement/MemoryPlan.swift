package import JobModel
package import ClusterState

/// Finds more memory for the jobs that have outgrown their limits.
///
/// In order of preference, a job grows in place, migrates, waits with a checkpoint, or restarts.
package struct MemoryPlan {
    /// How long a job that can neither migrate nor be checkpointed waits for memory before it is killed.
    package static let restartDelay = Duration.seconds(60)

    /// The state with the commands that were planned so far.
    private var state: ClusterState
    private let suspects: Set<NodeID>
    private let now: Timestamp

    /// Returns the commands for the leader to propose, oldest job first.
    package static func commands(_ state: ClusterState, suspects: Set<NodeID> = [], now: Timestamp) -> [Command] {
        var plan = MemoryPlan(state: state, suspects: suspects, now: now)
        var commands: [Command] = []
        for job in state.jobs(in: .shortOfMemory) {
            guard let growth = plan.growth(of: job) else { continue }
            let command = Command.memory(.growMemory(growth))
            guard plan.state.apply(command).refusal == nil else { continue }
            commands.append(command)
            if [.checkpoint, .restart].contains(growth.method), job.hasAdmittedDeadline, job.role.hasOwnAdmission {
                let sentence = "Its deadline is no longer guaranteed: it needs more memory than it was admitted with."
                commands.append(.machine(.withdrawGuarantee(job: job.id, sentence: sentence, end: nil, time: now)))
            }
        }
        return commands
    }

    /// The range of acceptable new memory limits for a job, in whole MiB.
    ///
    /// The lower bound is 10 % above the current usage. The upper bound doubles a small job, so that it needs few
    /// increases, and adds 50 % to a large job.
    private static func limits(using used: ByteCount, upTo maximum: ByteCount) -> ClosedRange<ByteCount> {
        let mebibytes = min(used.rawValue >> 20, 1 << 41)
        let least = ByteCount.mebibytes(mebibytes + mebibytes / 10 + 1)
        let most = ByteCount.mebibytes(mebibytes + max(64, min(mebibytes, 1024), mebibytes / 2))
        return min(least, maximum)...min(most, maximum)
    }

    /// The job's next step; nil while it waits.
    private func growth(of job: JobRecord) -> MemoryGrowth? {
        guard let shortage = job.resources.memoryShortage, shortage.nextLimit == nil, job.migrations.current == nil,
            let maximum = job.specification.resources.maxMemory, let node = state.node(shortage.node)
        else { return nil }
        if let growth = growthInPlace(job, on: node.node, Self.limits(using: shortage.used, upTo: maximum)) {
            return growth
        }
        guard job.state == .running, job.request == nil, !job.shouldBeFrozen, !suspects.contains(node.node),
            !isMemoryBeingFreed(on: node.node)
        else { return nil }

        let views = NodeView.all(of: state, suspects: suspects, now: now)
        let nodes = [node] + eligibleNodes(for: job, among: views)
        let (ceiling, explanation) = ceiling(of: job, on: nodes)
        guard ceiling >= shortage.used else {
            return MemoryGrowth(of: job, .deny, to: shortage.limit, because: explanation, time: now)
        }
        let limits = Self.limits(using: shortage.used, upTo: min(maximum, ceiling))
        if let growth = growthInPlace(job, on: node.node, limits) { return growth }
        let reason =
            state.memoryQuotaAvailable(to: job) < limits.lowerBound
            ? "The memory quota of account '\(job.shareAccount)' is in use." : "Node \(node.node) has too little free."
        let hasFailedToMigrate = job.migrations.failed.map { $0.last >= shortage.since } ?? false
        if !hasFailedToMigrate, let growth = migration(of: job, limits, among: views, because: reason) { return growth }

        // Cap the new limit, so that a requeued job does not wait for memory that services never release.
        let obtainable = nodes.reduce(limits.lowerBound) { max($0, memoryExcludingServices(for: job, on: $1)) }
        let isOverdue = now - shortage.since >= Self.restartDelay
        let hasFailedToCheckpoint =
            job.checkpoints.failures != nil && job.checkpoints.lastAttempt ?? now >= shortage.since
        if canCheckpoint(job, on: node), !(isOverdue && hasFailedToCheckpoint) {
            return MemoryGrowth(
                of: job,
                .checkpoint,
                to: min(limits.upperBound, obtainable),
                because: reason,
                time: now
            )
        }
        // Restart a service instance at once: while frozen it serves no requests, and it has no progress to lose.
        guard isOverdue || job.isReplaceable else { return nil }
        let limit = max(limits.upperBound, min(shortage.limit + shortage.limit, maximum, ceiling))
        let why = "\(reason) It could not migrate or stop with a checkpoint."
        return MemoryGrowth(of: job, .restart, to: min(limit, obtainable), because: why, time: now)
    }

    private func growthInPlace(_ job: JobRecord, on node: NodeID, _ limits: ClosedRange<ByteCount>) -> MemoryGrowth? {
        let limit = min(limits.upperBound, unreservedMemory(for: job, on: node), state.memoryQuotaAvailable(to: job))
        let growth = MemoryGrowth(of: job, .live, to: limit, time: now)
        return limit >= limits.lowerBound && keepsDeadlines(growth) ? growth : nil
    }

    private func migration(
        of job: JobRecord,
        _ limits: ClosedRange<ByteCount>,
        among views: [NodeView],
        because reason: String
    ) -> MemoryGrowth? {
        let sites = SiteRanking(for: job, in: state, now: now)
        for limit in [limits.upperBound, limits.lowerBound] where limit <= state.memoryQuotaAvailable(to: job) {
            let grown = job.withMemoryLimit(limit)
            guard let node = MigrationPlan().choose(grown, among: views, sites: sites, now: now).destination,
                limit <= unreservedMemory(for: job, on: node)
            else { continue }
            let growth = MemoryGrowth(of: job, .live, to: limit, on: node, because: reason, time: now)
            // Try the command on a copy of the state, which enforces further rules, such as those for user-owned nodes.
            var trial = state
            if trial.apply(.memory(.growMemory(growth))).refusal == nil, keepsDeadlines(growth) { return growth }
        }
        return nil
    }

    private func canCheckpoint(_ job: JobRecord, on node: NodeRecord) -> Bool {
        job.canEvictWithCheckpoint(at: now) && MigrationPlan.blocker(to: job) == nil
            && node.canCheckpoint(job.specification) && node.mayHoldCheckpoints(of: job)
    }

    /// Whether a job is leaving the node, in which case the memory that it frees may be enough for the remaining jobs.
    private func isMemoryBeingFreed(on node: NodeID) -> Bool {
        state.jobs(in: .on(node)).contains {
            $0.migrations.current?.source == node || $0.node == node && $0.resources.memoryShortage?.nextLimit != nil
        }
    }

    /// Whether the admitted deadlines of other jobs can still be met.
    private func keepsDeadlines(_ growth: MemoryGrowth) -> Bool {
        let isAnyWaiting = state.count(of: .waitingDeadline) + state.count(of: .admittedArrays) > 0
        guard isAnyWaiting || growth.destination != nil else { return true }
        var scheduler = Scheduler()
        scheduler.sync(to: state, suspects: suspects, now: now)
        return scheduler.admittedJob(brokenBy: [.memory(.growMemory(growth))]) == nil
    }

    /// The highest memory limit that the job can have on a node.
    ///
    /// The limit must fit within the job's own reservation, and must not take memory from other reservations.
    private func unreservedMemory(for job: JobRecord, on node: NodeID) -> ByteCount {
        var available = state.memoryAvailable(to: job, on: node) - (state.node(node)?.memoryMargin ?? .zero)
        var leftInOwnReservation = ByteCount.bytes(.max)
        for reservation in state.shares.reservations
        where reservation.end > now && reservation.start - now <= ReservationPlan.horizon {
            guard reservation.nodes.contains(node), let reserved = reservation.memoryPerNode else { continue }
            let users = state.activeJobs(on: node).filter {
                $0.id != job.id && $0.specification.scheduling.reservation == reservation.name
                    && $0.occupiedNodes.contains(node)
            }
            let unused = max(.zero, users.reduce(reserved) { $0 - ($1.memoryLimit ?? .zero) })
            if job.specification.scheduling.reservation == reservation.name {
                leftInOwnReservation = unused
            } else {
                available = available - unused
            }
        }
        return min(available, leftInOwnReservation)
    }

    /// The memory of a node that is free once its batch jobs have ended.
    private func memoryExcludingServices(for job: JobRecord, on node: NodeRecord) -> ByteCount {
        let instances = state.activeJobs(on: node.node).filter {
            $0.id != job.id && $0.role.runsUntilStopped && $0.occupiedNodes.contains(node.node)
        }
        return instances.reduce(node.memory - node.memoryMargin) { $0 - ($1.memoryLimit ?? .zero) }
    }

    /// The nodes that may run the job when they are empty, including those that autoscaling can start.
    private func eligibleNodes(for job: JobRecord, among views: [NodeView]) -> [NodeRecord] {
        let candidate = PlacementCandidate(job, now: now)
        let eligible = (views.map(\.withoutJobs) + InactiveMachines(in: state, now: now).views).filter {
            UnschedulableReason.firstBlocker(for: candidate, on: $0)?.isTransient != false
        }
        return eligible.map(\.record)
    }

    /// The most memory that the job could get by waiting, and a message that explains this ceiling.
    private func ceiling(of job: JobRecord, on nodes: [NodeRecord]) -> (ByteCount, String) {
        let largest = nodes.reduce(ByteCount.zero) { max($0, $1.memory - $1.memoryMargin) }
        var ceiling = (largest, "The largest node that may run it can give it \(largest). Make the program use less.")
        if let quota = state.shares.effectiveSettings(of: job.shareAccount).quota.memory, quota < ceiling.0 {
            ceiling = (quota, "The quota of account '\(job.shareAccount)' is \(quota). Have an administrator raise it.")
        }
        if let name = job.specification.scheduling.reservation,
            let reserved = state.shares.reservation(name)?.memoryPerNode, reserved < ceiling.0
        {
            ceiling = (reserved, "Reservation '\(name)' has \(reserved) per node. Leave `reservation` out.")
        }
        return ceiling
    }
}

extension NodeRecord {
    /// The memory that is kept for the system when limits are raised: 10 % of the node's memory, at most 1 GiB.
    ///
    /// By default a node offers all of its memory to jobs. Without this margin, the node would run out of memory before
    /// a job reached its raised limit.
    fileprivate var memoryMargin: ByteCount { .mebibytes(min(1024, (memory.rawValue >> 20) / 10)) }
}

extension Reservation {
    /// The memory that is reserved on each node; nil if whole nodes are reserved.
    fileprivate var memoryPerNode: ByteCount? { each.map { .bytes(Int64(min(max(0, $0.memory), 0x1p62))) } }
}
