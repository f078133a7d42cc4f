package import JobModel

/// Decides what each job of one node is guaranteed, so that as many deadlines as possible are kept.
///
/// Values in, values out: `decide` is called once a second with everything that is known, `admit` once per submission.
/// What the controller remembers between calls only makes it calmer (what was told, how a job answered to its
/// allocation); losing it costs a few seconds, but for what a job can use over the long run, which takes minutes to
/// learn: ``JobView/width`` brings it along.
package struct QoSController: Sendable, Codable, Equatable {
    package var configuration: QoSConfiguration
    var memories: [JobID: Memory] = [:]
    /// Jobs, limits and running states at the last call: a change makes everything be computed anew at once.
    var signature: [Signature] = []
    var predicted: Timestamp?
    var selected: Timestamp?
    /// When the last call was.
    var decided: Timestamp?

    /// A controller that remembers nothing.
    package init(configuration: QoSConfiguration = QoSConfiguration()) { self.configuration = configuration }

    /// What is remembered about one job.
    struct Memory: Sendable, Codable, Equatable {
        var paperEvaluated: Timestamp?
        var paperCompleted = 0
        var paperCondition: JobCondition?
        /// vCPUs that the job can use at the moment, and over the long run, as far as its usage shows.
        var usable: Double
        var width: Double
        /// As `width`, but learned faster the shorter its frame is, so that predictions come in time; nil: the same.
        var pace: Double?
        /// Its own limit at the last look: when that rises, nothing is known of what it can use.
        var limit: Double?
        /// How much more than intended must be given so that the intended arrives.
        var boost = 1.0
        /// Since when an iterative job is between two iterations.
        var startingSince: Timestamp?
        var predictedEnd: Timestamp?
        var isSurrendered = false
        var isAhead = false
        var isAtRisk = false
        var riskSince: Timestamp?
        var safeSince: Timestamp?
        var isMissTold = false
        var isOverrunTold = false
        var told: Double?
        var toldAt: Timestamp?
        /// CPU seconds that it was guaranteed and wanted while programs outside took them; nil: none.
        var withheld: Double?
    }

    struct Signature: Sendable, Codable, Equatable {
        var job: JobID
        var limit: Double
        var pinned: VCPUCount?
        var guarantee: VCPUCount?
        var isRunning: Bool
        var isOverdue: Bool
    }

    /// What one call is about.
    struct Situation {
        let jobs: [JobView]
        let capacity: Double
        let now: Timestamp
        /// Whether jobs came, went, stopped or started since the call before.
        let isChanged: Bool
        /// vCPUs that programs outside take, and seconds since the call before.
        let outside: Double
        let elapsed: Double
        /// vCPUs that jobs can have at the moment; less than `capacity` while programs outside keep some from them.
        var reach: Double
    }

    /// What every job is guaranteed from now on, in the order of `jobs`.
    ///
    /// - Parameters:
    ///   - jobs: every job that runs on the node or is about to; identities differ.
    ///   - capacity: vCPUs of the node that jobs may use; greater than 0.
    ///   - outside: vCPUs that programs take which are no jobs.
    ///   - now: the present moment; never before that of the call before.
    /// - Returns: one allocation per job. Those of running jobs add up to the capacity whenever jobs could use it all
    ///   (pinned jobs get what they were given whatever the sum, and so do those under the `paper` policy while no job
    ///   of another policy has an admitted deadline there).
    package mutating func decide(
        jobs: [JobView],
        capacity: VCPUCount,
        outside: VCPUCount = .zero,
        now: Timestamp
    ) -> [JobAllocation] {
        let situation = prepare(jobs, capacity: max(0.01, capacity.rawValue), outside: outside.rawValue, now: now)
        var outcomes = jobs.map { Outcome(allocation: $0.allocation?.rawValue ?? 0, job: $0.id) }
        let isGoverned = jobs.map { $0.pinnedAllocation != nil || ($0.policy == .paper && $0.objective != nil) }
        for (index, job) in jobs.enumerated() where isGoverned[index] {
            if let pinned = job.pinnedAllocation {
                outcomes[index].allocation = pinned.rawValue
                outcomes[index].cause = .pinned
            } else {
                paper(job, situation, &outcomes[index])
            }
        }
        confinePaperShares(situation, &outcomes, isGoverned: isGoverned)
        var reserved = 0.0
        for (index, job) in jobs.enumerated() where isGoverned[index] {
            let limit = job.limit(capacity: situation.capacity)
            // What was asked for by hand is kept for the job, whether or not it says that it can use so much.
            let share = outcomes[index].allocation
            if job.isRunning { reserved += job.pinnedAllocation != nil ? share : min(share, limit) }
        }
        // Fixed shares come first, but never starve the others altogether.
        let free = max(situation.capacity - reserved, 0.05 * situation.capacity)
        let others = jobs.indices.filter { !isGoverned[$0] }
        plan(others, free: free, situation, &outcomes)
        report(situation, &outcomes, isGoverned: isGoverned)
        return jobs.indices.map { finish(jobs[$0], situation, outcomes[$0]) }
    }

    /// What is being put together for one job.
    struct Outcome {
        var allocation: Double
        let job: JobID
        var cause = Cause.paper
        var condition: JobCondition?
        var desired: Duration?
        var predictedEnd: Timestamp?
        var work: RemainingWork?
        var decisions: [Decision] = []
    }

    /// Why a job has the allocation that it has.
    enum Cause {
        /// Told by the published rule itself.
        case paper
        case pinned
        /// It must have `needed` now; the reserve in this stands for quantile `quantile` of its remaining work.
        case kept(needed: Double, quantile: Double)
        case surrendered
        case overdue
        case service
        /// Jobs with deadlines and services hold this many vCPUs.
        case bestEffort(held: Double)
    }

    /// CPU time that a job was guaranteed and wanted while programs outside took it.
    package func withheld(from job: JobID) -> Duration { .seconds(saturating: memories[job]?.withheld ?? 0) }

    /// The guarantee that a job had at the last call.
    package func guarantee(of job: JobID) -> VCPUCount? { signature.first { $0.job == job }?.guarantee }

    private mutating func prepare(
        _ jobs: [JobView],
        capacity: Double,
        outside: Double,
        now: Timestamp
    ) -> Situation {
        let present = Set(jobs.map(\.id))
        memories = memories.filter { present.contains($0.key) }
        let newSignature = jobs.map {
            Signature(
                job: $0.id,
                limit: $0.limit(capacity: capacity),
                pinned: $0.pinnedAllocation,
                guarantee: $0.guarantee,
                isRunning: $0.isRunning,
                isOverdue: $0.deadline.map { $0 <= now } ?? false
            )
        }
        let isChanged = newSignature != signature
        signature = newSignature
        var situation = Situation(
            jobs: jobs,
            capacity: capacity,
            now: now,
            isChanged: isChanged,
            outside: outside,
            // One who calls after a long pause says nothing about that time.
            elapsed: min(5, max(0, decided.map { (now - $0).inSeconds } ?? 0)),
            reach: capacity
        )
        decided = now
        let usage = jobs.reduce(0) { $0 + ($1.recentUsage?.rawValue ?? 0) }
        func withheld() -> Double { memories.values.reduce(0) { $0 + ($1.withheld ?? 0) } }
        let before = withheld()
        for job in jobs { observe(job, situation, isSaturated: usage > 0.97 * capacity) }
        if withheld() > before { situation.reach = max(usage, capacity - outside) }
        return situation
    }

    /// Learns from what a job made of its allocation.
    ///
    /// Weights guarantee only approximately. A job that gets less than its allocation although its tasks wait for CPU
    /// is given more until the intended arrives. A job that does not want what it has (it waits for a disk, or runs one
    /// thread) is believed, and the others get it; it is believed again as soon as it uses what it has.
    private mutating func observe(_ job: JobView, _ situation: Situation, isSaturated: Bool) {
        let limit = job.limit(capacity: situation.capacity)
        var memory =
            memories[job.id] ?? Memory(usable: limit, width: job.firstWidth(capacity: situation.capacity))
        let isBetween = job.isRunning && job.iterationStarted == nil
        memory.startingSince = isBetween ? memory.startingSince ?? situation.now : nil
        if let before = memory.limit, limit > before {
            memory.usable = limit
            memory.width = limit
            memory.pace = nil
        }
        memory.limit = limit
        memory.usable = min(memory.usable, limit)
        memory.width = min(memory.width, limit)
        defer { memories[job.id] = memory }
        guard job.isRunning, let usage = job.recentUsage?.rawValue, let allocation = job.allocation?.rawValue,
            allocation >= 0.05
        else { return }
        let offered = min(allocation, memory.usable)
        if usage >= 0.85 * offered {
            memory.usable = min(limit, max(memory.usable, 2 * usage + 0.2))
            memory.width = min(limit, max(memory.width, 1.1 * usage))
            memory.pace = memory.pace.map { min(limit, max($0, 1.1 * usage)) }
            memory.boost = max(1, memory.boost * (usage >= 0.98 * min(allocation, limit) ? 0.98 : 1))
            return
        }
        let isStarved = job.cpuPressure.map { $0 > 0.3 } ?? false
        if isStarved {
            memory.boost = min(2, memory.boost * 1.05)
            if situation.outside >= 0.1, situation.elapsed > 0 {
                let missing = min(offered - usage, situation.outside) * situation.elapsed
                memory.withheld = (memory.withheld ?? 0) + missing
            }
            return
        }
        // Without pressure figures a full node leaves open why the job got less: believe it more slowly.
        let kept = job.cpuPressure == nil && isSaturated ? 0.95 : 0.85
        memory.usable = max(0.05, min(memory.usable, max(1.2 * usage, kept * memory.usable)))
        // The speed model knows better how wide an iteration is than a second of it does.
        if case .iterations = job.objective { return }
        /// After one more second; half-lives are in seconds.
        func fallen(_ width: Double, halfLife: Double) -> Double {
            max(0.05, min(width, max(1.1 * usage, width * (1 - 0.69 / halfLife))))
        }
        // A job that begins with reading its input is not to be given up for that, so what decides about it learns
        // slowly.
        let halfLife = 46.0
        if case .cpuTime(_, let frame) = job.objective {
            memory.pace = fallen(memory.pace ?? memory.width, halfLife: min(halfLife, max(3, frame.inSeconds / 10)))
        }
        memory.width = fallen(memory.width, halfLife: halfLife)
    }

    /// Cuts the shares of the published rule, which knows nothing of other jobs, to what admitted deadlines leave.
    private func confinePaperShares(_ situation: Situation, _ outcomes: inout [Outcome], isGoverned: [Bool]) {
        let jobs = situation.jobs
        let running = jobs.indices.filter { jobs[$0].isRunning }
        let paper = running.filter { isGoverned[$0] && jobs[$0].pinnedAllocation == nil }
        guard !paper.isEmpty else { return }
        func need(_ index: Int) -> Double {
            guard jobs[index].hasNoPromise != true,
                let demand = demand(of: jobs[index], capacity: VCPUCount(situation.capacity), now: situation.now)
            else { return 0 }
            return min(demand.limit, Self.paperReserve * demand.work / demand.deadline)
        }
        let promised = running.filter { !isGoverned[$0] }.map(need).reduce(0, +)
        guard promised > 0 || running.contains(where: { jobs[$0].isHeldForArray == true || jobs[$0].isMember == true })
        else { return }
        let pinned = running.reduce(0) { $0 + (jobs[$1].pinnedAllocation?.rawValue ?? 0) }
        let floors = paper.map { min(outcomes[$0].allocation, max(need($0), configuration.minimumAllocation)) }
        let extras = zip(paper, floors).map { outcomes[$0].allocation - $1 }
        let left = max(0, floors.reduce(situation.capacity - pinned - promised, -))
        let wanted = extras.reduce(0, +)
        guard wanted > left else { return }
        for (place, index) in paper.enumerated() {
            outcomes[index].allocation = floors[place] + extras[place] * left / wanted
            // They tell of a share that it does not get.
            outcomes[index].decisions = []
        }
    }

    /// What a deadline keeps beside shares of the published rule, as a multiple of its mean rate.
    private static let paperReserve = 1.1

    private mutating func paper(_ job: JobView, _ situation: Situation, _ outcome: inout Outcome) {
        guard let objective = job.objective, var memory = memories[job.id] else { return }
        defer { memories[job.id] = memory }
        let now = situation.now
        let start = job.started ?? job.submitted
        let share = job.allocation?.rawValue ?? configuration.paperStart
        outcome.allocation = share
        outcome.condition = memory.paperCondition ?? .ontime
        guard job.isRunning else { return }
        func move(to condition: JobCondition, because finding: PaperFinding) {
            memory.paperCondition = condition
            outcome.condition = condition
            outcome.allocation = PaperPolicy.share(after: share, condition: condition, configuration: configuration)
            guard outcome.allocation != share else { return }
            let event = JobEvent.resizedByPaperPolicy(from: share, to: outcome.allocation, because: finding)
            outcome.decisions.append(event.decision(for: job.id, at: now))
        }
        switch objective {
        case .cpuTime(let amount, let frame):
            let desired = PaperPolicy.desired(now: now, start: start, amount: amount, frame: frame)
            let evaluated = memory.paperEvaluated ?? start
            guard now - evaluated >= configuration.paperInterval else { break }
            memory.paperEvaluated = now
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
            guard job.completedIterations > memory.paperCompleted, job.completedIterations < count else { break }
            memory.paperCompleted = job.completedIterations
            let end = PaperPolicy.predictedEnd(
                now: now,
                remainingIterations: count - job.completedIterations,
                expected: expected,
                startOverhead: startOverhead
            )
            let window = PaperPolicy.window(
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
