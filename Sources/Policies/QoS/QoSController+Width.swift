package import JobModel

extension QoSController {
    /// A job's measured sustained parallelism, or nil unless that is clearly below its limit on this node.
    ///
    /// A job that reaches its limit might use more CPU on a larger node, so its parallelism is unknown.
    package func width(of job: JobID) -> VCPUCount? {
        guard let state = jobStates[job], let limit = state.limit, state.width < 0.85 * limit else { return nil }
        return VCPUCount(state.width)
    }
}

extension JobView {
    /// The initial estimate of the job's sustained parallelism on a node with `capacity` vCPUs.
    func initialParallelism(capacity: Double) -> Double {
        let limit = limit(capacity: capacity)
        return min(limit, width?.rawValue ?? limit)
    }
}
