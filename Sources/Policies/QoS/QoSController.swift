package import JobModel

/// Allocates the CPU of one node among its jobs, so that as many deadlines as possible are met.
///
/// The agent calls `decide` once a second with the current measurements, and `admit` for each submission. The state
/// between calls only smooths decisions and reports, so losing it costs a few seconds. The exception is a job's
/// sustained parallelism (its width), which takes minutes to learn and is passed on in ``JobView/width``.
package struct QoSController: Sendable, Codable, Equatable {
    package var configuration: QoSConfiguration
    var jobStates: [JobID: JobState] = [:]
    /// The jobs, limits and running states at the last call; any change triggers a full recomputation.
    var signature: [Signature] = []
    var lastPrediction: Timestamp?
    var lastSelection: Timestamp?
    /// The time of the last call to `decide`.
    var lastDecision: Timestamp?

    // The keys of the saved state. A property that is missing here is not saved.
    private enum CodingKeys: String, CodingKey {
        case configuration, signature
        case jobStates = "memories"
        case lastPrediction = "predicted"
        case lastSelection = "selected"
        case lastDecision = "decided"
    }

    package init(configuration: QoSConfiguration = QoSConfiguration()) { self.configuration = configuration }

    /// The controller's state for one job.
    struct JobState: Sendable, Codable, Equatable {
        /// When `PaperPolicy`, the published baseline algorithm, last evaluated the job.
        var paperEvaluated: Timestamp?
        /// The number of completed iterations at the last evaluation by `PaperPolicy`.
        var paperCompleted = 0
        var paperCondition: JobCondition?
        /// The vCPUs that the job can use now, judging by its recent usage.
        var usable: Double
        /// The job's sustained parallelism in vCPUs, which is the long-term counterpart of `usable`.
        var width: Double
        /// The job's measured speed without CPU contention; nil for a job without a deadline.
        var speed: MeasuredSpeed?
        var isBottleneckReported: Bool?
        /// The most vCPUs that the job could use at the last call; an increase resets `usable`, `width` and `speed`.
        var limit: Double?
        /// The factor by which the allocation is raised so that the job really gets the intended CPU.
        var boost = 1.0
        /// The time at which an iterative job began to wait for its next iteration.
        var startingSince: Timestamp?
        var predictedEnd: Timestamp?
        var isDeadlineDropped = false
        var isAhead = false
        var isAtRisk = false
        var riskSince: Timestamp?
        var safeSince: Timestamp?
        var isMissReported = false
        var isOverrunReported = false
        var reportedAllocation: Double?
        var reportedAt: Timestamp?
        /// The guaranteed CPU seconds that the job lost to programs outside Godwit.
        var withheld: Double?

        // The keys of the saved state. A property that is missing here is not saved.
        private enum CodingKeys: String, CodingKey {
            case paperEvaluated, paperCompleted, paperCondition, usable, width, speed, limit, boost, startingSince
            case predictedEnd, isAhead, isAtRisk, riskSince, safeSince, withheld, isBottleneckReported
            case isDeadlineDropped = "isSurrendered"
            case isMissReported = "isMissTold"
            case isOverrunReported = "isOverrunTold"
            case reportedAllocation = "told"
            case reportedAt = "toldAt"
        }
    }

    /// The properties of a job whose change makes the controller recompute all allocations.
    struct Signature: Sendable, Codable, Equatable {
        var job: JobID
        var limit: Double
        var pinned: VCPUCount?
        var guarantee: VCPUCount?
        var isRunning: Bool
        var isOverdue: Bool
        var deadline: Timestamp?
    }

    /// The inputs of one call.
    struct Context {
        let jobs: [JobView]
        let capacity: Double
        let now: Timestamp
        /// Whether any job was added, removed, stopped or started since the previous call.
        let hasJobSetChanged: Bool
        /// The vCPUs used by programs outside Godwit.
        let externalVCPUs: Double
        let elapsed: Double
        /// The vCPUs that jobs can really get, which is below `capacity` while outside programs compete.
        var effectiveCapacity: Double
    }

    /// Returns each job's guaranteed allocation, in the order of `jobs`.
    ///
    /// `jobs` are all that run on the node or are about to. `capacity` is the node's vCPUs for jobs, `outside` is what
    /// other programs use, and `now` must not go backwards.
    ///
    /// The allocations of running jobs add up to the capacity if the jobs can use it all. Pinned allocations are
    /// granted even if they exceed the capacity. The same holds for allocations under the `paper` policy, unless a job
    /// with another policy has an admitted deadline.
    package mutating func decide(
        jobs: [JobView],
        capacity: VCPUCount,
        outside: VCPUCount = .zero,
        now: Timestamp
    ) -> [JobAllocation] {
        let context = prepare(jobs, capacity: max(0.01, capacity.rawValue), outside: outside.rawValue, now: now)
        var outcomes = jobs.map { Outcome(allocation: $0.allocation?.rawValue ?? 0, job: $0.id) }
        for index in jobs.indices { estimateWork(jobs[index], context, &outcomes[index]) }
        let isOutsidePlan = jobs.map { $0.pinnedAllocation != nil || ($0.policy == .paper && $0.objective != nil) }
        for (index, job) in jobs.enumerated() where isOutsidePlan[index] {
            if let pinned = job.pinnedAllocation {
                outcomes[index].allocation = pinned.rawValue
                outcomes[index].cause = .pinned
            } else {
                applyPaperPolicy(job, context, &outcomes[index])
            }
        }
        capPaperAllocations(context, &outcomes, isOutsidePlan: isOutsidePlan)
        var reserved = 0.0
        for (index, job) in jobs.enumerated() where isOutsidePlan[index] {
            let limit = job.maximumVCPUs(capacity: context.capacity)
            // A pinned allocation is reserved in full, even above the job's own limit.
            let share = outcomes[index].allocation
            if job.isRunning { reserved += job.pinnedAllocation != nil ? share : min(share, limit) }
        }
        // Fixed allocations come first, but the other jobs always get at least 5 % of the node.
        let free = max(context.capacity - reserved, 0.05 * context.capacity)
        let others = jobs.indices.filter { !isOutsidePlan[$0] }
        plan(others, free: free, context, &outcomes)
        report(context, &outcomes, isOutsidePlan: isOutsidePlan)
        return jobs.indices.map { finish(jobs[$0], context, outcomes[$0]) }
    }

    /// The result for one job while it is being computed.
    struct Outcome {
        var allocation: Double
        let job: JobID
        var cause = Cause.paper
        var condition: JobCondition?
        var desiredCPUTime: Duration?
        var predictedEnd: Timestamp?
        var work: RemainingWork?
        var forecast: Forecast?
        var decisions: [Decision] = []
    }

    /// Sets the planned and the expected work of a job with an objective.
    private func estimateWork(_ job: JobView, _ context: Context, _ outcome: inout Outcome) {
        guard job.objective != nil, let state = jobStates[job.id],
            var work = RemainingWork(
                job,
                parallelism: state.width,
                now: context.now,
                startingSince: state.startingSince,
                configuration: configuration
            )
        else { return }
        let forecast = Forecast(job, planned: work, speed: state.speed ?? MeasuredSpeed(), capacity: context.capacity)
        if work.speed == nil { work.sustainedRate = forecast.rate }
        outcome.work = work
        outcome.forecast = forecast
    }

    /// The reason for a job's allocation.
    enum Cause {
        /// The published policy, which reports its own changes.
        case paper
        case pinned
        /// The deadline needs `needed` vCPUs now, planned at this quantile of the remaining work.
        case kept(needed: Double, quantile: Double)
        case dropped
        case overdue
        /// The job has a deadline, but its work is not known yet.
        case unestimated
        case service
        /// Jobs with deadlines and services hold this many vCPUs.
        case bestEffort(held: Double)
    }

    /// The guaranteed CPU time that a job lost to programs outside Godwit.
    package func withheldCPUTime(from job: JobID) -> Duration { .seconds(saturating: jobStates[job]?.withheld ?? 0) }

    /// The guarantee that a job had at the last call.
    package func guarantee(of job: JobID) -> VCPUCount? { signature.first { $0.job == job }?.guarantee }

    private mutating func prepare(
        _ jobs: [JobView],
        capacity: Double,
        outside: Double,
        now: Timestamp
    ) -> Context {
        let present = Set(jobs.map(\.id))
        jobStates = jobStates.filter { present.contains($0.key) }
        let newSignature = jobs.map {
            Signature(
                job: $0.id,
                limit: $0.maximumVCPUs(capacity: capacity),
                pinned: $0.pinnedAllocation,
                guarantee: $0.guarantee,
                isRunning: $0.isRunning,
                isOverdue: $0.deadline.map { $0 <= now } ?? false,
                deadline: $0.deadline
            )
        }
        let isChanged = newSignature != signature
        signature = newSignature
        var context = Context(
            jobs: jobs,
            capacity: capacity,
            now: now,
            hasJobSetChanged: isChanged,
            externalVCPUs: outside,
            // Capped at 5 s, because a sample that follows a long gap does not describe the usage during the gap.
            elapsed: min(5, max(0, lastDecision.map { (now - $0).inSeconds } ?? 0)),
            effectiveCapacity: capacity
        )
        lastDecision = now
        let usage = jobs.reduce(0) { $0 + ($1.recentUsage?.rawValue ?? 0) }
        func withheld() -> Double { jobStates.values.reduce(0) { $0 + ($1.withheld ?? 0) } }
        let before = withheld()
        for job in jobs { adaptToUsage(job, context, isSaturated: usage > 0.97 * capacity) }
        if withheld() > before { context.effectiveCapacity = max(usage, capacity - outside) }
        return context
    }

    /// Adapts to how much of its allocation a job has used.
    ///
    /// Cgroup weights are only approximate. A job that gets less than its allocation while its tasks wait for CPU is
    /// boosted. If a job leaves CPU unused, for example because it waits for I/O or has one thread, its usable estimate
    /// decays and other jobs get the difference. The estimate recovers as soon as the job uses what it has.
    private mutating func adaptToUsage(_ job: JobView, _ context: Context, isSaturated: Bool) {
        let limit = job.maximumVCPUs(capacity: context.capacity)
        var state =
            jobStates[job.id] ?? JobState(usable: limit, width: job.initialParallelism(capacity: context.capacity))
        let isBetweenIterations = job.isRunning && job.iterationStarted == nil
        state.startingSince = isBetweenIterations ? state.startingSince ?? context.now : nil
        if let before = state.limit, limit > before {
            state.usable = limit
            state.width = limit
            state.speed = nil
        }
        state.limit = limit
        state.usable = min(state.usable, limit)
        state.width = min(state.width, limit)
        defer { jobStates[job.id] = state }
        state.measureSpeed(of: job, limit: limit, elapsed: context.elapsed)
        guard job.isRunning, let usage = job.recentUsage?.rawValue, let allocation = job.allocation?.rawValue,
            allocation >= 0.05
        else { return }
        let offered = min(allocation, state.usable)
        if usage >= 0.85 * offered {
            state.usable = min(limit, max(state.usable, 2 * usage + 0.2))
            state.width = min(limit, max(state.width, 1.1 * usage))
            state.boost = max(1, state.boost * (usage >= 0.98 * min(allocation, limit) ? 0.98 : 1))
            return
        }
        let isStarved = job.cpuPressure.map { $0 > 0.3 } ?? false
        if isStarved {
            state.boost = min(2, state.boost * 1.05)
            if context.externalVCPUs >= 0.1, context.elapsed > 0 {
                let missing = min(offered - usage, context.externalVCPUs) * context.elapsed
                state.withheld = (state.withheld ?? 0) + missing
            }
            return
        }
        // Without PSI, low usage on a saturated node may be starvation, so decay more slowly.
        let decayFactor = job.cpuPressure == nil && isSaturated ? 0.95 : 0.85
        state.usable = max(0.05, min(state.usable, max(1.2 * usage, decayFactor * state.usable)))
        // For iterative jobs, the speed model estimates parallelism better than one sample can.
        if case .iterations = job.objective { return }
        // Decay slowly, so that a deadline is not given up while its job reads input; 0.69 is ln 2.
        let halfLife = 46.0
        let assumed = job.initialParallelism(capacity: context.capacity)
        let sustained = state.speed?.rate(assuming: assumed, frame: job.relativeDeadline ?? 0) ?? 0
        state.width = max(0.05, min(state.width, max(1.1 * usage, sustained, state.width * (1 - 0.69 / halfLife))))
    }

    /// Caps the `paper` policy's allocations, which ignore other jobs, at the CPU that admitted deadlines leave free.
    private func capPaperAllocations(_ context: Context, _ outcomes: inout [Outcome], isOutsidePlan: [Bool]) {
        let jobs = context.jobs
        let running = jobs.indices.filter { jobs[$0].isRunning }
        let paper = running.filter { isOutsidePlan[$0] && jobs[$0].pinnedAllocation == nil }
        guard !paper.isEmpty else { return }
        func need(_ index: Int) -> Double {
            guard jobs[index].isUnadmitted != true,
                let demand = demand(of: jobs[index], capacity: VCPUCount(context.capacity), now: context.now)
            else { return 0 }
            return min(demand.maximumVCPUs, Self.paperSafetyFactor * demand.work / demand.deadline)
        }
        let admitted = running.filter { !isOutsidePlan[$0] }.map(need).reduce(0, +)
        guard admitted > 0 || running.contains(where: { jobs[$0].isHeldForArray == true || jobs[$0].isMember == true })
        else { return }
        let pinned = running.reduce(0) { $0 + (jobs[$1].pinnedAllocation?.rawValue ?? 0) }
        let floors = paper.map { min(outcomes[$0].allocation, max(need($0), configuration.minimumAllocation)) }
        let extras = zip(paper, floors).map { outcomes[$0].allocation - $1 }
        let left = max(0, floors.reduce(context.capacity - pinned - admitted, -))
        let wanted = extras.reduce(0, +)
        guard wanted > left else { return }
        for (position, index) in paper.enumerated() {
            outcomes[index].allocation = floors[position] + extras[position] * left / wanted
            // Drop the events, which describe an allocation that the job does not get.
            outcomes[index].decisions = []
        }
    }

    /// The safety factor on an admitted deadline's mean CPU rate when it competes with jobs under the `paper` policy.
    private static let paperSafetyFactor = 1.1

    private mutating func applyPaperPolicy(_ job: JobView, _ context: Context, _ outcome: inout Outcome) {
        guard let objective = job.objective, var state = jobStates[job.id] else { return }
        defer { jobStates[job.id] = state }
        let now = context.now
        let start = job.started ?? job.submitted
        let share = job.allocation?.rawValue ?? configuration.paperStart
        outcome.allocation = share
        outcome.condition = state.paperCondition ?? .ontime
        guard job.isRunning else { return }
        func move(to condition: JobCondition, because finding: PaperResizeReason) {
            state.paperCondition = condition
            outcome.condition = condition
            outcome.allocation = PaperPolicy.nextAllocation(
                after: share,
                condition: condition,
                configuration: configuration
            )
            guard outcome.allocation != share else { return }
            let event = JobEvent.resizedByPaperPolicy(from: share, to: outcome.allocation, because: finding)
            outcome.decisions.append(event.decision(for: job.id, at: now))
        }
        switch objective {
        case .deadline: break
        case .cpuTime(let amount, let frame):
            let desired = PaperPolicy.desiredCPUTime(now: now, start: start, amount: amount, frame: frame)
            let evaluated = state.paperEvaluated ?? start
            guard now - evaluated >= configuration.paperInterval else { break }
            state.paperEvaluated = now
            let performance = PaperPolicy.performance(consumed: job.consumed, desired: desired)
            let condition = PaperPolicy.condition(
                performance: performance,
                maxOverprogress: job.maxOverprogress,
                under: configuration.paperUnder
            )
            let isOver = condition == .overprogress
            let bound = isOver ? 1 + job.maxOverprogress : configuration.paperUnder
            move(
                to: condition,
                because: .performance(
                    performance,
                    consumed: job.consumed,
                    desired: desired,
                    isOver: isOver,
                    bound: bound
                )
            )
        case .iterations(let count, let expected, let startOverhead, let frame):
            guard job.completedIterations > state.paperCompleted, job.completedIterations < count else { break }
            state.paperCompleted = job.completedIterations
            let end = PaperPolicy.predictedEnd(
                now: now,
                remainingIterations: count - job.completedIterations,
                expected: expected,
                startOverhead: startOverhead
            )
            let window = PaperPolicy.targetWindow(
                registered: job.submitted,
                frame: frame,
                maxOverprogress: job.maxOverprogress,
                configuration: configuration
            )
            let remaining = count - job.completedIterations
            move(
                to: PaperPolicy.condition(predictedEnd: end, window: window),
                because: .predictedEnd(end, window: window, submitted: job.submitted, remainingIterations: remaining)
            )
        }
    }
}
