/// The tuning parameters of the two CPU allocation policies: the published baseline (`PaperPolicy`) and `deadline`.
package struct QoSConfiguration: Sendable, Codable, Equatable {
    // MARK: The published policy

    /// Time between two evaluations of a `cputime` job; the published prototype used 120 s.
    package var paperInterval: Duration = .seconds(120)
    /// The vCPUs added or removed in one step.
    package var paperStep = 0.4
    /// A job is behind (underprogress) if its ratio of consumed to desired CPU time is below this value.
    package var paperUnder = 0.9
    /// The smallest allocation in vCPUs.
    package var paperMinimum = 0.1
    /// The largest allocation in vCPUs; the published nodes had two.
    package var paperMaximum = 2.0
    /// A job's allocation in vCPUs before its first evaluation.
    package var paperStart = 1.0
    /// How far before its deadline an iterative job's target window ends, as a fraction of its total time.
    package var paperWindowEnd = 0.05

    // MARK: The deadline policy

    /// The relative error of declared work: at 0.5, a job that declares 100 CPU seconds may need 50 to 150.
    package var workUncertainty = 0.5
    /// The remaining work assumed for a job that has overrun the error range, as a fraction of its declared work.
    package var overrunReserve = 0.1
    /// The safety margin before a deadline, which covers one sample, one decision and one scheduling delay.
    package var deadlineGuard: Duration = .seconds(2)
    /// The vCPUs that every running job gets, so that it can respond, flush and exit.
    package var minimumAllocation = 0.01
    /// The hysteresis in vCPUs: smaller changes of allocation are not applied.
    package var hysteresis = 0.05
    /// The smallest change in vCPUs that is reported in a job's history.
    package var minimumReportedChange = 0.1
    /// The smallest reported change, as a fraction of the last reported allocation.
    package var minimumReportedFraction = 0.2
    /// The least time between such reports, unless the set of jobs has changed.
    package var reportInterval: Duration = .seconds(15)
    /// How often end times are predicted while the set of jobs is unchanged; allocations are computed at every call.
    package var predictionInterval: Duration = .seconds(5)
    /// How long a deadline must appear at risk before that is reported.
    ///
    /// Reporting it as safe again takes twice as long.
    package var riskDelay: Duration = .seconds(5)
    /// How often an overloaded node chooses again which deadlines to give up.
    package var selectionInterval: Duration = .seconds(5)
    /// Deadlines are given up only if the jobs do not fit even at this quantile of their estimated remaining work.
    package var dropQuantile = 0.0
    /// The quantile of estimated remaining work that is used to choose which deadlines to keep under overload.
    package var keepQuantile = 0.1
    /// A job shares spare CPU with best-effort jobs while it is ahead by this factor.
    ///
    /// A job is ahead if its time left is more than `aheadFactor * (1 + maxOverprogress)` times its worst-case run
    /// time. An infinite factor means that deadlines always come first. In simulations, a factor of 3 misses 0.1 % more
    /// deadlines than an infinite factor, and a factor of 1 misses 0.4 % more.
    package var aheadFactor = 3.0

    // The keys of the saved state. A property that is missing here is not saved.
    private enum CodingKeys: String, CodingKey {
        case paperInterval, paperStep, paperUnder, paperMinimum, paperMaximum, paperStart, paperWindowEnd
        case workUncertainty, overrunReserve, deadlineGuard, minimumAllocation, predictionInterval, riskDelay
        case selectionInterval, keepQuantile, aheadFactor
        case hysteresis = "holdBand"
        case minimumReportedChange = "toldChange"
        case minimumReportedFraction = "toldFraction"
        case reportInterval = "toldInterval"
        case dropQuantile = "surrenderQuantile"
    }

    package init() {}
}
