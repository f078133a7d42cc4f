import JobModel

/// The estimated distribution of a job's remaining CPU work.
///
/// A batch job that declares `D` CPU seconds with uncertainty `u`, and has consumed `x`, is assumed to need between
/// `max(x, (1 - u) D)` and `(1 + u) D` in total. Quantiles interpolate between those bounds. A job that exceeds the
/// upper bound is always assumed to need a little more. For an iterative job the uncertainty is that of its speed
/// model, which shrinks with each iteration. Estimated work has the estimate's range, with its expected value as the
/// median.
struct RemainingWork {
    /// CPU seconds at quantile 0.
    let minimumWork: Double
    /// CPU seconds at quantile 1.
    let maximumWork: Double
    /// CPU seconds at quantile 0.5, if that is not the middle of the range.
    private var medianWork: Double?
    /// vCPUs that the job can use at once.
    let parallelism: Double
    /// The measured mean vCPUs of a batch job, averaged over both computing and waiting.
    var sustainedRate: Double?
    /// Seconds until the deadline, less the safety margin.
    let secondsUntilDue: Double
    /// Seconds from now to the deadline itself.
    let secondsLeft: Double
    let speed: SpeedModel?
    /// CPU seconds consumed beyond the declared work.
    let overrun: Double
    private let iterations: Iterations?

    private struct Iterations {
        /// The remaining iterations, including the unfinished fraction of the current one.
        var count: Double
        /// The remaining container starts, including the unfinished fraction of one in progress.
        var starts: Double
        var overhead: Double
        /// The relative uncertainty of the serial part.
        var serialUncertainty: Double
    }

    /// Estimates the remaining work, or fails for a job without an objective.
    ///
    /// `parallelism` is the job's estimated parallelism, and `startingSince` is when its last iteration ended.
    init?(
        _ view: JobView,
        parallelism: Double,
        now: Timestamp,
        startingSince: Timestamp? = nil,
        configuration: QoSConfiguration
    ) {
        guard let deadline = view.deadline else { return nil }
        self.parallelism = parallelism
        secondsLeft = (deadline - now).inSeconds
        secondsUntilDue = max(secondsLeft - configuration.deadlineGuard.inSeconds, secondsLeft / 2)
        switch view.objective {
        case .cpuTime(let amount, _):
            let expected = amount.inSeconds
            let used = view.consumed.inSeconds
            // Use the estimate's range only if the objective came from it. For a gang (multi-node job), the objective
            // is instead the CPU time of all the vCPUs that it holds.
            let range = view.estimate.flatMap { $0.cpuTime.expected == amount ? $0.cpuTime : nil }
            let low = max(used, range?.low.inSeconds ?? (1 - configuration.workUncertainty) * expected)
            let high = max(
                range?.high.inSeconds ?? (1 + configuration.workUncertainty) * expected,
                used + configuration.overrunReserve * expected
            )
            minimumWork = low - used
            maximumWork = high - used
            if range != nil { medianWork = max(expected - used, (high - used) / 4) }
            overrun = view.estimate == nil && view.declaredRunTime == nil ? max(0, used - expected) : 0
            speed = nil
            iterations = nil
        case .iterations(let count, let expected, let startOverhead, _):
            let model = SpeedModel(
                declared: expected,
                uncertainty: configuration.workUncertainty,
                measured: view.iterations
            )
            let laterIterations = Double(max(0, count - view.completedIterations - 1))
            // The present iteration, or the one that is about to start.
            let used = view.iterationConsumed.inSeconds
            var low = model.cpu * (1 - model.uncertainty)
            var high = model.cpu * (1 + model.uncertainty)
            let currentIteration = (
                low: max(0, low - used), high: max(high - used, configuration.overrunReserve * model.cpu)
            )
            if model.observations == 0 {
                // Iterations are alike, so each needs at least what this one has already used.
                low = max(low, used)
                high = max(high, used * (1 + configuration.overrunReserve))
            }
            let isFinished = view.completedIterations >= count
            minimumWork = isFinished ? 0 : laterIterations * low + currentIteration.low
            maximumWork = isFinished ? 0 : laterIterations * high + currentIteration.high
            overrun = 0
            speed = model
            let starting = startingSince.map { (now - $0).inSeconds } ?? 0
            let unstarted = startOverhead > .zero ? max(0, 1 - starting / startOverhead.inSeconds) : 0
            let expectedWork = (minimumWork + maximumWork) / 2
            iterations = Iterations(
                count: model.cpu > 0 ? expectedWork / model.cpu : laterIterations,
                starts: isFinished ? 0 : laterIterations + (view.iterationStarted == nil ? unstarted : 0),
                overhead: startOverhead.inSeconds,
                serialUncertainty: model.uncertainty
            )
        case .deadline, nil:
            return nil
        }
    }

    /// The CPU seconds at a quantile in 0...1; always positive, since the job has not ended.
    func work(quantile: Double) -> Double {
        guard let medianWork else { return max(0.25, minimumWork + quantile * (maximumWork - minimumWork)) }
        let span = quantile < 0.5 ? medianWork - minimumWork : maximumWork - medianWork
        return max(0.25, medianWork + (2 * quantile - 1) * span)
    }

    func demand(quantile: Double) -> FluidDemand {
        var demand = FluidDemand(
            work: work(quantile: quantile),
            deadline: secondsUntilDue,
            maximumVCPUs: maximumRate(quantile: quantile)
        )
        // A job that often waits, such as for I/O, cannot catch up later. Lower its limit so that it gets CPU earlier,
        // but never so far that the lower limit alone makes its deadline infeasible.
        if let sustainedRate, secondsUntilDue > 0 {
            demand.maximumVCPUs = min(demand.maximumVCPUs, max(sustainedRate, demand.work / secondsUntilDue))
        }
        return demand
    }

    /// The seconds that the expected work takes on `parallelism` vCPUs, including any waiting within measured
    /// iterations.
    var shortestRunTime: Double {
        let computing = work(quantile: 0.5) / maximumRate(quantile: 0.5)
        guard let iterations, let speed, speed.observations > 0 else { return computing }
        return max(computing, iterations.count * speed.seconds(on: parallelism))
    }

    /// The highest mean vCPUs that the job can use, which for an iterative job is below `parallelism`.
    ///
    /// Container starts and serial work cause the difference. The declared start overhead is an upper bound, so
    /// quantile 0 assumes half of it. The serial part has the uncertainty of the whole model.
    func maximumRate(quantile: Double) -> Double {
        guard let iterations, let speed, iterations.count > 0 else { return parallelism }
        let work = work(quantile: quantile)
        let fixed = min(work, iterations.count * speed.fixed * (1 + (2 * quantile - 1) * iterations.serialUncertainty))
        let starts = iterations.starts * iterations.overhead * (0.5 + 0.5 * quantile)
        return max(0.01, min(parallelism, work / (fixed + (work - fixed) / parallelism + starts)))
    }

    /// The allocation that a job needs to reach a mean rate of CPU use.
    ///
    /// For a batch job, the allocation equals the rate. An iterative job uses little CPU while each container starts,
    /// so it needs more than the mean rate while it computes.
    func allocation(forRate rate: Double) -> Double {
        guard let iterations, let speed, rate > 0 else { return rate }
        guard iterations.count > 0, rate < maximumRate(quantile: 0.5) else { return parallelism }
        let available = iterations.count * speed.cpu / rate - iterations.starts * iterations.overhead
        let divisible = available - iterations.count * speed.fixed
        guard available > 0, divisible > 0 else { return parallelism }
        let needed = max(iterations.count * speed.divisible / divisible, iterations.count * speed.cpu / available)
        return min(parallelism, needed)
    }

    /// The mean allocation that finishes the expected work just in time; nil once the deadline has passed.
    var requiredVCPUs: Double? {
        secondsLeft > 0
            ? allocation(forRate: min(maximumRate(quantile: 0.5), work(quantile: 0.5) / secondsUntilDue)) : nil
    }
}
