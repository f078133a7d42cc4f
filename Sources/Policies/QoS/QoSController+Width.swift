package import JobModel

extension QoSController {
    /// vCPUs that a job can use over the long run, where its usage has shown that these are fewer than it may use here;
    /// else nil.
    ///
    /// It is nil, too, for one that this does not know. Whoever decides about the job next may have a larger node: what
    /// this one has bounds nothing there.
    package func width(of job: JobID) -> VCPUCount? {
        guard let memory = memories[job], let limit = memory.limit, memory.width < 0.85 * limit else { return nil }
        return VCPUCount(memory.width)
    }
}

extension JobView {
    /// vCPUs that the job can use over the long run on a node of this size, as long as its usage here has shown nothing
    /// else.
    func firstWidth(capacity: Double) -> Double {
        let limit = limit(capacity: capacity)
        return min(limit, width?.rawValue ?? limit)
    }
}
