internal import ClusterModel

/// Quiescence: an idle group sends heartbeats less often.
///
/// The leader becomes quiescent when all live members are up to date and nothing has happened for a while. A new entry
/// or an overdue reply from a voter ends quiescence. Quiescence lengthens only timeouts and never the lease, so safety
/// does not depend on it.
extension RaftNode {
    /// The leader's quiescence state.
    struct Quiescence: Sendable {
        var isQuiescent = false
        /// The end of the log at `busyAt`.
        var lastIndex: LogIndex
        /// When the idle time was last reset, for example by a new entry or a late voter.
        var busyAt: Instant
        /// When quiescence last ended; the voters' silence counts from then.
        var wokeAt: Instant
    }

    /// Whether this member leads a quiescent group.
    package var isQuiescent: Bool { isLeader && asLeader.quiescence.isQuiescent }

    // MARK: The leader

    /// The time at which the leader steps down unless it has heard from a quorum by then.
    var quorumDeadline: Instant {
        let quiescence = asLeader.quiescence
        let since =
            quiescence.isQuiescent
            ? lastQuorumContact + configuration.quiescenceSlack : max(lastQuorumContact, quiescence.wokeAt)
        return since + configuration.electionTimeout
    }

    /// When quiescence ends unless all voters have replied to the newest round.
    var answerDeadline: Instant? {
        let leader = asLeader
        guard leader.quiescence.isQuiescent else { return nil }
        // This runs after every request of a learner, so it visits only the voters.
        let voters = membership.voters + membership.outgoingVoters
        let answered = voters.lazy.compactMap { leader.progress(of: $0)?.round }.min() ?? leader.round
        guard answered < leader.round else { return nil }
        // Counts from the oldest unanswered round, so that rounds started by reads do not postpone the deadline.
        let openRounds = min(Int(leader.round - answered), leader.roundStarts.count)
        return leader.roundStarts[leader.roundStarts.count - openRounds] + configuration.quiescentReplyTimeout
    }

    /// Ends quiescence, and restarts the idle period that must pass before the group becomes quiescent again.
    mutating func wake() {
        asLeader.quiescence.busyAt = now
        guard asLeader.quiescence.isQuiescent else { return }
        asLeader.quiescence.isQuiescent = false
        asLeader.quiescence.wokeAt = now
        asLeader.heartbeatDeadline = now
        // Outside quiescence, only replies show that a learner is alive, so cancel the pauses that learners announced.
        for position in asLeader.progress.indices { endPause(at: position) }
    }

    private mutating func endPause(at position: Int) {
        if let requestAt = asLeader.progress[position].requestAt, requestAt > now {
            asLeader.progress[position].requestAt = now
        }
    }

    /// Wakes for new entries and for a leadership transfer.
    mutating func wakeForWork() {
        guard asLeader.quiescence.lastIndex != log.lastIndex || asLeader.transfer != nil else { return }
        asLeader.quiescence.lastIndex = log.lastIndex
        wake()
    }

    /// Enters or leaves quiescence; it is called in every heartbeat interval.
    mutating func updateQuiescence() {
        wakeForWork()
        let leader = asLeader
        guard leader.quiescence.isQuiescent || leader.quiescence.busyAt + configuration.quiescenceDelay <= now else {
            return
        }
        let isDone = leader.progress.allSatisfy { progress in
            guard progress.removedBy == nil else { return false }
            // A failed learner does not prevent quiescence.
            guard isAlive(progress) else { return !progress.isVoter }
            return progress.isUpToDate(at: log.lastIndex)
        }
        if mayQuiesce, isDone, commitIndex == log.lastIndex {
            asLeader.quiescence.isQuiescent = true
        } else if leader.quiescence.isQuiescent {
            wake()
        }
    }

    /// Whether a learner needs no heartbeat, because it contacts the leader regularly itself.
    func needsNoHeartbeat(_ progress: Progress) -> Bool {
        guard let requestAt = progress.requestAt, progress.isUpToDate(at: log.lastIndex) else { return false }
        // Resume heartbeats after 2.5 intervals. Even if the next heartbeat is a full interval away, it then reaches
        // the learner within `learnerTimeout`, which is at least four intervals.
        return now < requestAt + configuration.learnerHeartbeatInterval * 5 / 2
    }

    /// Records a learner's request outside Raft, whose reply serves as a heartbeat.
    ///
    /// This applies only during quiescence; otherwise replies must show that the leader can reach the learner. The
    /// learner's next request comes within two of its heartbeat intervals plus `pause`.
    package mutating func recordRequest(from learner: RaftMemberID, pause: Duration = .zero, now: Instant) {
        self.now = max(self.now, now)
        guard isQuiescent, let position = asLeader.position(of: learner) else { return }
        guard !asLeader.progress[position].isVoter, asLeader.progress[position].isUpToDate(at: log.lastIndex) else {
            return
        }
        asLeader.progress[position].requestAt = self.now + pause
        asLeader.progress[position].lastContact = self.now
    }

    // MARK: Followers and learners

    mutating func receiveQuiescentHeartbeat(commit: LogIndex, round: UInt64, from sender: RaftMemberID) {
        receiveHeartbeat(commit: commit, round: round, from: sender)
        guard !isLeader else { return }
        isLeaderQuiescent = true
        electionDeadline += configuration.quiescenceSlack
    }

    /// On a learner, treats the leader's reply to a request outside Raft as a heartbeat.
    ///
    /// `pause` is the extra delay before the learner's next request, as announced in the request that was answered.
    package mutating func recordReply(from member: RaftMemberID, pause: Duration = .zero, now: Instant) {
        self.now = max(self.now, now)
        if !mayCampaign, !isLeader, leader == member {
            leaderContact = self.now
            pauseEnd = self.now + pause
        }
    }

    /// Restores the normal timeouts for a quiescent leader or a pausing learner whose connection has closed.
    ///
    /// An election timer that was started with a longer timeout than the present one is shortened too.
    package mutating func lostConnection(to member: RaftMemberID, now: Instant) {
        self.now = max(self.now, now)
        if isLeader, let position = asLeader.position(of: member) { endPause(at: position) }
        guard leader == member else { return }
        pauseEnd = pauseEnd.map { [now = self.now] in min($0, now) }
        let timeout = configuration.electionTimeout
        guard isLeaderQuiescent || electionDeadline > self.now + timeout * 2, let leaderContact else { return }
        isLeaderQuiescent = false
        // All voters lose the connection at the same time, so add jitter to prevent a split vote.
        electionDeadline = min(electionDeadline, max(leaderContact + timeout, self.now) + timeout * generator.unit())
    }
}
