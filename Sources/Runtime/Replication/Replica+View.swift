package import JobModel
package import ClusterState
package import Raft
import Storage

/// An update of a view: the part of the cluster state that the leader sends to a user-owned node, which has no log.
package struct ViewUpdate: Sendable, Codable {
    /// The log index that this update reflects.
    var index: UInt64
    var term: UInt64
    var leader: UInt64
    var voters: [UInt64]
    var changes: ViewChanges

    /// Creates an update, where `group` is the leader's own Raft status.
    package init(_ changes: ViewChanges, at index: LogIndex, of group: ReplicaStatus) {
        self.changes = changes
        self.index = index
        term = group.term.rawValue
        leader = group.member.rawValue
        voters = (group.membership.voters + group.membership.outgoingVoters).map(\.rawValue)
    }
}

/// The calls that a user-owned node's replica makes to the leader.
package protocol ViewSource: Sendable {
    /// Proposes commands; the outcomes are visible once the view has reached the returned index.
    func propose(
        _ commands: [Command],
        timeout: Duration
    ) async throws(ForwardingError) -> (outcomes: [Outcome], index: LogIndex)

    /// Looks up at most 100 jobs; deleted ones are left out.
    func records(of jobs: [JobID]) async throws -> [JobRecord]
}

/// A user-owned node's information about the Raft group.
struct FollowedGroup {
    let source: any ViewSource
    var membership = Raft.Membership()
    var term = Term(rawValue: 0)
    /// The leader; nil while no updates arrive.
    var leader: RaftMemberID?
    var lastLeaderContact: ContinuousClock.Instant?
}

// The replica of an owned node. It is not a member of the Raft group, and its state is a view that the leader sends.
extension Replica {
    /// Whether this replica holds an owned node's view instead of the full state.
    package var isView: Bool { followedGroup != nil }

    /// Turns this into an owned node's replica.
    ///
    /// Call it before any other use.
    package func becomeView(of source: any ViewSource) { followedGroup = FollowedGroup(source: source) }

    /// Applies an update from the leader.
    package func applyViewUpdate(_ update: ViewUpdate) {
        guard !isClosed else { return }
        let voters = update.voters.map { RaftMemberID(rawValue: $0) }
        followedGroup?.membership = Raft.Membership(voters: voters, learners: [member])
        followedGroup?.term = Term(rawValue: update.term)
        followedGroup?.leader = RaftMemberID(rawValue: update.leader)
        followedGroup?.lastLeaderContact = clock()
        applied = update.index
        if !update.changes.isEmpty { updateView(by: update.changes) }
        for waiter in exchange(&leaderWaiters, with: [:]).values { waiter.resume() }
    }

    /// Records that updates from the leader have stopped.
    package func recordLeaderLoss() { followedGroup?.leader = nil }

    /// Returns those of the given jobs that are not in the archive.
    ///
    /// The caller has already looked for them in the state.
    package func jobsMissingFromArchive(among jobs: [JobID]) async throws -> [JobID] {
        guard let source = followedGroup?.source else { return try await archive().unknown(among: jobs) }
        var known: Set<JobID> = []
        for start in stride(from: 0, to: jobs.count, by: 100) {
            known.formUnion(try await source.records(of: Array(jobs[start...].prefix(100))).map(\.id))
        }
        return jobs.filter { !known.contains($0) }
    }

    func propose(_ commands: [Command], through source: any ViewSource) async throws -> [Outcome] {
        scheduleHistoryWrite()
        let began = clock()
        while true {
            guard !isClosed else {
                throw ReplicationError(isOutcomeUnknown: false, description: "This agent has stopped; ask another one.")
            }
            let timeout = clock().duration(to: deadline(of: began))
            // Use an unstructured task, so that cancelling the caller does not cancel the proposal.
            let proposalTask = Task(name: "replica.forward") { try await source.propose(commands, timeout: timeout) }
            do {
                let (outcomes, index) = try await proposalTask.value
                while applied < index { try await waitForLeader(until: deadline(of: began), else: "") }
                return outcomes
            } catch ForwardingError.notAppended(let reason) {
                try await waitForLeader(until: deadline(of: began), else: reason)
            } catch {
                let why =
                    if case ForwardingError.unknown(let why) = error { why } else { "the leader stopped responding" }
                throw ReplicationError(
                    isOutcomeUnknown: true,
                    description: "It is not known whether the change was made: \(why)."
                )
            }
        }
    }
}
