import ClusterModel
import ControlMessages
public import FoundationEssentials
import Transport

/// A job at one moment.
public struct JobStatus: Sendable, Hashable, Identifiable {
    /// The lifecycle state of a job.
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

    /// The job's unique ID.
    ///
    /// Unlike a name, it is never reused.
    public let id: String
    /// The name given in the job file.
    public let name: String
    /// The user who submitted the job.
    public let user: String
    /// The job's lifecycle state.
    public let state: State
    /// Why it is in this state, in one sentence.
    public let message: String
    /// A warning that the stored output is incomplete.
    ///
    /// An array, schedule or workflow has the latest warning of its jobs.
    public let outputWarning: String?
    /// Warnings about files that may be inconsistent after a recovery, incomplete output and failing checkpoints.
    public let warnings: [String]
    /// The reason why the job's start or a requested operation is delayed, or nil if there is no delay.
    public let waitsFor: String?
    /// Why the job is queued, for programs.
    public let waitReason: GodwitReason?
    /// The node on which the job runs or ran, if any.
    public let node: String?
    /// How many members a job with `nodes` has; nil for other jobs.
    public let memberCount: Int?
    /// The nodes on which the members run or ran.
    public let memberNodes: [String]
    /// Its progress relative to its deadline; nil without a deadline or a prediction.
    public let condition: Condition?
    /// The time at which the cluster accepted the job.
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
        waitsFor = wire.waitsFor.nilIfEmpty
        node = wire.node.nilIfEmpty
        memberCount = wire.memberCount > 0 ? Int(wire.memberCount) : nil
        memberNodes = wire.memberNodes
        outputWarning = wire.outputWarning.nilIfEmpty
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
