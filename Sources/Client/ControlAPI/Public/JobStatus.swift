import ClusterModel
import ControlMessages
public import FoundationEssentials
import Transport

/// A job at one moment.
public struct JobStatus: Sendable, Hashable, Identifiable {
    /// Where a job is in its life.
    public enum State: String, Sendable {
        case queued, starting, restoring, running, checkpointing, migrating, suspended, stopping
        case completed, failed, cancelled
        /// The agent is cut off from the others and cannot tell, or is newer than this library.
        case unknown

        /// Whether the job completed, failed or was cancelled.
        public var hasEnded: Bool { self == .completed || self == .failed || self == .cancelled }
    }

    /// A job's progress relative to its deadline.
    public enum Condition: String, Sendable {
        case onTime = "ontime"
        case ahead = "overprogress"
        case behind = "underprogress"
        /// It is predicted to end too late.
        case atRisk = "atrisk"
        case missed
        case met
    }

    /// Names this job and no other; a name can be used again.
    public let id: String
    /// As in its document.
    public let name: String
    /// Who submitted it.
    public let user: String
    /// Where it is in its life.
    public let state: State
    /// Why it is in this state, in one sentence.
    public let message: String
    /// What is missing in its stored output; for an array, schedule or workflow, the latest warning of its jobs.
    public let outputWarning: String?
    /// Files in doubt after a recovery, ``outputWarning``, and checkpoints that keep failing.
    public let warnings: [String]
    /// What holds up its start, or what was asked of it; nil when nothing does.
    public let waitsFor: String?
    /// Why the job is queued, for programs; agents up to 0.4.0 give none.
    public let waitReason: GodwitReason?
    /// Where it runs or ran; nil when it has no node.
    public let node: String?
    /// How many members a job with `nodes` has; nil for other jobs.
    public let memberCount: Int?
    /// The nodes on which the members run or ran.
    public let memberNodes: [String]
    /// Its progress relative to its deadline; nil without a deadline or a prediction.
    public let condition: Condition?
    /// When the cluster took it.
    public let submitted: Date
    /// Nil until it has started.
    public let started: Date?
    /// Nil until it has ended.
    public let ended: Date?
    /// When the job must be done; nil if it has no deadline.
    public let deadline: Date?
    /// When the job is expected to end; nil if unknown.
    public let predictedEnd: Date?
    /// From 0 to 1; nil when it is not known.
    public let progress: Double?
    /// The CPU time that it has used so far.
    public let cpuTime: Duration
    /// The vCPUs that it is given.
    public let allocatedCPUs: Double
    /// The vCPUs that it used over the last samples.
    public let usedCPUs: Double
    /// The memory that it uses.
    public let memoryBytes: Int

    init(_ wire: WireJobSummary) {
        id = wire.id
        name = wire.name
        user = wire.user
        message = wire.message
        waitReason = Reason(wire.waitReason).map(GodwitReason.init)
        waitsFor = wire.waitsFor.unlessEmpty
        node = wire.node.unlessEmpty
        memberCount = wire.memberCount > 0 ? Int(wire.memberCount) : nil
        memberNodes = wire.memberNodes
        outputWarning = wire.outputWarning.unlessEmpty
        warnings = wire.warnings.isEmpty ? [wire.outputWarning].filter { !$0.isEmpty } : wire.warnings
        state = State(rawValue: wire.state) ?? .unknown
        condition = Condition(rawValue: wire.condition)
        submitted = Date(timeIntervalSince1970: wire.submittedUnixSeconds)
        started = Date(unlessZero: wire.startedUnixSeconds)
        ended = Date(unlessZero: wire.endedUnixSeconds)
        deadline = Date(unlessZero: wire.deadlineUnixSeconds)
        predictedEnd = Date(unlessZero: wire.predictedEndUnixSeconds)
        progress = wire.progress >= 0 ? wire.progress : nil
        // `Duration` traps on NaN and on very large values.
        cpuTime = .seconds(wire.consumedCpuSeconds > 0 ? min(wire.consumedCpuSeconds, 1e15) : 0)
        allocatedCPUs = wire.allocationVcpus
        usedCPUs = wire.usageVcpus
        memoryBytes = Int(clamping: wire.memoryBytes)
    }
}
