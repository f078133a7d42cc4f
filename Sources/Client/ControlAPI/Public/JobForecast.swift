import ControlMessages
public import FoundationEssentials

/// What the cluster expects of a job before it runs.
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
        /// A newer agent says something that this library does not know.
        case unknown
    }

    /// Whether the deadline can be kept.
    public let verdict: Verdict
    /// Why, in one sentence with its numbers.
    public let reason: String
    /// Where the job begins; nil when it has to wait.
    public let node: String?
    /// When the job must be done; nil if it has no deadline.
    public let deadline: Date?
    /// When the job is expected to end; nil if unknown.
    public let predictedEnd: Date?
    /// The vCPUs that it needs to meet its deadline.
    public let requiredCPUs: Double
    /// The vCPUs that are available to it.
    public let availableCPUs: Double
    /// What the conversion of the document has changed.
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
        self.node = node.unlessEmpty
        deadline = Date(unlessZero: wire.deadlineUnixSeconds)
        predictedEnd = Date(unlessZero: wire.predictedEndUnixSeconds)
        requiredCPUs = wire.requiredVcpus
        availableCPUs = wire.availableVcpus
    }
}

/// A job that the cluster has taken.
public struct SubmittedJob: Sendable, Hashable, Identifiable {
    /// Names this job and no other; a name can be used again.
    public let id: String
    /// As in its document.
    public let name: String
    /// What the cluster expects of it.
    public let forecast: JobForecast
    /// Why no node begins it yet, in one sentence; nil when one does.
    public let waitsFor: String?

    init(_ wire: WireJobSubmitReply, notes: [JobNote] = []) {
        id = wire.id
        name = wire.name
        waitsFor = wire.waitsFor.unlessEmpty
        forecast = JobForecast(wire.admission, node: wire.node, notes: notes)
    }
}
