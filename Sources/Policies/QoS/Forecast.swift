import JobModel

/// The work that a job is expected to have left, and the time that this takes on an idle node.
///
/// This forecast can be based on the progress that the job prints, and is used for predictions. Guarantees use
/// `RemainingWork` instead, so that a job cannot take CPU from another job's admitted deadline by printing false
/// progress.
struct Forecast {
    /// Why more CPU would not make a job faster.
    enum Bottleneck: Equatable {
        case stalled(seconds: Double)
        /// It mostly waits for something other than CPU.
        case waiting(usage: Double)
        /// It has fewer busy threads than vCPUs.
        case threads(usage: Double)
    }

    /// The remaining CPU seconds; positive.
    private(set) var work: Double
    /// The remaining run time with all the CPU that the job can use; positive.
    private(set) var seconds: Double
    /// Whether the amount of work was measured, rather than declared.
    private(set) var isMeasured: Bool
    private(set) var bottleneck: Bottleneck?

    /// The highest mean vCPUs that the job can use.
    var rate: Double { work / seconds }

    var isStalled: Bool {
        if case .stalled = bottleneck { true } else { false }
    }

    /// Below this many vCPUs, a job's CPU time says little about its progress.
    private static let negligibleUsage = 0.1

    init(_ job: JobView, planned: RemainingWork, speed: MeasuredSpeed, capacity: Double) {
        let frame = job.relativeDeadline ?? 0
        let limit = job.maximumVCPUs(capacity: capacity)
        let isConfident = speed.confidence(frame: frame) >= 1
        work = planned.work(quantile: 0.5)
        seconds = planned.shortestRunTime
        isMeasured = job.estimate != nil
        var stall = speed.stalledSeconds(frame: frame)
        if let model = planned.speed {
            if stall ?? 0 < 2 * model.seconds(on: 1) { stall = nil }
        } else {
            if let reported = job.progress?.remainder {
                work = max(0.001, reported.cpuTime.inSeconds)
                isMeasured = true
            }
            if let reported = speed.progress?.remainder?.runTime.inSeconds {
                // Subtract the time since the last report, but no more than the longest interval between two reports.
                seconds = max(0.25, reported - min(speed.secondsSinceReport, speed.longestStep))
                work *= seconds / max(seconds, reported)
            } else if let known = Self.knownRunTimeLeft(job, usage: speed.mean) {
                seconds = max(0.25, known)
                work = min(work, seconds * limit)
                stall = nil
            } else {
                let rate = speed.rate(assuming: job.initialParallelism(capacity: capacity), frame: frame)
                // Cap the time at ten times the job's whole deadline, so that a job that uses no CPU gets a finite end.
                seconds = max(work / limit, min(work / max(rate, 1e-9), 10 * frame))
            }
        }
        if let stall {
            bottleneck = .stalled(seconds: stall)
            // The longer a stall has lasted, the longer it is expected to go on.
            if isConfident { seconds += 2 * stall }
        } else {
            bottleneck = Self.lowUsageCause(of: job, speed: speed, capacity: capacity)
        }
    }

    /// Why a job leaves much of its vCPUs unused; nil if it does not, or it is too early to tell.
    static func lowUsageCause(of job: JobView, speed: MeasuredSpeed, capacity: Double) -> Bottleneck? {
        guard speed.confidence(frame: job.relativeDeadline ?? 0) >= 1, job.declaredRunTime == nil,
            speed.mean < 0.6 * job.maximumVCPUs(capacity: capacity)
        else { return nil }
        return speed.mean < 0.8 ? .waiting(usage: speed.mean) : .threads(usage: speed.mean)
    }

    /// The remaining run time, if it is known independently of CPU use.
    ///
    /// It comes from the declared run time, or from earlier runs of a job that uses almost no CPU.
    private static func knownRunTimeLeft(_ job: JobView, usage: Double) -> Double? {
        let spent = (job.runTime ?? .zero).inSeconds
        // A job that has overrun its declared time by some amount is expected to need that amount again.
        if let declared = job.declaredRunTime { return abs(declared.inSeconds - spent) }
        guard let estimate = job.estimate, estimate.source != .progress, let usual = estimate.runTime,
            usage < negligibleUsage,
            estimate.cpuTime.expected.inSeconds < negligibleUsage * usual.expected.inSeconds,
            spent < usual.high.inSeconds
        else { return nil }
        return abs(usual.expected.inSeconds - spent)
    }
}

extension ReportedProgress {
    /// The CPU time and run time that the job still needs after its latest report; nil while there are too few reports.
    fileprivate var remainder: RunSample? {
        // Reports are read once a second, so a span under 3 s would be dominated by rounding errors.
        guard latest.runTime - first.runTime >= .seconds(3) else { return nil }
        var estimator = WorkEstimator()
        estimator.setProgress(self)
        guard let total = estimator.estimate, let runTime = total.runTime else { return nil }
        return RunSample(cpuTime: total.cpuTime.expected - latest.cpuTime, runTime: runTime.expected - latest.runTime)
    }
}
