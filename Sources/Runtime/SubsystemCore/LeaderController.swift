package import ClusterModel
package import ClusterState
package import Logging
package import Raft
package import Replication

/// A controller that runs on the leader.
///
/// Its reconcile pass takes a ``LeaderView``, returns steps, and does no I/O.
///
/// A controller keeps its state for one term. A pass whose proposals fail leaves that state unchanged.
package protocol LeaderController: Sendable {
    /// The prefix of its log messages, such as `job.placement`.
    var name: String { get }

    /// The interval between periodic passes.
    ///
    /// It must be a multiple of ``LeaderLoop/tickPeriod``, which is the default.
    var period: Duration { get }

    /// The minimum interval between passes, zero by default.
    var cooldown: Duration { get }

    /// Whether a busy cluster may run fewer passes, because they can be long and delay placement; false by default.
    var isDeferrable: Bool { get }

    /// Whether a change to these jobs should trigger an immediate pass; false by default.
    func isTriggered(by jobs: [JobID], in state: ClusterState) -> Bool

    /// Runs one reconcile pass.
    ///
    /// The commands among the returned steps are proposed together and in order, after all other steps have run.
    mutating func steps(_ view: LeaderView) throws -> [LeaderStep]

    /// Writes the commands of the steps to the log, and returns the outcome of each.
    func propose(_ commands: [Command], to replica: Replica, in term: Term) async throws -> [Outcome]
}

extension LeaderController {
    /// By default, a pass runs at every tick of the leader loop.
    package var period: Duration { LeaderLoop.tickPeriod }

    /// No minimum interval.
    package var cooldown: Duration { .zero }

    /// By default, a pass runs whenever it is due.
    package var isDeferrable: Bool { false }

    /// By default, job changes trigger no pass.
    package func isTriggered(by jobs: [JobID], in state: ClusterState) -> Bool { false }

    /// Proposes the commands unchanged.
    package func propose(_ commands: [Command], to replica: Replica, in term: Term) async throws -> [Outcome] {
        try await replica.propose(commands, in: term)
    }
}

/// A snapshot of the leader's knowledge; it includes every write that earlier leaders acknowledged.
package struct LeaderView: Sendable {
    /// The node that leads.
    package var node: NodeID
    package var state: ClusterState
    package var group: ReplicaStatus
    /// When each node last asked for its lease.
    package var liveness: NodeLiveness
    /// Nodes that gossip suspects.
    package var suspects: Set<NodeID>
    /// The suspects, and the nodes that have not renewed their lease for a while.
    package var unresponsiveNodes: Set<NodeID>
    /// Members whose certificates are about to be revoked.
    package var membersBeingRevoked: Set<RaftMemberID>
    /// The current time on the monotonic clock of `liveness` and `group`.
    package var monotonicNow: ContinuousClock.Instant
    package var now: Timestamp
    /// Generates the given number of cryptographically secure random bytes.
    package var randomBytes: @Sendable (Int) throws -> [UInt8]
}

/// An action of a controller; it is executed in the term that decided it, or never.
package enum LeaderStep: Sendable {
    /// Proposes a command; `notice` is logged with `metadata` when it is accepted.
    case propose(Command, notice: Logger.Message? = nil, metadata: Logger.Metadata = [:])
    /// Declares a node lost, unless it has renewed its lease since the view was taken.
    case declareLost(NodeID)
    /// Adds, removes, promotes or demotes Raft members.
    case changeMembers(MembershipChange, reason: String)
    /// Makes another voter the leader.
    case handOver(to: RaftMemberID)
}
