package import JobModel

/// What the policy decided for one job, and what it expects of it.
package struct JobAllocation: Sendable, Codable, Equatable {
    package var job: JobID
    /// The vCPUs guaranteed under contention.
    ///
    /// This is not a limit: the job may also use idle CPU.
    package var allocation: VCPUCount
    /// The job's status relative to its deadline; nil for best effort.
    package var condition: JobCondition?
    /// CPU time that a job on a straight line to its deadline would have consumed by now; nil for best effort.
    package var desired: Duration?
    /// When the job is expected to reach its objective; nil where its work is unknown.
    package var predictedEnd: Timestamp?
    /// `deadline - predictedEnd`: negative when late.
    package var slack: Duration?
    /// Allocation that reaches the deadline when nothing else changes; nil for best effort and for a deadline that has
    /// passed.
    package var required: VCPUCount?
    /// The speed model fitted to an iterative job's measurements; nil for other jobs.
    package var speed: SpeedModel?
    /// New entries for the job's history, in order; usually empty.
    package var decisions: [Decision]
}

/// A job's status relative to its deadline.
package enum JobCondition: String, Sendable, Codable, CaseIterable {
    case ontime
    /// More than its `maxOverprogress` ahead.
    case overprogress
    /// Behind, and expected to catch up.
    case underprogress
    /// No allocation that the node has left is expected to reach the deadline.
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
        /// Not on the present nodes, but on a node that can be powered on in time.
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
    /// Mean vCPUs from now to the deadline that the declared work needs; zero for best effort.
    package var required: VCPUCount
    /// The mean vCPUs that admitted jobs leave until this deadline; for best effort, what they leave now.
    package var available: VCPUCount
}
