package import ClusterModel

/// The result of applying a command.
package enum Outcome: Sendable, Equatable {
    case accepted(Acceptance)
    /// The command was refused, and the state is unchanged.
    case refused(Refusal)

    /// The acceptance, or nil.
    package var acceptance: Acceptance? { if case .accepted(let acceptance) = self { acceptance } else { nil } }
    /// The refusal, or nil.
    package var refusal: Refusal? { if case .refused(let refusal) = self { refusal } else { nil } }
}

/// The effects of an accepted command.
///
/// The entries in ``decisions`` must be persisted together with the command.
package struct Acceptance: Sendable, Equatable {
    /// The new entries for jobs' histories, oldest first.
    package var decisions: [NumberedDecision] = []
    /// Jobs whose records changed, sorted.
    package var changed: [JobID] = []
    /// Jobs that were purged; their history and folders can be deleted.
    package var pruned: [JobID] = []
    /// The jobs that were removed from the state, which each agent must add to its archive.
    package var archived: [ArchivedRecord] = []
    /// The new usage records, for the agents to store.
    package var usage: [UsageRecord] = []
    /// The provenance of ended jobs that used datasets, for the agents to store.
    package var provenance: [ProvenanceRecord] = []
    /// The ends of jobs and of workspaces' sessions.
    ///
    /// The state takes them out, and writes those of courses to the audit log.
    package var activities: [JobActivity] = []
    /// The job that a submission created, or the existing job if the submission was a repetition.
    package var submitted: JobID?
    /// Nodes whose records changed, sorted.
    package var changedNodes: [NodeID] = []
    /// Whether the cluster's name, keyring, trusted authorities or revocations changed.
    package var changedTrust = false

    package init() {}

    /// Adds the effects of a later step of the same command.
    ///
    /// The lists are not sorted again. Later steps visit ``changed`` in order, so sorting would change the result of
    /// replaying an old log.
    package mutating func append(_ other: Acceptance) {
        decisions += other.decisions
        changed += other.changed
        pruned += other.pruned
        archived += other.archived
        usage += other.usage
        provenance += other.provenance
        activities += other.activities
        changedNodes += other.changedNodes
        changedTrust = changedTrust || other.changedTrust
    }
}

/// Something that has happened to a job without a request of its user.
package struct JobActivity: Sendable, Equatable {
    package var action: Activity.Action
    package var job: JobID
    package var node: NodeID?
    /// When a session began; nil for the end of a job.
    package var since: Timestamp?
    package var time: Timestamp

    package init(_ action: Activity.Action, of job: JobID, on node: NodeID?, since: Timestamp? = nil, time: Timestamp) {
        self.action = action
        self.job = job
        self.node = node
        self.since = since
        self.time = time
    }
}

/// A record on its way from the state to an agent's archive.
package struct ArchivedRecord: Sendable, Equatable {
    /// The sequence number, counted from 1 without gaps, so that an agent can tell which records it lacks.
    package var number: UInt64
    /// The `JobRecord`; it is type-erased because its module depends on this module.
    package var record: any Sendable

    package init(number: UInt64, record: any Sendable) {
        self.number = number
        self.record = record
    }

    package static func == (left: Self, right: Self) -> Bool { left.number == right.number }
}

/// The reason why a command was not accepted.
package struct Refusal: Error, Sendable, Equatable, CustomStringConvertible {
    /// The machine-readable category of a refusal.
    package enum Code: String, Sendable, Equatable {
        case notFound, conflict, invalid, exhausted
        /// The command refers to an outdated incarnation or generation; nothing needs to be done.
        case stale
    }

    package var code: Code
    /// A one-line message that says what was refused, why, and what to do instead.
    package var message: String
    /// The specific cause, where programs need more than the code.
    @BoxedOptional package var reason: Reason?
    package var description: String { message }

    package init(_ code: Code, _ message: String, reason: Reason? = nil) {
        self.code = code
        self.message = message
        self.reason = reason
    }
}
