package import ClusterModel

/// One member of a Raft group: elections, the replicated log, snapshots, membership (Ongaro and Ousterhout, "In search
/// of an understandable consensus algorithm", 2014; Ongaro, "Consensus: bridging theory and practice", 2014).
///
/// It has no clock, disk or network. Its caller, the shell, passes it events, carries out what `ready()` returns, and
/// calls `tick` at `deadline`. `Ready` describes the contract.
package struct RaftNode: Sendable {
    /// A monotonic time, passed with each call because the node never reads a clock.
    package typealias Instant = ContinuousClock.Instant

    /// The member's role, with the data of that role.
    enum State: Sendable {
        case follower(leader: RaftMemberID?)
        /// Collecting votes.
        ///
        /// During a pre-vote, the term has not been incremented yet.
        case candidate(kind: VoteRequest.Kind, votes: [RaftMemberID: Bool])
        case leader(Leader)
    }

    package let id: RaftMemberID
    /// The current configuration, including the changes of ``extendTimeouts(ownTimeout:commonTimeout:)``.
    package private(set) var configuration: RaftConfiguration
    /// The initial configuration, whose timeouts are the minimum on every member, even after a restart.
    let initialConfiguration: RaftConfiguration
    /// Whether this member delays its own campaign after it grants a pre-vote.
    ///
    /// Between sites a round trip is a large part of the election timeout, so split votes would be frequent.
    package var defersToOtherCandidates = false
    /// Whether all members support quiescence, in which an idle leader sends heartbeats less often.
    package var mayQuiesce = false
    /// The end of a log that this member has erased; it votes for no candidate that is behind it, not even for itself.
    package var erasedLogEnd = LogEnd()
    var state = State.follower(leader: nil)
    var hardState: HardState
    var log: RaftLog
    /// This member's latest snapshot.
    ///
    /// At index 0 it is a placeholder that holds only the initial membership.
    var snapshot: Snapshot
    /// The snapshot's membership, followed by each later one in the log.
    ///
    /// The last one is in effect, committed or not (thesis, section 4.1).
    var memberships: [(index: LogIndex, membership: Membership)]
    var generator: SeededGenerator
    /// The latest clock reading that the caller has passed in.
    var now: Instant
    /// When the election timeout of a follower or candidate expires.
    var electionDeadline: Instant
    /// When a leader was last heard from.
    ///
    /// After a restart, this is the start time.
    var leaderContact: Instant?
    /// Whether the leader's last message was a quiescent heartbeat.
    var isLeaderQuiescent = false
    /// The end of the pause in requests that this learner last announced to its leader.
    var pauseEnd: Instant?
    /// The latest term that began with a leadership transfer; only voters know it.
    package internal(set) var transferTerm: Term?

    // The work handed to the shell, and how much of it the shell has acknowledged.
    var lastReadyNumber: UInt64 = 0
    var lastReadyHardState: HardState
    var persistedTerm: Term
    var pendingWrites: [(number: UInt64, lastIndex: LogIndex, lastTerm: Term, term: Term, since: Instant)] = []
    var applyingIndex: LogIndex
    /// The last entry that the shell has reported as applied.
    package internal(set) var appliedIndex: LogIndex

    // The output collected for the next `Ready`.
    var immediateMessages: [Message] = []
    var messages: [Message] = []
    var reads: [ReadIndexResult] = []
    var pendingSnapshot: Snapshot?
    var incomingSnapshot: IncomingSnapshot?

    var plantedBugs: PlantedBugs = []

    /// Starts a member from its persisted state.
    ///
    /// - Parameters:
    ///   - id: the random ID that was generated when the log was created.
    ///   - configuration: the timeouts and limits; traps if they are invalid.
    ///   - persisted: the state loaded from disk.
    ///   - applied: the last index that the state machine has durably applied; nil means the snapshot's index.
    ///   - seed: the random seed; it must differ between members and restarts, to avoid repeated split votes.
    ///   - now: a clock reading taken after the state was loaded.
    /// - Throws: `RestartError` if the persisted state is inconsistent.
    package init(
        id: RaftMemberID,
        configuration: RaftConfiguration = RaftConfiguration(),
        persisted: PersistedState,
        applied: LogIndex? = nil,
        seed: UInt64,
        now: Instant
    ) throws(RestartError) {
        precondition(id.rawValue != 0, "0 is not a valid member ID")
        precondition(configuration.problems.isEmpty, configuration.problems.joined(separator: "; "))
        let base = persisted.snapshot.metadata
        let entries = Array(persisted.entries.drop { $0.index <= base.index })
        try Self.validate(entries, after: base, term: persisted.hardState.term)
        self.id = id
        self.configuration = configuration
        initialConfiguration = configuration
        snapshot = persisted.snapshot
        log = RaftLog(offset: base.index, offsetTerm: base.term, entries: entries)
        memberships = [(base.index, base.membership)]
        for case let entry in entries {
            if case .membership(let membership, _) = entry.payload { memberships.append((entry.index, membership)) }
        }
        hardState = persisted.hardState
        appliedIndex = max(applied ?? base.index, base.index)
        guard appliedIndex <= log.lastIndex else {
            throw .appliedBeyondLog(applied: appliedIndex, last: log.lastIndex)
        }
        // The stored commit index may be ahead of the stored entries.
        hardState.commit = min(max(hardState.commit, appliedIndex), log.lastIndex)
        lastReadyHardState = hardState
        persistedTerm = hardState.term
        applyingIndex = appliedIndex
        generator = SeededGenerator(seed: seed)
        self.now = now
        electionDeadline = now
        // A leader's lease may rely on a reply that this member sent just before it restarted. Act as if the leader had
        // just been heard, so that this member grants no vote for one election timeout.
        leaderContact = hardState.term == .zero ? nil : now
        if !isSoleVoter { restartElectionTimer() }
    }

    private static func validate(
        _ entries: [Entry],
        after base: SnapshotMetadata,
        term: Term
    ) throws(RestartError) {
        var index = base.index
        var last = base.term
        for entry in entries {
            guard entry.index == index + 1 else { throw .gap(expected: index + 1, found: entry.index) }
            guard entry.term >= last, entry.term <= term else { throw .disorder(entry.index) }
            index = entry.index
            last = entry.term
        }
    }
}

// MARK: Queries

extension RaftNode {
    /// The current term (Raft, section 5.1); not necessarily on disk yet.
    package var term: Term { hardState.term }
    /// Every entry up to here is in the log of every future leader (Raft, section 5.4).
    package var commitIndex: LogIndex { hardState.commit }
    /// The last entry of the log, committed or not.
    package var lastIndex: LogIndex { log.lastIndex }
    /// The index of the last compacted entry, which precedes the first entry of the log.
    package var compactedIndex: LogIndex { log.offset }
    /// Bytes of the log in memory, by which a shell decides when to take a snapshot.
    package var logByteCount: Int { log.byteCount }

    /// The membership in force: the newest in the log, committed or not (thesis, section 4.1).
    package var membership: Membership { memberships[memberships.count - 1].membership }
    /// The entry that brought `membership` into force.
    package var membershipIndex: LogIndex { memberships[memberships.count - 1].index }
    /// Whether the membership in force is committed, and so can no longer be rolled back.
    package var isMembershipCommitted: Bool { membershipIndex <= commitIndex }

    /// Whether this member leads its term.
    package var isLeader: Bool {
        guard case .leader = state else { return false }
        return true
    }

    /// The leader of this term as far as known; it may be this member.
    package var leader: RaftMemberID? {
        switch state {
        case .follower(let leader): leader
        case .candidate: nil
        case .leader: id
        }
    }

    /// When `tick` must be called next.
    package var deadline: Instant {
        guard case .leader(let leader) = state else {
            guard !mayCampaign, let leaderHeardUntil else { return electionDeadline }
            return max(electionDeadline, leaderHeardUntil + configuration.learnerTimeout)
        }
        var earliest = min(leader.heartbeatDeadline, quorumDeadline)
        if let answerDeadline { earliest = min(earliest, answerDeadline) }
        if let transfer = leader.transfer { earliest = min(earliest, transfer.deadline) }
        return earliest
    }

    /// Whether this member is the only voter of a committed membership, and so can campaign at once.
    var isSoleVoter: Bool { membership.voters == [id] && !membership.isJoint && isMembershipCommitted }

    /// Whether this member may be elected.
    ///
    /// A voter may still campaign while its own removal is uncommitted. It may be the only member with that entry, in
    /// which case no other can be elected (thesis, section 4.2.2).
    var mayCampaign: Bool {
        guard logEnd >= erasedLogEnd else { return false }
        if membership.isVoter(id) { return true }
        guard !isMembershipCommitted, memberships.count > 1 else { return false }
        return memberships[memberships.count - 2].membership.isVoter(id)
    }

    /// Whether a write has exceeded `persistTimeout`.
    var isDiskStalled: Bool {
        guard let oldest = pendingWrites.first else { return false }
        // No member can replace a sole voter, so it waits 20 times as long: enough for a busy disk, but not a hung
        // disk.
        let isOnlyVoter = membership.voters.count == 1 && !membership.isJoint
        return oldest.since + configuration.persistTimeout * (isOnlyVoter ? 20 : 1) <= now
    }
}

// MARK: Inputs

extension RaftNode {
    /// Advances the time, and fires the timers that are due.
    ///
    /// - Parameter now: a fresh clock reading, because a stale one could extend the lease. Time never moves backwards:
    ///   a value before the previous one is ignored.
    package mutating func tick(now: Instant) {
        self.now = max(self.now, now)
        if isLeader {
            tickAsLeader()
        } else if self.now >= electionDeadline {
            restartElectionTimer()
            if !mayCampaign {
                // A learner does not campaign, but forgets a leader that has fallen silent.
                let isHeard = leaderHeardUntil.map { self.now < $0 + configuration.learnerTimeout } ?? false
                if !isHeard { state = .follower(leader: nil) }
            } else if !isDiskStalled {
                campaign(.preVote)
            }
        }
    }

    /// Lengthens the timeouts for slow links; none falls below its initial value, and the lease is unchanged.
    ///
    /// - Parameters:
    ///   - ownTimeout: this member's election timeout.
    ///   - commonTimeout: the election timeout that all voters are known to have; heartbeats become rarer in
    ///     proportion.
    package mutating func extendTimeouts(ownTimeout: Duration, commonTimeout: Duration) {
        configuration.electionTimeout = max(initialConfiguration.electionTimeout, ownTimeout)
        configuration.persistTimeout = max(initialConfiguration.persistTimeout, ownTimeout)
        configuration.heartbeatInterval = initialConfiguration.heartbeatInterval
        guard commonTimeout > initialConfiguration.electionTimeout else { return }
        let interval = initialConfiguration.heartbeatInterval * (commonTimeout / initialConfiguration.electionTimeout)
        configuration.heartbeatInterval = min(interval, initialConfiguration.learnerHeartbeatInterval)
    }

    /// Handles a message from another member.
    ///
    /// Stale, duplicate and misaddressed messages have no effect.
    package mutating func receive(_ message: Message, now: Instant) {
        self.now = max(self.now, now)
        guard message.to == id, message.from != id else { return }
        if case .proposals(let proposals) = message.body {
            // Forwarding is best effort: the proposer retries if its entry is not applied.
            if isLeader { _ = try? propose(proposals, now: now) }
            return
        }
        // A vote request means that a member has missed the heartbeats.
        if isLeader, case .voteRequest = message.body { wake() }
        if message.term > term {
            guard followNewerTerm(of: message) else { return }
        } else if message.term < term {
            replyToStaleTerm(of: message)
            return
        }
        switch message.body {
        case .voteRequest(let request): decideVote(request, of: message)
        case .voteResponse(let kind, let isGranted):
            if kind == .preVote, isGranted, message.term == term { return }
            countVote(kind, isGranted: isGranted, from: message.from)
        case .append(let append): receiveAppend(append, from: message.from)
        case .heartbeat(let commit, let round): receiveHeartbeat(commit: commit, round: round, from: message.from)
        case .quiescentHeartbeat(let commit, let round):
            receiveQuiescentHeartbeat(commit: commit, round: round, from: message.from)
        case .snapshotChunk(let chunk): receiveChunk(chunk, from: message.from)
        case .timeoutNow: if mayCampaign, !isLeader { campaign(.transfer) }
        case .appendResponse(let round, let outcome):
            receiveAsLeader(from: message.from, round: round) { $0.receive(outcome, of: round, at: $1) }
        case .heartbeatResponse(let round):
            receiveAsLeader(from: message.from, round: round) {
                $0.recordRoundTrip(of: round, at: $1)
                $0.receiveHeartbeatResponse(at: $1)
            }
        case .snapshotResponse(let index, let byteCount, let round):
            receiveAsLeader(from: message.from, round: round) {
                $0.receiveSnapshotResponse(index: index, byteCount: byteCount, at: $1)
            }
        case .proposals: break
        }
    }

    /// Adopts a message's newer term if its type requires that, and returns false if the message should be dropped.
    private mutating func followNewerTerm(of message: Message) -> Bool {
        switch message.body {
        case .voteRequest(let request):
            // "If a server receives a RequestVote request within the minimum election timeout of hearing from a current
            // leader, it does not update its term or grant its vote" (thesis, section 4.2.3).
            if request.kind != .transfer, hasRecentLeaderContact { return false }
            if request.kind != .preVote { becomeFollower(term: message.term, leader: nil) }
            if request.kind == .transfer { transferTerm = term }
        // Drop pre-votes that were granted for a different campaign.
        case .voteResponse(.preVote, isGranted: true): return message.term == term.next
        case .append, .heartbeat, .quiescentHeartbeat, .snapshotChunk:
            becomeFollower(term: message.term, leader: message.from)
        default: becomeFollower(term: message.term, leader: nil)
        }
        return true
    }

    /// Replies to a stale leader or candidate, so that it learns the current term.
    private mutating func replyToStaleTerm(of message: Message) {
        switch message.body {
        case .append, .heartbeat, .quiescentHeartbeat, .snapshotChunk:
            // A leader that missed an election steps down when it sees the newer term (Raft, section 5.1).
            send(.heartbeatResponse(round: 0), to: message.from)
        case .voteRequest(let request):
            send(.voteResponse(kind: request.kind, isGranted: false), to: message.from)
        default: break
        }
    }

    /// Returns a member's index in `progress`.
    ///
    /// This is a separate function so that its copy of the leader's state is released before the caller modifies that
    /// state, which avoids copy-on-write.
    private func progressIndex(of member: RaftMemberID) -> Int? {
        guard case .leader(let leader) = state else { return nil }
        return leader.position(of: member)
    }

    private mutating func receiveAsLeader(
        from sender: RaftMemberID,
        round: UInt64,
        _ body: (inout RaftNode, Int) -> Void
    ) {
        guard let position = progressIndex(of: sender) else { return }
        asLeader.repliedMembers.append(sender)
        recordContact(at: position, round: round)
        body(&self, position)
    }
}

// MARK: Terms and messages

extension RaftNode {
    /// Whether this member is the leader or has recently heard from the leader, in which case it refuses to vote.
    var hasRecentLeaderContact: Bool {
        if isLeader { return true }
        guard let leaderContact else { return false }
        return now < leaderContact + configuration.electionTimeout
            + (isLeaderQuiescent ? configuration.quiescenceSlack : .zero)
    }

    /// Becomes a follower in the current term or a newer one.
    mutating func becomeFollower(term: Term, leader: RaftMemberID?) {
        if isLeader { abandonLeadership() }
        if term > hardState.term {
            hardState.term = term
            hardState.vote = nil
        }
        state = .follower(leader: leader)
        isLeaderQuiescent = false
        restartElectionTimer()
    }

    /// "Each candidate restarts its randomized election timeout at the start of an election" (Raft, section 5.2).
    mutating func restartElectionTimer() {
        let timeout = configuration.electionTimeout
        electionDeadline = now + timeout + timeout * generator.unit()
    }

    /// Queues a message that is sent only after the pending writes are durable.
    mutating func send(_ body: Message.Body, to receiver: RaftMemberID, term: Term? = nil) {
        messages.append(Message(from: id, to: receiver, term: term ?? self.term, body: body))
    }

    /// Queues a leader's message that may be sent at once, provided that its term is durable.
    mutating func sendImmediately(_ body: Message.Body, to receiver: RaftMemberID) {
        // A sole voter leads before its term is durable, and must not send messages in a term that a crash could make
        // it forget.
        guard persistedTerm == term else { return send(body, to: receiver) }
        immediateMessages.append(Message(from: id, to: receiver, term: term, body: body))
    }
}
