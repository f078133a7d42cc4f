import JobModel

extension QoSController {
    /// A job whose deadline has not passed.
    private struct Candidate {
        /// An index into `Context.jobs`.
        let index: Int
        var work: RemainingWork
        var isKept: Bool
    }

    /// Allocates the `free` vCPUs among the jobs that follow the deadline policy.
    ///
    /// 1. If not all deadlines fit, give up those with the least total weight.
    /// 2. Find the largest quantile of remaining work at which the others fit. Every job then has the same reserve
    ///    against underestimated work, and the largest that the node can afford.
    /// 3. Give each job the rate that it needs now if all work is done as late as possible.
    /// 4. Give service instances their guarantees, and deadlines without an estimate their fair share.
    /// 5. Give the rest to admitted deadlines that were given up, then earliest deadline first, then to overdue and
    ///    unadmitted deadlines, and finally to best-effort jobs by weight.
    ///
    /// The allocations never add up to more than `free`, and no step reduces an allocation from an earlier step.
    mutating func plan(_ indices: [Int], free: Double, _ context: Context, _ outcomes: inout [Outcome]) {
        let jobs = context.jobs
        var candidates: [Candidate] = []
        var overdue: [Int] = []
        var bestEffort: [Int] = []
        for index in indices {
            guard let work = outcomes[index].work else {
                bestEffort.append(index)
                continue
            }
            if work.secondsLeft > 0 {
                candidates.append(Candidate(index: index, work: work, isKept: true))
            } else {
                overdue.append(index)
            }
        }
        candidates.sort { ($0.work.secondsUntilDue, jobs[$0.index].id) < ($1.work.secondsUntilDue, jobs[$1.index].id) }

        let minimum = configuration.minimumAllocation
        let unguaranteedCount = (bestEffort + overdue).filter { jobs[$0].isRunning }.count
        var capacity = max(free - minimum * Double(unguaranteedCount), 0.5 * free)
        ignoreWaitsIfOverloaded(&candidates, capacity: capacity, jobs)
        selectDeadlines(&candidates, capacity: capacity, context)
        let dropped = candidates.filter { !$0.isKept }
        capacity = max(capacity - minimum * Double(dropped.filter { jobs[$0.index].isRunning }.count), 0.5 * free)
        let kept = candidates.filter(\.isKept)
        let quantile = largestQuantile(kept, capacity: capacity)
        let needed = FluidSchedule.latestSchedule(kept.map { $0.work.demand(quantile: quantile) }, capacity: capacity)
            .rates

        var allocations = [Double](repeating: 0, count: jobs.count)
        var unallocated = free
        for index in indices where jobs[index].isRunning {
            allocations[index] = min(minimum, free / Double(max(1, indices.count)))
            unallocated -= allocations[index]
        }
        func limit(_ index: Int) -> Double { jobs[index].maximumVCPUs(capacity: context.capacity) }
        func usable(_ index: Int) -> Double { min(limit(index), jobStates[jobs[index].id]?.usable ?? limit(index)) }
        func allocate(_ amount: Double, to index: Int) {
            let increase = min(amount, unallocated)
            guard increase > 0 else { return }
            allocations[index] += increase
            unallocated -= increase
        }

        let running = kept.indices.filter { jobs[kept[$0].index].isRunning }
        let floors = running.map { position in
            let boost = jobStates[jobs[kept[position].index].id]?.boost ?? 1
            return max(
                0,
                min(limit(kept[position].index), boost * kept[position].work.allocation(forRate: needed[position]))
                    - allocations[kept[position].index]
            )
        }
        let sum = floors.reduce(0, +)
        let scale = sum > unallocated ? unallocated / sum : 1
        for (position, floor) in zip(running, floors) { allocate(floor * scale, to: kept[position].index) }

        let services = bestEffort.filter { jobs[$0].guarantee != nil && jobs[$0].isRunning }
        let guarantees = services.map { index in
            let wanted = jobs[index].isStarting == true ? .infinity : jobs[index].guarantee?.rawValue ?? 0
            return max(0, min(wanted, limit(index)) - allocations[index])
        }
        share(unallocated, among: services, limits: guarantees, jobs, &allocations, &unallocated)

        // The kept deadlines already have their reserve, so spare CPU goes first to admitted deadlines that were given
        // up. With that CPU they may still be met.
        func isUnadmitted(_ index: Int) -> Bool { jobs[index].isUnadmitted ?? false }
        for index in dropped.map(\.index) where jobs[index].isRunning && !isUnadmitted(index) {
            allocate(usable(index) - allocations[index], to: index)
        }
        // A deadline job without a work estimate gets CPU before other jobs may use spare CPU to run ahead. It gets
        // only its weighted fair share, so that adding a deadline to a job takes nothing from best-effort jobs.
        let allRunning = indices.filter { jobs[$0].isRunning }
        let unestimated = bestEffort.filter { index in
            jobs[index].unestimatedFrame.map { jobs[index].submitted + $0 > context.now } ?? false
        }
        func raiseToFairShare(_ receivers: [Int]) {
            guard !unestimated.isEmpty else { return }
            let weights = allRunning.map { jobs[$0].weight }
            let shares = FluidSchedule.maxMinShares(free, weights: weights, limits: allRunning.map(usable))
            let fair = Dictionary(uniqueKeysWithValues: zip(allRunning, shares))
            let missing = receivers.map { fair[$0, default: 0] - allocations[$0] }
            let raises = FluidSchedule.maxMinShares(
                unallocated,
                weights: receivers.map { jobs[$0].weight },
                limits: missing
            )
            for (index, raise) in zip(receivers, raises) { allocate(raise, to: index) }
        }
        raiseToFairShare(unestimated)
        // A job that alternates between computing and waiting needs more than its mean rate while it computes.
        for position in running {
            let candidate = kept[position]
            guard let rate = candidate.work.sustainedRate else { continue }
            let wanted = min(usable(candidate.index), needed[position] * candidate.work.parallelism / rate)
            allocate(wanted - allocations[candidate.index], to: candidate.index)
        }
        // Run a job at full speed until its progress reports yield an estimate, for at most five minutes or a quarter
        // of the time between its submission and its deadline.
        for index in unestimated where jobs[index].isRunning && jobs[index].reportsProgress == true {
            guard (jobs[index].runTime ?? .zero).inSeconds < min(300, (jobs[index].relativeDeadline ?? 0) / 4) else {
                continue
            }
            allocate(usable(index) - allocations[index], to: index)
        }
        let sharing = quantile >= 1 && bestEffort.contains { jobs[$0].isRunning }
        var ahead: [Int] = []
        for position in running {
            let index = kept[position].index
            let wasAhead = jobStates[jobs[index].id]?.isAhead ?? false
            let isAhead = sharing && isAhead(jobs[index], outcomes[index], wasAhead: wasAhead)
            jobStates[jobs[index].id]?.isAhead = isAhead
            if isAhead {
                ahead.append(index)
                continue
            }
            allocate(usable(index) - allocations[index], to: index)
        }
        for index in dropped.map(\.index).filter(isUnadmitted) + overdue where jobs[index].isRunning {
            allocate(usable(index) - allocations[index], to: index)
        }
        let sharers = (ahead + bestEffort).filter { jobs[$0].isRunning }
        raiseToFairShare(sharers)
        share(
            unallocated,
            among: sharers,
            limits: sharers.map { usable($0) - allocations[$0] },
            jobs,
            &allocations,
            &unallocated
        )
        // Also hand out the CPU that no job appears able to use, since usage may rise in the next second.
        share(
            unallocated,
            among: allRunning,
            limits: allRunning.map { limit($0) - allocations[$0] },
            jobs,
            &allocations,
            &unallocated
        )

        apply(allocations, to: indices, free: free, context, &outcomes)
        for (position, candidate) in kept.enumerated() {
            outcomes[candidate.index].cause = .kept(
                needed: candidate.work.allocation(forRate: needed[position]),
                quantile: quantile
            )
        }
        for candidate in dropped { outcomes[candidate.index].cause = .dropped }
        for index in overdue { outcomes[index].cause = .overdue }
        let held = (candidates.map(\.index) + services).reduce(0) { $0 + outcomes[$1].allocation }
        for index in bestEffort {
            outcomes[index].cause = jobs[index].unestimatedFrame == nil ? .bestEffort(held: held) : .overdue
        }
        for index in unestimated { outcomes[index].cause = .unestimated }
        for index in services { outcomes[index].cause = .service }
        predictEnds(candidates.map { ($0.index, $0.work, $0.isKept) }, overdue, capacity: capacity, context, outcomes)
    }

    /// Ignores the jobs' measured waiting, such as for I/O, if the deadlines do not fit with that waiting included.
    ///
    /// Admission did not count the waiting. A job that waits, or that prints slow progress, could otherwise cost
    /// another job its guarantee.
    private func ignoreWaitsIfOverloaded(_ candidates: inout [Candidate], capacity: Double, _ jobs: [JobView]) {
        let kept = candidates.filter { jobStates[jobs[$0.index].id]?.isDeadlineDropped != true }
        let demands = kept.map { $0.work.demand(quantile: 0.5) }
        guard kept.count > 1, !FluidSchedule.latestSchedule(demands, capacity: capacity).isFeasible else { return }
        for position in candidates.indices { candidates[position].work.sustainedRate = nil }
    }

    private func share(
        _ amount: Double,
        among indices: [Int],
        limits: [Double],
        _ jobs: [JobView],
        _ allocations: inout [Double],
        _ unallocated: inout Double
    ) {
        guard amount > 0 else { return }
        let shares = FluidSchedule.maxMinShares(amount, weights: indices.map { jobs[$0].weight }, limits: limits)
        for (index, share) in zip(indices, shares) {
            allocations[index] += share
            unallocated -= share
        }
    }

    /// Whether a job is far enough ahead to share spare CPU with best-effort jobs.
    ///
    /// The measure is the time left divided by the worst-case run time, which works for every kind of job. The
    /// threshold is well above 1, because a job that gave CPU away may become late when another job arrives
    /// unexpectedly.
    private func isAhead(_ job: JobView, _ outcome: Outcome, wasAhead: Bool) -> Bool {
        guard let work = outcome.work, let forecast = outcome.forecast else { return false }
        let ratio = work.secondsLeft / max(forecast.seconds, work.work(quantile: 1) / work.maximumRate(quantile: 1))
        let bound = configuration.aheadFactor * (1 + job.maxOverprogress)
        return ratio > (wasAhead ? 0.7 * bound : bound)
    }

    /// The largest quantile of remaining work at which all candidates fit, by bisection to 1/64; 0 if none does.
    private func largestQuantile(_ kept: [Candidate], capacity: Double) -> Double {
        func fits(_ quantile: Double) -> Bool {
            FluidSchedule.latestSchedule(kept.map { $0.work.demand(quantile: quantile) }, capacity: capacity).isFeasible
        }
        if kept.isEmpty || fits(1) { return 1 }
        var low = 0.0
        var high = 1.0
        for _ in 0..<6 {
            let middle = (low + high) / 2
            if fits(middle) { low = middle } else { high = middle }
        }
        return low
    }

    /// Gives up the deadlines of least total weight under overload, and reinstates them when capacity returns.
    private mutating func selectDeadlines(_ candidates: inout [Candidate], capacity: Double, _ context: Context) {
        let jobs = context.jobs
        func fits(_ chosen: [Candidate], _ quantile: Double) -> Bool {
            FluidSchedule.latestSchedule(chosen.map { $0.work.demand(quantile: quantile) }, capacity: capacity)
                .isFeasible
        }
        func isUnadmitted(_ candidate: Candidate) -> Bool { jobs[candidate.index].isUnadmitted ?? false }
        func allFit() -> Bool {
            // Count admitted deadlines at their worst case, so that unadmitted deadlines cannot use their reserve.
            let demands = candidates.map { $0.work.demand(quantile: isUnadmitted($0) ? 0.5 : 1) }
            return FluidSchedule.latestSchedule(demands, capacity: capacity).isFeasible
        }
        if candidates.contains(where: isUnadmitted), !allFit() {
            // Select among the admitted deadlines alone; the others get only spare CPU.
            var admitted = candidates.filter { !isUnadmitted($0) }
            selectDeadlines(&admitted, capacity: capacity, context)
            let kept = Set(admitted.filter(\.isKept).map(\.index))
            for position in candidates.indices {
                candidates[position].isKept = kept.contains(candidates[position].index)
                guard isUnadmitted(candidates[position]) else { continue }
                jobStates[jobs[candidates[position].index].id]?.isDeadlineDropped = true
            }
            return
        }
        for position in candidates.indices {
            candidates[position].isKept = !(jobStates[jobs[candidates[position].index].id]?.isDeadlineDropped ?? false)
        }
        let isAllKept = candidates.allSatisfy(\.isKept)
        if isAllKept, fits(candidates, configuration.dropQuantile) { return }
        let isDue =
            context.hasJobSetChanged
            || lastSelection.map { context.now - $0 >= configuration.selectionInterval } ?? true
        if !isDue, fits(candidates.filter(\.isKept), configuration.dropQuantile) { return }
        lastSelection = context.now
        if fits(candidates, configuration.keepQuantile) {
            for position in candidates.indices { candidates[position].isKept = true }
        } else {
            let kept = DeadlineSelection.selectFeasible(
                candidates.map { $0.work.demand(quantile: configuration.keepQuantile) },
                // A 5 % bonus for kept deadlines stops two jobs from swapping places repeatedly.
                weights: candidates.map { jobs[$0.index].weight * ($0.isKept ? 1.05 : 1) },
                capacity: capacity
            )
            for position in candidates.indices { candidates[position].isKept = kept[position] }
        }
        for candidate in candidates { jobStates[jobs[candidate.index].id]?.isDeadlineDropped = !candidate.isKept }
    }

    /// Applies the new allocations, unless all changes are within the hysteresis.
    private func apply(
        _ allocations: [Double],
        to indices: [Int],
        free: Double,
        _ context: Context,
        _ outcomes: inout [Outcome]
    ) {
        let jobs = context.jobs
        let running = indices.filter { jobs[$0].isRunning }
        let currentAllocations = running.map { jobs[$0].allocation?.rawValue ?? -1 }
        let isWithinHysteresis =
            !context.hasJobSetChanged
            && zip(running, currentAllocations).allSatisfy { abs(allocations[$0] - $1) < configuration.hysteresis }
            && abs(currentAllocations.reduce(0, +) - running.reduce(0) { $0 + allocations[$1] }) < 1e-6
        guard !isWithinHysteresis else { return }
        for index in running { outcomes[index].allocation = allocations[index] }
    }

    private mutating func predictEnds(
        _ candidates: [(index: Int, work: RemainingWork, isKept: Bool)],
        _ overdue: [Int],
        capacity: Double,
        _ context: Context,
        _ outcomes: [Outcome]
    ) {
        let jobs = context.jobs
        let isDue =
            context.hasJobSetChanged
            || lastPrediction.map { context.now - $0 >= configuration.predictionInterval } ?? true
        guard isDue else { return }
        lastPrediction = context.now
        var all = candidates
        for index in overdue {
            if let work = outcomes[index].work { all.append((index, work, false)) }
        }
        all.sort { ($0.work.secondsUntilDue, jobs[$0.index].id) < ($1.work.secondsUntilDue, jobs[$1.index].id) }
        let unallocated = Self.remainingCapacity(
            min(capacity, max(0.01, context.effectiveCapacity)),
            besideServicesAmong: jobs.filter(\.isRunning),
            keeping: all.filter(\.isKept).map { $0.work.demand(quantile: 0.5) },
            total: context.capacity
        )
        let demands = all.map { candidate in
            outcomes[candidate.index].forecast.map {
                FluidDemand(work: $0.work, deadline: candidate.work.secondsUntilDue, maximumVCPUs: $0.rate)
            } ?? candidate.work.demand(quantile: 0.5)
        }
        // Simulate a job last if it needs 50 % more than its planned worst case. That work has no guarantee, so it does
        // not delay other jobs.
        let isLast = zip(all, demands).map { !$0.isKept || $1.work > 1.5 * $0.work.work(quantile: 1) }
        let ends = FluidSchedule.predictedEnds(demands, last: isLast, capacity: unallocated)
        for (candidate, end) in zip(all, ends) {
            jobStates[jobs[candidate.index].id]?.predictedEnd =
                end.isFinite ? context.now + .seconds(saturating: end) : nil
        }
    }
}
