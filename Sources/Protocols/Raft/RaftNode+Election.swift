internal import ClusterModel

/// Elections (Raft, sections 5.2 and 5.4.1; pre-vote: thesis, section 9.6).
extension RaftNode {
    /// Starts an election without waiting for the timer, for example on the only member of a new group.
    ///
    /// - Returns: false if this member is not a voter, is the leader, has recently heard from a leader, or has a
    ///   stalled disk.
    @discardableResult
    package mutating func startElection(now: Instant) -> Bool {
        self.now = max(self.now, now)
        guard mayCampaign, !hasRecentLeaderContact, !isDiskStalled else { return false }
        campaign(.preVote)
        return true
    }

    /// Requests votes or pre-votes from all voters.
    mutating func campaign(_ kind: VoteRequest.Kind) {
        // Counting the candidate's own vote at once is safe: the vote is persisted before any request is sent, and
        // before a sole voter's first entry can commit.
        if kind != .preVote {
            hardState.term = term.next
            hardState.vote = id
        }
        if kind == .transfer { transferTerm = term }
        state = .candidate(kind: kind, votes: [id: true])
        restartElectionTimer()
        if isElected { return win(kind) }
        let request = VoteRequest(kind: kind, lastIndex: log.lastIndex, lastTerm: log.lastTerm)
        let allVoters = Set(membership.voters).union(membership.outgoingVoters).sorted()
        for voter in allVoters where voter != id {
            send(.voteRequest(request), to: voter, term: kind == .preVote ? term.next : term)
        }
    }

    private var isElected: Bool {
        guard case .candidate(_, let votes) = state else { return false }
        return result(of: votes) == .won
    }

    private func result(of votes: [RaftMemberID: Bool]) -> VoteResult {
        if plantedBugs.contains(.ignoresOutgoingVoters) { return Quorum.result(of: membership.voters) { votes[$0] } }
        return membership.result { votes[$0] }
    }

    private mutating func win(_ kind: VoteRequest.Kind) {
        if kind == .preVote { campaign(.vote) } else { becomeLeader() }
    }

    /// Grants or refuses a vote request of the current term, or a pre-vote request of a newer term.
    mutating func decideVote(_ request: VoteRequest, of message: Message) {
        // A member votes even if its own log does not list it as a voter, because the candidate's log may be newer
        // (thesis, section 4.2.3).
        let mayVote: Bool
        if request.kind == .preVote {
            mayVote = message.term > term && !hasRecentLeaderContact
        } else {
            mayVote =
                hardState.vote == message.from || (hardState.vote == nil && leader == nil)
                || plantedBugs.contains(.votesTwice)
        }
        let isGranted =
            mayVote && LogEnd(term: request.lastTerm, index: request.lastIndex) >= erasedLogEnd
            && (log.isUpToDate(lastIndex: request.lastIndex, term: request.lastTerm)
                || plantedBugs.contains(.ignoresOlderLog))
        if isGranted, request.kind != .preVote {
            hardState.vote = message.from
            restartElectionTimer()
        }
        if isGranted, request.kind == .preVote, defersToOtherCandidates { breakTie(for: message.from, request) }
        let answerTerm = isGranted ? message.term : term
        send(.voteResponse(kind: request.kind, isGranted: isGranted), to: message.from, term: answerTerm)
    }

    /// Breaks a tie between two pre-candidates in favour of the longer log, or else the lower ID.
    private mutating func breakTie(for other: RaftMemberID, _ request: VoteRequest) {
        switch state {
        case .follower: restartElectionTimer()
        case .candidate(.preVote, _) where other < id || request.lastIndex > log.lastIndex:
            becomeFollower(term: term, leader: nil)
        case .candidate, .leader: break
        }
    }

    /// Counts a vote, once per voter.
    mutating func countVote(_ kind: VoteRequest.Kind, isGranted: Bool, from voter: RaftMemberID) {
        guard case .candidate(let ownKind, var votes) = state, ownKind == kind, votes[voter] == nil else { return }
        votes[voter] = isGranted
        state = .candidate(kind: ownKind, votes: votes)
        switch result(of: votes) {
        case .pending: break
        case .won: win(kind)
        case .lost: becomeFollower(term: term, leader: nil)
        }
    }
}
