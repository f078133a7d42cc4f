import ControlMessages
public import FoundationEssentials

/// The cluster's prediction for a job that has not started yet.
public struct JobForecast: Sendable, Hashable {
    /// Whether the deadline can be kept.
    public enum Verdict: Sendable {
        /// The deadline can be met.
        case feasible
        /// The deadline can be met once autoscaling has started a node.
        case feasibleAfterScaling
        /// The deadline cannot be met, or the job cannot start.
        case infeasible
        /// The job asks for no deadline.
        case bestEffort
        /// A newer agent sent a verdict that this library does not know.
        case unknown
    }

    /// Whether the deadline can be kept.
    public let verdict: Verdict
    /// A one-sentence explanation of the verdict.
    public let reason: String
    /// The node on which the job starts, or nil if it has to wait.
    public let node: String?
    /// When the job must be done; nil if it has no deadline.
    public let deadline: Date?
    /// When the job is expected to end; nil if unknown.
    public let predictedEnd: Date?
    /// The vCPUs that it needs to meet its deadline.
    public let requiredCPUs: Double
    /// The vCPUs that are available to it.
    public let availableCPUs: Double
    /// The changes made while converting the document.
    public let notes: [JobNote]

    init(_ wire: WireAdmission, node: String, notes: [JobNote] = []) {
        self.notes = notes
        verdict =
            switch wire.verdict {
            case .feasible: .feasible
            case .feasibleAfterScaling: .feasibleAfterScaling
            case .infeasible: .infeasible
            case .bestEffort: .bestEffort
            case .unspecified, .UNRECOGNIZED: .unknown
            }
        reason = wire.reason
        self.node = node.nilIfEmpty
        deadline = Date(unlessZero: wire.deadlineUnixSeconds)
        predictedEnd = Date(unlessZero: wire.predictedEndUnixSeconds)
        requiredCPUs = wire.requiredVcpus
        availableCPUs = wire.availableVcpus
    }
}

/// A job that the cluster has accepted.
public struct SubmittedJob: Sendable, Hashable, Identifiable {
    /// The job's unique ID.
    ///
    /// Unlike a name, it is never reused.
    public let id: String
    /// The name given in the job file.
    public let name: String
    /// The cluster's prediction for the job.
    public let forecast: JobForecast
    /// The reason why the job cannot start yet, or nil if it is starting.
    public let waitsFor: String?

    init(_ wire: WireJobSubmitReply, notes: [JobNote] = []) {
        id = wire.id
        name = wire.name
        waitsFor = wire.waitsFor.nilIfEmpty
        forecast = JobForecast(wire.admission, node: wire.node, notes: notes)
    }
}
