package import JobModel

extension QoSController {
    /// Admission control for one node: whether a job's declared work fits before its deadline beside the other jobs.
    ///
    /// `jobs` are those that run on the node or are about to, and `capacity` is its vCPUs for jobs. The verdict is only
    /// as good as the declared work, and the caller decides whether to refuse an `infeasible` job.
    package func admit(
        _ candidate: JobView,
        among jobs: [JobView],
        capacity: VCPUCount,
        now: Timestamp
    ) -> Admission {
        let total = max(0.01, capacity.rawValue)
        let headroom = Headroom(jobs, capacity: total, now: now, controller: self)
        guard let deadline = candidate.deadline,
            let work = RemainingWork(
                candidate,
                parallelism: candidate.initialParallelism(capacity: total),
                now: now,
                configuration: configuration
            )
        else {
            let available = headroom.freeVCPUs
            return Admission(
                verdict: .bestEffort,
                reason: "It has no deadline and uses idle CPU.",
                required: .zero,
                available: VCPUCount(available)
            )
        }
        guard work.secondsLeft > 0 else {
            return Admission(
                verdict: .infeasible,
                reason: "The deadline, \(deadline), has already passed.",
                deadline: deadline,
                required: .zero,
                available: .zero
            )
        }
        // The job computes only in the time that its own waiting leaves.
        let idle = candidate.idleSecondsLeft
        let whole = work.demand(quantile: 0.5)
        let hasTime = idle == 0 || idle + whole.work / whole.maximumVCPUs < whole.deadline
        let demand = hasTime ? whole.due(in: whole.deadline - idle) : whole
        let end = headroom.earliestEnd(demand) + idle
        let available = headroom.meanRate(until: demand.deadline, limit: demand.maximumVCPUs)
        let required = demand.work / demand.deadline
        let isFeasible = hasTime && headroom.fits(demand)
        let length = isFeasible ? headroom.predictedEnd(demand) + idle : end + configuration.deadlineGuard.inSeconds
        let reason = message(candidate, work, demand, end: end, available: available, headroom, isFeasible: isFeasible)
        return Admission(
            verdict: isFeasible ? .feasible : .infeasible,
            reason: reason,
            predictedEnd: end.isFinite && length.isFinite ? now + .seconds(saturating: length) : nil,
            deadline: deadline,
            required: VCPUCount(required),
            available: VCPUCount(available)
        )
    }

    /// The capacity that is left after subtracting the vCPUs guaranteed to services.
    ///
    /// Admitted deadlines take precedence, so services get no more than those deadlines leave free.
    static func remainingCapacity(
        _ capacity: Double,
        besideServicesAmong jobs: [JobView],
        keeping admitted: [FluidDemand],
        total: Double
    ) -> Double {
        let spare = capacity - admitted.reduce(0.05 * total) { $0 + $1.work / $1.deadline }
        return capacity - max(0, min(spare, jobs.reduce(0) { $0 + ($1.guarantee?.rawValue ?? 0) }))
    }

    private func message(
        _ job: JobView,
        _ work: RemainingWork,
        _ demand: FluidDemand,
        end: Double,
        available: Double,
        _ headroom: Headroom,
        isFeasible: Bool
    ) -> String {
        let average = VCPUCount(demand.work / demand.deadline)
        let smallestShown = VCPUCount(0.01)
        let amount = average < smallestShown ? "less than \(smallestShown)" : "\(average)"
        let needs = "the job needs \(amount) vCPUs on average"
        if isFeasible {
            let more =
                job.estimate.map { "the estimate's upper bound of \($0.cpuTime.high.text)" }
                ?? "\((configuration.workUncertainty * 100).text(decimals: 0)) % more work than declared"
            let most = work.demand(quantile: 1)
            let fits = headroom.fits(job.idleSecondsLeft > 0 ? most.due(in: demand.deadline) : most)
            let reserve = fits ? "even with" : "but not with"
            return "The deadline can be kept, \(reserve) \(more): \(needs), and \(VCPUCount(available)) are free."
        }
        guard end.isFinite else {
            return "The deadline cannot be kept: \(needs), and the deadlines and pinned vCPUs of other jobs leave none "
                + "for a year."
        }
        let length = Duration.seconds(saturating: end + configuration.deadlineGuard.inSeconds)
        let earliest = "It can be done in \(length.text) at the earliest."
        if job.idleSecondsLeft > 0 {
            let idle = Duration.seconds(saturating: job.idleSecondsLeft)
            return "The deadline cannot be kept: besides its CPU time, the job is expected to wait for \(idle.text), "
                + "for example for I/O. \(earliest)"
        }
        if demand.work > demand.maximumVCPUs * demand.deadline {
            return "The deadline cannot be kept, not even on an empty node: \(needs) and can use at most"
                + " \(VCPUCount(demand.maximumVCPUs)). \(earliest)"
        }
        return
            "The deadline cannot be kept: \(needs), and the deadlines and pinned vCPUs of other jobs leave \(VCPUCount(available)). \(earliest)"
    }
}

/// The CPU capacity that a node has left after providing for its existing deadlines.
private struct Headroom {
    let admittedDemands: [FluidDemand]
    let capacity: Double
    /// The vCPUs that no job needs at the moment.
    let freeVCPUs: Double

    init(_ jobs: [JobView], capacity total: Double, now: Timestamp, controller: QoSController) {
        var capacity = total
        var demands: [(demand: FluidDemand, weight: Double)] = []
        for job in jobs {
            if let pinned = job.pinnedAllocation {
                capacity -= pinned.rawValue
            } else if let work = RemainingWork(
                job,
                parallelism: controller.jobStates[job.id]?.width ?? job.initialParallelism(capacity: total),
                now: now,
                configuration: controller.configuration
            ), work.secondsLeft > 0 {
                demands.append((work.demand(quantile: 0.5), job.weight))
            }
            if job.objective == nil, job.isRunning { capacity -= controller.configuration.minimumAllocation }
        }
        capacity = max(capacity, 0.05 * total)
        demands.sort { $0.demand.deadline < $1.demand.deadline }
        // Deadlines that are already infeasible do not count against a new job.
        let kept = DeadlineSelection.selectFeasible(
            demands.map(\.demand),
            weights: demands.map(\.weight),
            capacity: capacity
        )
        admittedDemands = zip(demands, kept).filter(\.1).map(\.0.demand)
        self.capacity = QoSController.remainingCapacity(
            capacity,
            besideServicesAmong: jobs,
            keeping: admittedDemands,
            total: total
        )
        freeVCPUs = max(
            0,
            self.capacity - FluidSchedule.latestSchedule(admittedDemands, capacity: self.capacity).rates.reduce(0, +)
        )
    }

    private func inserting(_ demand: FluidDemand) -> (all: [FluidDemand], position: Int) {
        let position = admittedDemands.firstIndex { $0.deadline > demand.deadline } ?? admittedDemands.count
        var all = admittedDemands
        all.insert(demand, at: position)
        return (all, position)
    }

    func fits(_ demand: FluidDemand) -> Bool {
        FluidSchedule.latestSchedule(inserting(demand).all, capacity: capacity).isFeasible
    }

    /// Seconds until the earliest deadline that the job could be given; `infinity` beyond a year.
    func earliestEnd(_ demand: FluidDemand) -> Double {
        var high = max(1, demand.work / demand.maximumVCPUs)
        while !fits(demand.due(in: high)) {
            high *= 2
            if high > 366 * 86400 { return .infinity }
        }
        var low = demand.work / demand.maximumVCPUs
        if fits(demand.due(in: low)) { return low }
        for _ in 0..<40 {
            let middle = (low + high) / 2
            if fits(demand.due(in: middle)) { high = middle } else { low = middle }
        }
        return high
    }

    /// The mean vCPUs that a job could have until `deadline` without making another job late.
    func meanRate(until deadline: Double, limit: Double) -> Double {
        var low = 0.0
        var high = limit
        for _ in 0..<30 {
            let middle = (low + high) / 2
            let demand = FluidDemand(work: middle * deadline, deadline: deadline, maximumVCPUs: limit)
            if fits(demand) { low = middle } else { high = middle }
        }
        return low
    }

    func predictedEnd(_ demand: FluidDemand) -> Double {
        let (all, position) = inserting(demand)
        return FluidSchedule.predictedEnds(all, last: all.map { _ in false }, capacity: capacity)[position]
    }
}

extension JobView {
    /// For how long the job is still expected to want no CPU, which shortens the time for its CPU work.
    package var idleSecondsLeft: Double { estimate?.idleSeconds(after: runTime ?? .zero) ?? 0 }
}

extension FluidDemand {
    fileprivate func due(in seconds: Double) -> FluidDemand {
        FluidDemand(work: work, deadline: seconds, maximumVCPUs: maximumVCPUs)
    }
}
