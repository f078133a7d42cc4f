import ControlMessages
public import FoundationEssentials
import Methods

/// A job's status and recent history.
public struct JobDetails: Sendable, Hashable {
    /// The job now.
    public let status: JobStatus
    /// The latest entries of its history, newest last.
    public let decisions: [JobDecision]
    /// How its last container ended, in words; nil while none has.
    public let exit: String?
    /// Its peak memory usage.
    public let peakMemoryBytes: Int
    /// The members of a multi-node job, by number; empty until it is placed.
    public let members: [JobStatus]

    init(_ wire: WireJobShowReply) {
        status = JobStatus(wire.job)
        decisions = wire.recentDecisions.map(JobDecision.init)
        members = wire.members.map(JobStatus.init)
        exit = wire.exit.nilIfEmpty
        peakMemoryBytes = Int(clamping: wire.memoryPeakBytes)
    }
}

/// One update of a watched job.
public struct JobUpdate: Sendable, Hashable {
    /// The job now.
    public let status: JobStatus
    /// The history entries since the previous update, newest last; the first update has the latest few.
    public let decisions: [JobDecision]
}

/// An entry in a job's history: an action of the cluster and its reason.
public struct JobDecision: Sendable, Hashable {
    /// When it was decided.
    public let time: Date
    /// One word, such as `restored`.
    public let kind: String
    /// A human-readable description of the action and its reason.
    public let sentence: String
    /// The cause, for programs.
    public let reason: GodwitReason
    /// The numbers on which the decision was based, by name.
    public let numbers: [String: Double]

    init(_ wire: WireDecision) {
        reason = GodwitReason(wire.cause)
        time = Date(timeIntervalSince1970: wire.timeUnixSeconds)
        kind = wire.kind
        sentence = wire.sentence
        numbers = wire.numbers
    }
}
