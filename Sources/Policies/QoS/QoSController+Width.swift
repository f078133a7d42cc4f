package import JobModel

extension QoSController {
    /// A job's measured sustained parallelism, or nil unless that is clearly below its limit on this node.
    ///
    /// A job that reaches its limit might use more CPU on a larger node, so its parallelism is unknown.
    package func measuredParallelism(of job: JobID) -> VCPUCount? {
        guard let state = jobStates[job], let limit = state.limit, state.width < 0.85 * limit else { return nil }
        return VCPUCount(state.width)
    }
}

extension JobView {
    /// The initial estimate of the job's sustained parallelism on a node with `capacity` vCPUs.
    func initialParallelism(capacity: Double) -> Double {
        let limit = maximumVCPUs(capacity: capacity)
        return min(limit, max(0.05, (width ?? estimate?.parallelism)?.rawValue ?? limit))
    }
}

extension QoSController.JobState {
    /// Updates the measured speed of a job with a deadline from the latest CPU sample.
    mutating func measureSpeed(of job: JobView, limit: Double, elapsed: Double) {
        guard let frame = job.relativeDeadline, job.isRunning, let usage = job.recentUsage?.rawValue,
            let allocation = job.allocation?.rawValue
        else { return }
        if case .iterations = job.objective, job.iterationStarted == nil { return }
        var measured = speed ?? MeasuredSpeed()
        let usesAllocation = measured.exhausts(allocation, usage: usage) && allocation < 0.95 * limit
        // Also require some CPU use, because pressure is an average that stays high for a while after I/O waiting
        // begins.
        let isStarved = job.cpuPressure ?? 0 > 0.3 && usage > 0.02 * allocation
        // A learned `width` (sustained parallelism) includes 10 % of headroom, which is removed here.
        let peak = width < limit ? width / 1.1 : limit
        measured.add(
            usage: usage,
            shortOf: usesAllocation || isStarved ? peak : nil,
            elapsed: elapsed,
            frame: frame
        )
        measured.recordProgress(job.progress?.latest)
        speed = measured
    }
}
