package import JobModel

/// The QoS policy's CPU allocation and predictions for one job.
package struct JobAllocation: Sendable, Codable, Equatable {
    package var job: JobID
    /// The vCPUs guaranteed under contention.
    ///
    /// This is not a limit: the job may also use idle CPU.
    package var allocation: VCPUCount
    /// The job's status relative to its deadline; nil for best effort.
    package var condition: JobCondition?
    /// The CPU time that the job would have used by now at a constant rate until its deadline; nil for best effort.
    package var desired: Duration?
    /// When the job is expected to reach its objective; nil where its work is unknown.
    package var predictedEnd: Timestamp?
    /// `deadline - predictedEnd`: negative when late.
    package var slack: Duration?
    /// The allocation needed to meet the deadline if nothing else changes; nil for best effort or a past deadline.
    package var required: VCPUCount?
    /// The speed model fitted to an iterative job's measurements; nil for other jobs.
    package var speed: SpeedModel?
    /// New entries for the job's history, in order; usually empty.
    package var decisions: [Decision]
}

/// A job's status relative to its deadline.
package enum JobCondition: String, Sendable, Codable, CaseIterable {
    case ontime
    /// The job is ahead of schedule by more than its `maxOverprogress`.
    case overprogress
    /// Behind, and expected to catch up.
    case underprogress
    /// The job is expected to miss its deadline even with all the CPU that the node can spare.
    case atRisk = "atrisk"
    case missed
    /// The job ended in time; set when its end is recorded.
    case met
}

/// The result of admission control: whether a deadline can be met beside those already admitted.
package struct Admission: Sendable, Codable, Equatable {
    /// The outcome of the check.
    package enum Verdict: String, Sendable, Codable, CaseIterable {
        case feasible
        /// The existing nodes cannot meet the deadline, but a node that can be started in time will.
        case feasibleAfterScaling
        case infeasible
        case bestEffort
    }

    package var verdict: Verdict
    /// A message that explains the verdict with numbers.
    package var reason: String
    /// When the job would end if it were started now; nil where its work is unknown.
    package var predictedEnd: Timestamp?
    package var deadline: Timestamp?
    /// The mean vCPUs that the declared work needs between now and the deadline; zero for best effort.
    package var required: VCPUCount
    /// The mean vCPUs that admitted jobs leave free until this deadline.
    ///
    /// For a best-effort job, it is the vCPUs that are free now.
    package var available: VCPUCount
}
