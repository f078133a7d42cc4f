import ClusterState
import JobModel

/// How long one array task or workflow step takes while it has all of its vCPUs.
struct PlannedRunTime {
    /// The seconds allowed for placing a job, and for creating and removing its container.
    private static let overheadSeconds = 0.25

    /// The vCPUs that the job holds on each of its nodes.
    let vcpus: Double
    /// The run time that admission control assumes.
    let seconds: Double
    /// The run time that is assumed when deciding how many jobs need guaranteed vCPUs now (pacing).
    ///
    /// It is at least the measured run time, even if part of that time was spent waiting for CPU.
    let conservativeSeconds: Double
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
            // Add a margin towards the upper estimate. Deviations average out over many tasks, so the margin shrinks
            // with the square root of the number of tasks that were measured or remain, whichever is smaller.
            let samples = max(1, min(estimate.runs, record.tasks?.counts.left ?? 1))
            work += (estimate.cpuTime.high.inSeconds - work) / Double(samples).squareRoot()
            time = work / max(0.01, min(vcpus, estimate.parallelism?.rawValue ?? vcpus)) + estimate.idleSeconds()
            measured = estimate.runTime?.expected.inSeconds ?? 0
            // Assume that a single job or a GPU job is no faster than measured. An array needs no such caution, because
            // its first guaranteed tasks show whether more CPU makes them faster.
            if record.role.isRunnable || job.resources.gpus > 0 { time = max(time, measured) }
        }
        time = max(time, record.flow?.taskRunTime?.inSeconds ?? 0)
        self.vcpus = vcpus
        seconds = time + Self.overheadSeconds
        conservativeSeconds = max(time, measured) + Self.overheadSeconds
        cpuSeconds = max(0.001, work)
    }

    /// The time that a job still needs, which is never zero before it has ended.
    func secondsLeft(of job: JobRecord, at now: Timestamp) -> Double {
        // A job that mostly waits may use all of its CPU time at its start.
        let elapsed = job.role.isRunnable ? job.runTime(at: now) : .zero
        let idle = job.specification.estimate?.idleSeconds(after: elapsed) ?? 0
        return max(idle, seconds * max(0.05, 1 - job.creditedCPUTime(at: now).inSeconds / cpuSeconds))
    }

    /// Whether a job has used more than twice its planned CPU time, plus 5 s.
    ///
    /// Such a job loses its guarantee, so that a user cannot get a lasting guarantee by declaring too little work.
    func isExceeded(by job: JobRecord, at now: Timestamp) -> Bool {
        job.creditedCPUTime(at: now).inSeconds > 2 * cpuSeconds + 5
    }
}
