internal import ClusterModel

/// A group with nothing to do speaks seldom.
///
/// Rest only makes members wait longer, and the lease is as short as ever: nothing that is promised depends on it.
extension RaftNode {
    /// What a leader knows of its own rest.
    struct Quiescence: Sendable {
        var isQuiescent = false
        /// The end of the log at `busyAt`.
        var lastIndex: LogIndex
        /// When there was last an entry, or a reason to doubt a voter.
        var busyAt: Instant
        /// When rest last ended; the voters' silence counts from then.
        var wokeAt: Instant
    }

    /// Whether this member leads a group that rests.
    package var isQuiescent: Bool { isLeader && asLeader.quiescence.isQuiescent }

    // MARK: The leader

    /// When the leader steps down unless a quorum is heard before.
    var quorumDeadline: Instant {
        let quiescence = asLeader.quiescence
        let since = quiescence.isQuiescent ? quorumContact + configuration.quiescenceSlack : max(quorumContact, quiescence.wokeAt)
        return since + configuration.electionTimeout
    }

    /// When rest ends unless all voters have answered the newest round before.
    var answerDeadline: Instant? {
        let leader = asLeader
        guard leader.quiescence.isQuiescent else { return nil }
        // Asked after each request of each learner, so it must not go through them all.
        let voters = membership.voters + membership.outgoingVoters
        let answered = voters.lazy.compactMap { leader.progress(of: $0)?.round }.min() ?? leader.round
        guard answered < leader.round else { return nil }
        // Of the first round that is open: later ones, which reads begin, must not put it off.
        let open = min(Int(leader.round - answered), leader.roundStarts.count)
        return leader.roundStarts[leader.roundStarts.count - open] + configuration.quiescentReplyTimeout
    }

    /// Ends the rest at once, or puts it off.
    mutating func wake() {
        asLeader.quiescence.busyAt = now
        guard asLeader.quiescence.isQuiescent else { return }
        asLeader.quiescence.isQuiescent = false
asLeader.quiescence.wokeAt = now
        asLeader.heartbeatDeadline = now
        // From now on only answers show that a learner is there.
        for position in asLeader.progress.indices { endPause(at: position) }
    }

    private mutating func endPause(at position: Int) {
        if let askedAt = asLeader.progress[position].askedAt, askedAt > now {
            asLeader.progress[position].askedAt = now
        }
    }

    /// Wakes for new entries and for a hand-over.
    mutating func wakeForWork() {
        guard asLeader.quiescence.lastIndex != log.lastIndex || asLeader.transfer != nil else { return }
        asLeader.quiescence.lastIndex = log.lastIndex
        wake()
    }

    /// Begins or ends the rest; at each time for heartbeats.
    mutating func updateQuiescence() {
        wakeForWork()
        let leader = asLeader
        guard leader.quiescence.isQuiescent || leader.quiescence.busyAt + configuration.quiescenceDelay <= now else { return }
        let isDone = leader.progress.allSatisfy { progress in
            guard progress.removedBy == nil else { return false }
            // A learner that is gone keeps nobody awake.
            guard isAlive(progress) else { return !progress.isVoter }
            return progress.isSettled(at: log.lastIndex)
        }
        if mayQuiesce, isDone, commitIndex == log.lastIndex {
            asLeader.quiescence.isQuiescent = true
        } else if leader.quiescence.isQuiescent {
            wake()
        }
    }

    /// Whether a learner can do without its heartbeat, since it asks for the leader by itself.
    func isExcused(_ progress: Progress) -> Bool {
        guard let askedAt = progress.askedAt, progress.isSettled(at: log.lastIndex) else { return false }
        // With the wait for the next heartbeat, still within `learnerTimeout`.
        return now < askedAt + configuration.learnerHeartbeatInterval * 5 / 2
    }

    /// Takes note that a learner has asked whether this member leads, and will take the answer for a heartbeat.
    ///
    /// It counts only at rest; at other times a learner shows by its answers that the leader can reach it. It
    /// asks again within two intervals of its heartbeats, and `pause`.
    package mutating func wasAsked(by learner: RaftMemberID, pause: Duration = .zero, now: Instant) {
        self.now = max(self.now, now)
        guard isQuiescent, let position = asLeader.position(of: learner) else { return }
        guard !asLeader.progress[position].isVoter, asLeader.progress[position].isSettled(at: log.lastIndex) else {
            return
        }
        asLeader.progress[position].askedAt = self.now + pause
        asLeader.progress[position].contact = self.now
    }

    // MARK: The others

    mutating func receiveQuiescentHeartbeat(commit: LogIndex, round: UInt64, from sender: RaftMemberID) {
        receiveHeartbeat(commit: commit, round: round, from: sender)
        guard !isLeader else { return }
        isLeaderQuiescent = true
        electionDeadline += configuration.quiescenceSlack
    }

    /// Takes a member's answer that it leads for a heartbeat, if this member follows it and has no vote.
    ///
    /// `pause` is the one that it announced with the question.
    package mutating func wasAnswered(by member: RaftMemberID, pause: Duration = .zero, now: Instant) {
        self.now = max(self.now, now)
        if !mayCampaign, !isLeader, leader == member {
leaderContact = self.now
pauseEnd = self.now + pause
}
    }

    /// Stops waiting longer for a leader that rests, or a learner that pauses, since the connection to it has ended.
    package mutating func lostConnection(to member: RaftMemberID, now: Instant) {
        self.now = max(self.now, now)
        if isLeader, let position = asLeader.position(of: member) { endPause(at: position) }
        guard leader == member else { return }
        pauseEnd = pauseEnd.map { [now = self.now] in min($0, now) }
        guard isLeaderQuiescent, let leaderContact else { return }
        isLeaderQuiescent = false
        let timeout = configuration.electionTimeout
        // All voters see it at the same moment, and must not stand at the same one.
        electionDeadline = min(electionDeadline, max(leaderContact + timeout, self.now) + timeout * generator.unit())
    }
}
