package import JobModel
package import ClusterState
package import Raft
import Storage
import Waiting

/// The calls that a replica with a view makes to the leader.
package protocol ViewSource: Sendable {
    /// Proposes commands; the outcomes are visible once the view has reached the returned index.
    func propose(
        _ commands: [Command],
        timeout: Duration
    ) async throws(ForwardingError) -> (outcomes: [Outcome], index: LogIndex)

    /// Looks up at most 100 jobs; deleted ones are left out.
    func records(of jobs: [JobID]) async throws -> [JobRecord]

    /// Has the leader answer an encoded query about the whole state.
    func answer(_ query: [UInt8], named name: String) async throws -> [UInt8]

    /// Asks the source to check soon whether it still follows the leader, and is still needed.
    func checkLeader()
}

/// What a node with a view knows about the Raft group.
struct FollowedGroup {
    var membership = Raft.Membership()
    var term = Term(rawValue: 0)
    /// The leader; nil while no updates arrive.
    var leader: RaftMemberID?
    /// The leader that has been asked for updates, which may not have sent one yet.
    var askedLeader: RaftMemberID?
    var lastLeaderContact: ContinuousClock.Instant?
    /// The end of the pause that the last lease request announced.
    var pauseEnd: ContinuousClock.Instant?
    /// The state that the log has reached during a promotion; nobody sees it until it has caught up with the view.
    var log: (state: ClusterState, applied: LogIndex)?
}

// The replica of a node outside the Raft group. Its state is a view that the leader sends.
extension Replica {
    /// Whether this replica holds a view instead of the full state; promotion and demotion change it.
    package var isView: Bool { followedGroup != nil }

    /// The source of the view; nil on a full replica.
    var followedSource: (any ViewSource)? { isView ? viewSource : nil }

    /// Sets the source that this replica uses whenever it has a view.
    package func setViewSource(_ source: any ViewSource) { viewSource = source }

    /// Makes a replica without a log wait for a view.
    package func becomeView(of group: Raft.Membership = Raft.Membership()) {
        if !isView, node.membership.isEmpty { followedGroup = FollowedGroup(membership: group) }
    }

    /// Stores and applies the leader's update for the node `name`.
    ///
    /// With `mayDemote`, the update holds a whole view. A full replica that it shows to be outside the Raft group then
    /// erases its log.
    ///
    /// - Returns: whether this replica has a view, and so wants further updates.
    package func applyViewUpdate(
        _ update: ViewUpdate,
        isFirst: Bool,
        mayDemote: Bool,
        on name: NodeID
    ) async throws -> Bool {
        try await viewLock.run {
            guard !isClosed, isView || mayDemote else { return false }
            var next = isView ? state : ClusterState()
            let jobs = update.changes.isEmpty ? [] : next.applyViewChanges(update.changes)
            try requireContinuation(by: next, at: update.index, on: name)
            var changedJobs = jobs
            if isView {
                await storeView(next, after: update)
            } else {
                guard try await demote(to: next, after: update) else { return false }
                changedJobs = next.changedJobs(since: state)
            }
            let membership = viewDisk.header.membership
            let hasChanges = isFirst || !update.changes.isEmpty || followedGroup?.membership != membership
            followedGroup?.membership = membership
            followedGroup?.term = Term(rawValue: update.term)
            followedGroup?.leader = RaftMemberID(rawValue: update.leader)
            followedGroup?.lastLeaderContact = clock()
            applied = update.index
            if hasChanges { publish(next, changedJobs: changedJobs) }
            for waiter in exchange(&leaderWaiters, with: [:]).values { waiter.resume() }
            finishPromotionIfCaughtUp()
            return isView
        }
    }

    /// Refuses a view that is older than the present state, or that is meant for another agent with this node's name.
    private func requireContinuation(by next: ClusterState, at index: LogIndex, on name: NodeID) throws {
        let problem: String
        if applied > 0, next.lineage != state.lineage {
            // An owned node keeps its member ID in a recovered cluster.
            if name.owner != nil { return }
            problem = "the cluster was recovered with `godwitd recover`"
        } else if index < applied {
            problem = "the leader's log is older than this node's state"
        } else if name.owner == nil, next.node(name)?.member != member.rawValue {
            problem = "the cluster does not know this agent as node \(name)"
        } else {
            return
        }
        throw ReplicationError(
            isOutcomeUnknown: false,
            description: "\(problem). If that persists, stop this agent, move the folder 'state' within folders.state "
                + "aside, and start it with --join"
        )
    }

    /// Records which leader is being asked for updates; nil when its stream has ended.
    package func recordAskedLeader(_ leader: RaftMemberID?) {
        followedGroup?.askedLeader = leader
        followedGroup?.leader = nil
        updateLeadership()
    }

    /// Records that a lease request was refused or not answered, which is how a view notices a silent leader.
    package func recordLeaseFailure() { followedSource?.checkLeader() }

    /// Has the leader advance an unchanged view to a log index, and waits briefly for that.
    ///
    /// - Returns: whether the view has reached that index, or all that the leader has applied.
    @discardableResult
    package func catchUpView(through index: LogIndex) async -> Bool {
        guard applied < index, let source = followedSource else { return applied >= index }
        let timeout = Duration.seconds(2)
        guard let reached = try? await source.propose([], timeout: timeout).index else { return false }
        let deadline = clock() + timeout
        while applied < reached, (try? await waitForLeader(until: deadline, else: "")) != nil {}
        return applied >= reached
    }

    private func waitUntilApplied(_ index: LogIndex, proposedAt began: ContinuousClock.Instant) async throws {
        var interval = Duration.seconds(1)
        var lastRequest = clock()
        while applied < index {
            guard !isClosed else { throw ForwardingError.unknown("this agent is stopping") }
            try await waitForLeader(until: deadline(of: began), since: began, else: "")
            // A leader that took over meanwhile does not know that this index is awaited.
            guard lastRequest + interval < clock() else { continue }
            await catchUpView(through: index)
            lastRequest = clock()
            interval *= 4
        }
    }

    func propose(_ commands: [Command], through source: any ViewSource) async throws -> [Outcome] {
        if !history.isEmpty { scheduleHistoryWrite() }
        let began = clock()
        while true {
            guard isView else { return try await propose(commands) }
            guard !isClosed else {
                throw ReplicationError(isOutcomeUnknown: false, description: "This agent has stopped; ask another one.")
            }
            let timeout = clock().duration(to: deadline(of: began))
            // Use an unstructured task, so that cancelling the caller does not cancel the proposal.
            let proposalTask = Task(name: "replica.forward") { try await source.propose(commands, timeout: timeout) }
            do {
                let (outcomes, index) = try await proposalTask.value
                try await waitUntilApplied(index, proposedAt: began)
                return outcomes
            } catch ForwardingError.notAppended(let reason) {
                try await waitForLeader(until: deadline(of: began), since: began, else: reason)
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
