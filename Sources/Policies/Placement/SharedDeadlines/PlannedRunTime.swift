import ClusterState
import JobModel

/// How long one task or step takes while it has all of its vCPUs.
struct PlannedRunTime {
    /// The seconds allowed for placing a job, and for creating and removing its container.
    private static let overhead = 0.25

    /// The vCPUs that the job holds on each of its nodes.
    let vcpus: Double
    /// The time that admission counts.
    let seconds: Double
    /// The time that pacing counts, which is at least the measured run time, even if that was spent waiting for CPU.
    let cautiousSeconds: Double
    private let cpuSeconds: Double

    /// Plans a job, or each task of an array; nil without an estimate.
    init?(of record: JobRecord) {
        let job = record.specification
        let vcpus = min(job.resources.cpus, record.cpuLimit ?? job.resources.cpus).rawValue
        var work: Double
        var time: Double
        switch job.plannedObjective {
        case .cpuTime(let amount, _):
            work = amount.inSeconds
            time = work / vcpus
        case .iterations(let count, let expected, let startOverhead, _):
            work = Double(count) * expected.inSeconds
            time = work / vcpus + Double(count) * startOverhead.inSeconds
        case .deadline, nil: return nil
        }
        var measured = 0.0
        if job.hasBareDeadline, !job.hasFixedCPUs, let estimate = job.estimate {
            // The deviations of many tasks cancel out, as far as enough of them were measured.
            let samples = max(1, min(estimate.runs, record.tasks?.counts.left ?? 1))
            work += (estimate.cpuTime.high.inSeconds - work) / Double(samples).squareRoot()
            time = work / max(0.01, min(vcpus, estimate.parallelism?.rawValue ?? vcpus))
            measured = estimate.runTime?.expected.inSeconds ?? 0
            // An array learns from its guaranteed tasks whether more CPU makes them faster; a single job cannot.
            if record.role.isRunnable || job.resources.gpus > 0 { time = max(time, measured) }
        }
        time = max(time, record.flow?.taskRunTime?.inSeconds ?? 0)
        self.vcpus = vcpus
        seconds = time + Self.overhead
        cautiousSeconds = max(time, measured) + Self.overhead
        cpuSeconds = max(0.001, work)
    }

    /// The time that a job still needs, which is never zero before it has ended.
    func secondsLeft(of job: JobRecord, at now: Timestamp) -> Double {
        seconds * max(0.05, 1 - job.progress(at: now).inSeconds / cpuSeconds)
    }

    /// Whether a job has used more than twice its planned work, so that a low figure cannot buy a lasting guarantee.
    func isExceeded(by job: JobRecord, at now: Timestamp) -> Bool {
        job.progress(at: now).inSeconds > 2 * cpuSeconds + 5
    }
}
