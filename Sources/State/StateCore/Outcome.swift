package import ClusterModel

/// The result of applying a command.
package enum Outcome: Sendable, Equatable {
    case accepted(Acceptance)
    /// The state is as before.
    case refused(Refusal)

    /// The acceptance, or nil.
    package var acceptance: Acceptance? { if case .accepted(let acceptance) = self { acceptance } else { nil } }
    /// The refusal, or nil.
    package var refusal: Refusal? { if case .refused(let refusal) = self { refusal } else { nil } }
}

/// What a command changed; the decisions are to be made durable together with the command.
package struct Acceptance: Sendable, Equatable {
    /// In the order in which they were made.
    package var decisions: [NumberedDecision] = []
    /// Jobs whose records changed, sorted.
    package var changed: [JobID] = []
    /// Jobs that were purged; their history and folders can be deleted.
    package var pruned: [JobID] = []
    /// Jobs that left the state and are to be kept by each agent.
    package var archived: [ArchivedRecord] = []
    /// What jobs have used, for the agents to keep.
    package var usage: [UsageRecord] = []
    /// The provenance of ended jobs that used data sets, for the agents to store.
    package var provenance: [ProvenanceRecord] = []
    /// The job that a submission made, or found when it was a repetition.
    package var submitted: JobID?
    /// Nodes whose records changed, sorted.
    package var changedNodes: [NodeID] = []
    /// Whether the cluster's name, keyring, trusted authorities or revocations changed.
    package var changedTrust = false

    package init() {}

    /// Adds the effects of a later step of the same command.
    ///
    /// The lists are not sorted again, because later rules visit ``changed`` in order, and old logs must replay alike.
    package mutating func append(_ other: Acceptance) {
        decisions += other.decisions
        changed += other.changed
        pruned += other.pruned
        archived += other.archived
        usage += other.usage
        provenance += other.provenance
        changedNodes += other.changedNodes
        changedTrust = changedTrust || other.changedTrust
    }
}

/// A record on its way from the state to an agent's archive.
package struct ArchivedRecord: Sendable, Equatable {
    /// Counts from 1 without gaps on every agent, so that each can find the records that it lacks.
    package var number: UInt64
    /// The job's record, whose type is declared in a higher module.
    package var record: any Sendable

    package init(number: UInt64, record: any Sendable) {
        self.number = number
        self.record = record
    }

    package static func == (left: Self, right: Self) -> Bool { left.number == right.number }
}

/// Why a command was not accepted: one line for people, with the remedy.
package struct Refusal: Error, Sendable, Equatable, CustomStringConvertible {
    /// What kind of refusal, for programs.
    package enum Code: String, Sendable, Equatable {
        case notFound, conflict, invalid, exhausted
        /// The command refers to an outdated incarnation or generation; nothing needs to be done.
        case stale
    }

    package var code: Code
    /// One line for people: what was refused, why, and what to do instead.
    package var message: String
    /// The specific cause, where programs need more than the code.
    @Rare package var reason: Reason?
    package var description: String { message }

    package init(_ code: Code, _ message: String, reason: Reason? = nil) {
        self.code = code
        self.message = message
        self.reason = reason
    }
}
