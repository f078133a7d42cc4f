package import JobModel

extension QoSController {
    /// A job's expected remaining work and deadline as admission counts them; nil without a future deadline.
    ///
    /// Placement uses this, because a full `admit` per node would be too slow. `capacity` is the vCPUs of the largest
    /// node, and the caller lowers the demand's limit for smaller ones.
    package func demand(of job: JobView, capacity: VCPUCount, now: Timestamp) -> FluidDemand? {
        let width = job.initialParallelism(capacity: max(0.01, capacity.rawValue))
        guard let work = RemainingWork(job, parallelism: width, now: now, configuration: configuration),
            work.secondsLeft > 0
        else {
            return nil
        }
        return work.demand(quantile: 0.5)
    }
}
