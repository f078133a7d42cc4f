import JobModel

/// The estimated distribution of a job's remaining CPU work.
///
/// A batch job that declares `D` CPU seconds with uncertainty `u`, and has consumed `x`, is assumed to need between
/// `max(x, (1 - u) D)` and `(1 + u) D` in total. Quantiles interpolate between those bounds. A job that exceeds the
/// upper bound is always assumed to need a little more. For an iterative job the uncertainty is that of its speed
/// model, which shrinks with each iteration.
struct RemainingWork {
    /// CPU seconds at quantile 0.
    let minimumWork: Double
    /// CPU seconds at quantile 1.
    let maximumWork: Double
    /// vCPUs that the job can use at once.
    let width: Double
    /// Seconds until the deadline, less the safety margin.
    let due: Double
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
    /// `width` is the job's estimated parallelism, and `startingSince` is when its last iteration ended.
    init?(
        _ view: JobView,
        width: Double,
        now: Timestamp,
        startingSince: Timestamp? = nil,
        configuration: QoSConfiguration
    ) {
        guard let deadline = view.deadline else { return nil }
        self.width = width
        secondsLeft = (deadline - now).inSeconds
        due = max(secondsLeft - configuration.deadlineGuard.inSeconds, secondsLeft / 2)
        switch view.objective {
        case .cpuTime(let amount, _):
            let declared = amount.inSeconds
            let used = view.consumed.inSeconds
            let low = max(used, (1 - configuration.workUncertainty) * declared)
            let high = max(
                (1 + configuration.workUncertainty) * declared,
                used + configuration.overrunReserve * declared
            )
            minimumWork = low - used
            maximumWork = high - used
            overrun = max(0, used - declared)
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
        case nil:
            return nil
        }
    }

    /// The CPU seconds at a quantile in 0...1; always positive, since the job has not ended.
    func work(quantile: Double) -> Double { max(0.25, minimumWork + quantile * (maximumWork - minimumWork)) }

    func demand(quantile: Double) -> FluidDemand {
        FluidDemand(work: work(quantile: quantile), deadline: due, limit: limit(quantile: quantile))
    }

    /// The highest mean rate, which start overheads and serial work keep below `width` for an iterative job.
    ///
    /// The declared start overhead is an upper bound, so quantile 0 assumes half of it. The serial part has the
    /// uncertainty of the whole model.
    func limit(quantile: Double) -> Double {
        guard let iterations, let speed, iterations.count > 0 else { return width }
        let work = work(quantile: quantile)
        let fixed = min(work, iterations.count * speed.fixed * (1 + (2 * quantile - 1) * iterations.serialUncertainty))
        let starts = iterations.starts * iterations.overhead * (0.5 + 0.5 * quantile)
        return max(0.01, min(width, work / (fixed + (work - fixed) / width + starts)))
    }

    /// The allocation that a job needs to reach a mean rate of CPU use.
    ///
    /// For a batch job, the allocation equals the rate. An iterative job uses little CPU while each container starts,
    /// so it needs more than the mean rate while it computes.
    func allocation(forRate rate: Double) -> Double {
        guard let iterations, let speed, rate > 0 else { return rate }
        guard iterations.count > 0, rate < limit(quantile: 0.5) else { return width }
        let available = iterations.count * speed.cpu / rate - iterations.starts * iterations.overhead
        let divisible = available - iterations.count * speed.fixed
        guard available > 0, divisible > 0 else { return width }
        let needed = max(iterations.count * speed.divisible / divisible, iterations.count * speed.cpu / available)
        return min(width, needed)
    }

    /// The mean allocation that finishes the expected work just in time; nil once the deadline has passed.
    var required: Double? {
        secondsLeft > 0 ? allocation(forRate: min(limit(quantile: 0.5), work(quantile: 0.5) / due)) : nil
    }
}
