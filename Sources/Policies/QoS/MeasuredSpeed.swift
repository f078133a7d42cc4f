import JobModel

/// How fast a job runs when it gets all the CPU that it wants.
///
/// Times in this type are *unhindered* seconds: a second in which the job got half of the CPU that it wanted counts as
/// half a second. A job that waits for CPU behind earlier deadlines is thus not mistaken for a job that waits for I/O.
/// `frame` is always the number of seconds from the job's submission to its deadline.
struct MeasuredSpeed: Sendable, Codable, Equatable {
    /// The observed run time, excluding the time lost to CPU contention.
    private(set) var seconds = 0.0
    /// The seconds at the beginning that are left out of `mean`, because the job only read its input.
    private var startup = 0.0
    /// The moving average of the vCPUs used.
    private(set) var mean = 0.0
    /// The most vCPUs that the job has used, at least 1; nil until the job has been busy without lacking CPU.
    private var peak: Double?
    /// The part of its allocation that the job has used in the last few seconds.
    private var utilization = 1.0
    /// The seconds since the job last used CPU.
    private var idle = 0.0
    /// The longest idle time after which the job continued.
    private var longestIdle = 0.0
    /// The job's progress reports, with their run times in unhindered seconds.
    private(set) var progress: ReportedProgress?
    /// The longest time between two reports.
    private(set) var longestStep = 0.0

    init() {}

    /// Records a sample, and returns whether the job uses all of its allocation.
    mutating func exhausts(_ allocation: Double, usage: Double) -> Bool {
        utilization += (min(2, usage / max(allocation, 1e-6)) - utilization) / 5
        // The kernel delivers tiny allocations unevenly, so for those the moving average counts as well as this sample.
        return usage >= 0.85 * allocation || allocation < 0.04 && utilization > 0.5
    }

    /// Adds `elapsed` seconds in which the job used `usage` vCPUs.
    ///
    /// If the job was short of CPU, `width` is the most vCPUs that it could have wanted; otherwise `width` is nil.
    mutating func add(usage: Double, shortOf width: Double?, elapsed: Double, frame: Double) {
        if peak != nil || width == nil && usage > 0.5 { peak = max(peak ?? 1, usage) }
        let wanted = max(usage, min(width ?? 0, peak ?? .infinity))
        let time = wanted > usage ? elapsed * usage / wanted : elapsed
        guard time > 0 else { return }
        // If usage jumps fivefold within the first quarter of `frame`, treat the time so far as startup.
        if startup == 0, seconds < frame / 4, wanted > max(0.3, 5 * mean) { startup = seconds }
        if wanted < max(0.0005, 0.02 * mean) {
            idle += time
        } else {
            longestIdle = max(longestIdle, idle)
            idle = 0
        }
        seconds += time
        let window = min(seconds - startup, max(10, frame / 4))
        mean += (wanted - mean) * time / max(time, window)
    }

    /// Records the job's latest progress report; nil if it has none, or its work was rolled back.
    mutating func recordProgress(_ report: ReportedProgress.Point?) {
        guard var point = report else {
            progress = nil
            return
        }
        guard point.fraction != progress?.fraction else { return }
        longestStep = max(longestStep, secondsSinceReport)
        point.runTime = .seconds(saturating: seconds)
        progress = progress?.adding(point) ?? ReportedProgress(point)
    }

    /// The seconds since the reported fraction changed.
    var secondsSinceReport: Double { progress.map { seconds - $0.latest.runTime.inSeconds } ?? 0 }

    /// The weight of `mean` in predictions, which reaches 1 after a sixth of `frame` or at most five minutes.
    ///
    /// The weight rises slowly at first, because many programs begin by reading their input.
    func confidence(frame: Double) -> Double {
        let observed = min(1, (seconds - startup) / min(300, max(5, frame / 6)))
        return observed * observed
    }

    /// The expected mean vCPUs: the initial assumption, blended with the measured mean as confidence grows.
    func rate(assuming assumed: Double, frame: Double) -> Double {
        assumed + (mean - assumed) * confidence(frame: frame)
    }

    /// For how long the job has made no progress; nil unless that is much longer than its earlier pauses.
    func stalledSeconds(frame: Double) -> Double? {
        let shortest = min(60, max(5, frame / 20))
        if let progress, progress.fraction < 1, longestStep > 0 {
            return secondsSinceReport > max(shortest, 3 * longestStep) ? secondsSinceReport : nil
        }
        return idle > max(shortest, 2 * longestIdle) ? idle : nil
    }
}
