internal import ClusterModel

extension RaftNode {
    /// The state of a member while it leads.
    struct Leader: Sendable {
        /// The progress of every other member, sorted by ID, including recently removed members.
        var progress: [Progress]
        /// The first entry of this term; the commit index may be stale until it is committed (Raft, section 8).
        let firstIndex: LogIndex
        var heartbeatDeadline: Instant
        var quiescence: Quiescence
        /// The number of heartbeat intervals so far, used to stagger the learners' heartbeats.
        var heartbeatCount: UInt64 = 0
        /// The last index and commit index when appends were last flushed to all followers.
        var flushed: (lastIndex: LogIndex, commitIndex: LogIndex)?
        /// The members that have replied since the last flush, and so may be ready for more entries.
        var repliedMembers: [RaftMemberID] = []
        /// The cached entries of the last append, and the log's last index when they were cached.
        var lastBatch: [Entry]?
        var lastBatchEnd: LogIndex = 0
        /// The number of learners that are receiving a snapshot, recounted at each heartbeat interval.
        var snapshotReceivers = 0
        /// The number of the latest heartbeat broadcast (round), counted from 1, and the start times of recent rounds.
        var round: UInt64 = 0
        var roundStarts: [Instant] = []
        /// The reads that wait for a quorum to answer a heartbeat round, in order of arrival.
        var reads: [PendingRead] = []
        /// Whether a read waits for a round that has not begun.
        var needsRound = false
        var transfer: Transfer?
        /// Whether TimeoutNow was sent, which voids the read lease: the target may be elected before the lease ends.
        var hasForfeitedLease = false
        /// Bytes of entries of this term that are not committed.
        var uncommittedByteCount = 0
        /// The index of the last committed membership entry that `handleCommittedMembership` has handled.
        var handledMembershipIndex: LogIndex

        /// A member's index in `progress`.
        func position(of id: RaftMemberID) -> Int? {
            let insertionIndex = progress.firstSortedIndex { $0.id >= id }
            return insertionIndex < progress.count && progress[insertionIndex].id == id ? insertionIndex : nil
        }

        func progress(of id: RaftMemberID) -> Progress? { position(of: id).map { progress[$0] } }
    }

    /// A leadership transfer in progress (thesis, section 3.10).
    struct Transfer: Sendable {
        let target: RaftMemberID
        let deadline: Instant
        var hasSentTimeoutNow = false
    }

    /// A read that waits for a quorum to confirm leadership.
    struct PendingRead: Sendable {
        let context: UInt64
        /// The commit index when the read arrived; nil until the term's first entry is committed.
        var index: LogIndex?
        /// The heartbeat round that a quorum must answer before the read is confirmed.
        let round: UInt64
    }

    /// The payload of `.leader`, changed in place.
    ///
    /// - Precondition: this member leads.
    var asLeader: Leader {
        _read {
            guard case .leader(let leader) = state else { preconditionFailure("member \(id) does not lead: \(state)") }
            yield leader
        }
        _modify {
            guard case .leader(var leader) = state else { preconditionFailure("member \(id) does not lead: \(state)") }
            // Move the value out of `state` while it is modified, to avoid copy-on-write of its arrays.
            state = .follower(leader: id)
            defer { state = .leader(leader) }
            yield &leader
        }
    }

    /// Becomes the leader, and appends the no-op entry that begins its term (Raft, figure 2, "upon election", and
    /// section 8).
    mutating func becomeLeader() {
        let first = log.lastIndex + 1
        let others = membership.members.filter { $0 != id }
        state = .leader(
            Leader(
                progress: others.map {
                    Progress(id: $0, isVoter: membership.isVoter($0), next: first, lastContact: now)
                },
                firstIndex: first,
                heartbeatDeadline: now + configuration.heartbeatInterval,
                quiescence: Quiescence(lastIndex: first, busyAt: now, wokeAt: now),
                handledMembershipIndex: 0
            )
        )
        let entry = Entry(term: term, index: first, payload: .empty)
        appendToLog(entry)
        asLeader.uncommittedByteCount = entry.byteCount
        beginRound()
        advanceLeaderCommit()
    }

    /// Fails the pending reads.
    mutating func abandonLeadership() {
        reads += asLeader.reads.map { ReadIndexResult(context: $0.context, index: nil) }
        asLeader.reads = []
    }

    // MARK: Time

    mutating func tickAsLeader() {
        // Steps down if the disk is stalled or no quorum replies (thesis, section 6.2).
        if isDiskStalled || quorumDeadline <= now {
            return becomeFollower(term: term, leader: nil)
        }
        if let transfer = asLeader.transfer, transfer.deadline <= now { asLeader.transfer = nil }
        if let answerDeadline, answerDeadline <= now { wake() }
        guard asLeader.heartbeatDeadline <= now else { return }
        updateQuiescence()
        let isQuiescent = asLeader.quiescence.isQuiescent
        asLeader.heartbeatDeadline =
            now + (isQuiescent ? configuration.learnerHeartbeatInterval : configuration.heartbeatInterval)
        beginRound()
        asLeader.heartbeatCount += 1
        asLeader.flushed = nil
        asLeader.snapshotReceivers = asLeader.progress.count { !$0.isVoter && $0.receivesSnapshot && isAlive($0) }
        let learnerStride = configuration.learnerHeartbeatStride
        for position in asLeader.progress.indices where isHeartbeatDue(asLeader.progress[position], learnerStride) {
            sendHeartbeat(at: position)
        }
        forgetRemovedMembers()
    }

    /// Whether a member gets a heartbeat in this interval.
    ///
    /// A voter gets every heartbeat, because elections and leases depend on them. A learner gets one in every
    /// `learnerStride` intervals, and more often if it is alive but lags or has unconfirmed updates.
    private func isHeartbeatDue(_ progress: Progress, _ learnerStride: UInt64) -> Bool {
        if progress.isVoter { return true }
        if asLeader.quiescence.isQuiescent { return !needsNoHeartbeat(progress) }
        if asLeader.heartbeatCount % learnerStride == progress.id.rawValue % learnerStride { return true }
        guard isAlive(progress), !progress.isUpToDate(at: log.lastIndex) else { return false }
        // Under load the reply to the next append confirms the update, so no heartbeat is needed.
        return progress.match < log.lastIndex || progress.updatedAt + configuration.heartbeatInterval * 2 <= now
    }

    /// When this leader last heard from a quorum.
    var lastQuorumContact: Instant {
        let leader = asLeader
        func contact(_ voter: RaftMemberID) -> Instant {
            if voter == id { return now }
            return leader.progress(of: voter).map { max($0.lastContact, $0.quorumMemberSince) }
                ?? .distantPast(before: now)
        }
        if plantedBugs.contains(.countsLearners) { return Quorum.quorumValue(of: membership.members, contact) ?? now }
        return membership.quorumValue(contact) ?? now
    }

    // MARK: Rounds of heartbeats

    /// Starts a heartbeat round.
    ///
    /// A reply to the round proves that its sender still accepted this leader after the round began.
    mutating func beginRound() {
        asLeader.round += 1
        asLeader.roundStarts.append(now)
        asLeader.needsRound = false
        if asLeader.roundStarts.count > Self.rememberedRounds { asLeader.roundStarts.removeFirst() }
    }

    /// The number of rounds whose start times are kept.
    ///
    /// Replies to older rounds do not extend the lease.
    private static var rememberedRounds: Int { 64 }

    private mutating func sendHeartbeat(at position: Int) {
        let progress = asLeader.progress[position]
        let commit = plantedBugs.contains(.commitsUnmatched) ? commitIndex : min(commitIndex, progress.match)
        asLeader.progress[position].sentCommit = max(progress.sentCommit, commit)
        // This heartbeat carries less than the leader's commit index, so the member must not count as up to date when
        // it replies.
        if commit < commitIndex {
            asLeader.progress[position].recordUpdate(round: asLeader.round, at: progress.updatedAt)
        }
        sendImmediately(heartbeat(commit: commit), to: progress.id)
    }

    /// A heartbeat of the newest round.
    func heartbeat(commit: LogIndex) -> Message.Body {
        let leader = asLeader
        return leader.quiescence.isQuiescent
            ? .quiescentHeartbeat(commit: commit, round: leader.round) : .heartbeat(commit: commit, round: leader.round)
    }

    /// Records that a member answered a message of this term.
    mutating func recordContact(at position: Int, round: UInt64) {
        asLeader.progress[position].lastContact = now
        let newest = asLeader.round
        guard round > asLeader.progress[position].round, round <= newest else { return }
        let age = Int(newest - round)
        asLeader.progress[position].round = round
        if age < asLeader.roundStarts.count {
            asLeader.progress[position].roundStart = asLeader.roundStarts[asLeader.roundStarts.count - 1 - age]
        }
        if asLeader.progress[position].isVoter { confirmReads() }
    }

    /// Records a heartbeat's round trip.
    ///
    /// Appends are not measured, because they may be sent long after their round began.
    mutating func recordRoundTrip(of round: UInt64, at position: Int) {
        guard round <= asLeader.round, asLeader.round - round < asLeader.roundStarts.count else { return }
        let time = now - asLeader.roundStarts[asLeader.roundStarts.count - 1 - Int(asLeader.round - round)]
        asLeader.progress[position].roundTrip.add(time)
    }

    // MARK: Answers

    mutating func receive(_ outcome: AppendOutcome, of round: UInt64, at position: Int) {
        switch outcome {
        case .matches(let index): receiveMatch(index, at: position)
        case .rejected(let previousIndex, let hintIndex, let hintTerm):
            let progress = asLeader.progress[position]
            if previousIndex <= progress.match, round > progress.matchRound, !progress.receivesSnapshot {
                // The follower has lost an entry that it had acknowledged, so its disk was restored from a backup.
                let agreed = log.lastIndex(upTo: min(hintIndex, previousIndex), termAtMost: hintTerm)
                return asLeader.progress[position].resetMatch(next: agreed + 1)
            }
            receiveRejection(previousIndex: previousIndex, hintIndex: hintIndex, hintTerm: hintTerm, at: position)
        }
    }

    private mutating func receiveMatch(_ index: LogIndex, at position: Int) {
        guard index <= log.lastIndex else { return }
        let hasAdvanced = asLeader.progress[position].acknowledge(index, round: asLeader.round)
        switch asLeader.progress[position].state {
        case .probe:
            // Stop probing even if `match` did not advance: a restarted leader may find a follower that has every
            // entry.
            if index + 1 >= asLeader.progress[position].next || hasAdvanced {
                asLeader.progress[position].becomeReplicate()
            }
        case .snapshot(let transfer):
            let match = asLeader.progress[position].match
            if log.term(at: match) != nil {
                // The snapshot is complete or no longer needed, because the log can continue from `match`.
                asLeader.progress[position].becomeReplicate()
            } else if match >= transfer.snapshot.metadata.index {
                // Done, but the log was compacted meanwhile: a newer snapshot must follow.
                asLeader.progress[position].becomeProbe(next: match + 1)
            }
        case .replicate: break
        }
        guard hasAdvanced, asLeader.progress[position].isVoter else { return }
        advanceLeaderCommit()
        if isLeader { continueTransfer() }
    }

    /// Handles a rejected append by decreasing nextIndex (Raft, figure 2), skipping whole terms at a time.
    private mutating func receiveRejection(
        previousIndex: LogIndex,
        hintIndex: LogIndex,
        hintTerm: Term,
        at position: Int
    ) {
        let progress = asLeader.progress[position]
        switch progress.state {
        case .snapshot: return
        case .replicate:
            // Ignore a stale rejection. Any other rejection means that an append was lost, so resend after `match`.
            guard previousIndex > progress.match else { return }
            asLeader.progress[position].becomeProbe(next: progress.match + 1)
        case .probe:
            guard previousIndex + 1 == progress.next else { return }
            let agreed = log.lastIndex(upTo: hintIndex, termAtMost: hintTerm)
            asLeader.progress[position].becomeProbe(next: min(previousIndex, agreed + 1))
        }
    }

    mutating func receiveHeartbeatResponse(at position: Int) {
        switch asLeader.progress[position].state {
        case .probe: asLeader.progress[position].state = .probe(isPaused: false)
        case .replicate:
            asLeader.progress[position].needsEmptyAppend = asLeader.progress[position].match < log.lastIndex
        case .snapshot: break
        }
        if asLeader.transfer?.target == asLeader.progress[position].id {
            asLeader.transfer?.hasSentTimeoutNow = false
            continueTransfer()
        }
    }

    // MARK: Commitment

    /// "If there exists an N such that N > commitIndex, a majority of matchIndex[i] >= N, and log[N].term ==
    /// currentTerm: set commitIndex = N" (Raft, figure 2; section 5.4.2 tells why the term matters).
    mutating func advanceLeaderCommit() {
        let leader = asLeader
        let own = plantedBugs.contains(.countsItselfEarly) ? log.lastIndex : log.persistedIndex
        func match(_ voter: RaftMemberID) -> LogIndex {
            voter == id ? own : leader.progress(of: voter)?.match ?? 0
        }
        let agreed =
            plantedBugs.contains(.ignoresOutgoingVoters)
            ? Quorum.quorumValue(of: membership.voters, match) : membership.quorumValue(match)
        guard let agreed, agreed > commitIndex else { return }
        guard log.term(at: agreed) == term || plantedBugs.contains(.commitsOldTermByCounting) else { return }
        for entry in log.slice(commitIndex + 1...agreed, byteLimit: .max) where entry.term == term {
            asLeader.uncommittedByteCount -= entry.byteCount
        }
        advanceCommit(to: agreed)
        releaseReadsAfterFirstCommit()
        handleCommittedMembership()
    }
}

extension ContinuousClock.Instant {
    /// An instant so long before `now` that any timeout started then has expired.
    static func distantPast(before now: Self) -> Self { now - .seconds(86_400 * 365) }
}
