package import ClusterModel

/// One message between two members.
///
/// `proto/raft.md` specifies the encoding. The caller transports messages, and may lose, delay, duplicate or reorder
/// them.
package struct Message: Sendable, Equatable {
    package var from: RaftMemberID
    package var to: RaftMemberID
    /// The sender's term.
    ///
    /// A pre-vote request or granted pre-vote carries the term that the candidate would start instead.
    package var term: Term
    package var body: Body

    package init(from: RaftMemberID, to: RaftMemberID, term: Term, body: Body) {
        self.from = from
        self.to = to
        self.term = term
        self.body = body
    }

    /// The type and payload of a message.
    package enum Body: Sendable, Equatable {
        /// RequestVote (Raft, figure 2).
        case voteRequest(VoteRequest)
        case voteResponse(kind: VoteRequest.Kind, isGranted: Bool)
        /// AppendEntries (Raft, figure 2).
        case append(Append)
        case appendResponse(round: UInt64, outcome: AppendOutcome)
        /// AppendEntries without entries or a log position; the receiver has all entries up to `commit`.
        ///
        /// The leader numbers its heartbeat broadcasts (rounds). A heartbeat with round 0 only announces the commit
        /// index, and gets no reply.
        case heartbeat(commit: LogIndex, round: UInt64)
        /// A heartbeat from an idle leader, which sends the next after `RaftConfiguration.learnerHeartbeatInterval`.
        case quiescentHeartbeat(commit: LogIndex, round: UInt64)
        case heartbeatResponse(round: UInt64)
        /// InstallSnapshot (Raft, figure 13).
        case snapshotChunk(SnapshotChunk)
        /// Acknowledges the first `byteCount` bytes of the snapshot at `index`.
        case snapshotResponse(index: LogIndex, byteCount: UInt64, round: UInt64)
        /// TimeoutNow: stand for election at once (thesis, section 3.10).
        case timeoutNow
        /// Proposals that a follower forwards to the leader.
        case proposals([[UInt8]])
    }
}

/// Asks for a vote.
package struct VoteRequest: Sendable, Equatable {
    /// The type of an election.
    package enum Kind: UInt8, Sendable, CaseIterable {
        /// Asks whether the receiver would grant a vote, without changing any term or vote (thesis, section 9.6).
        case preVote = 0
        case vote = 1
        /// An election that the leader requested, in which voters ignore the leader's lease (thesis, section 4.2.3).
        case transfer = 2
    }

    package var kind: Kind
    /// The candidate's last entry (Raft, section 5.4.1).
    package var lastIndex: LogIndex
    package var lastTerm: Term
}

/// Entries for a follower's log.
package struct Append: Sendable, Equatable {
    /// The index just before `entries`, which the follower's log must contain.
    package var previousIndex: LogIndex
    package var previousTerm: Term
    package var commit: LogIndex
    /// The latest heartbeat round at the time of sending.
    ///
    /// A reply proves that the follower still accepted this leader after that round began.
    package var round: UInt64
    /// Consecutive entries, starting at `previousIndex + 1`.
    package var entries: [Entry]
}

/// The result of an append.
package enum AppendOutcome: Sendable, Equatable {
    /// The follower's log matches the leader's and is durable up to this index.
    case matches(LogIndex)
    /// The follower's log does not match at `previousIndex`.
    ///
    /// The hint is the follower's last entry up to that index whose term is at most the append's `previousTerm`.
    case rejected(previousIndex: LogIndex, hintIndex: LogIndex, hintTerm: Term)
}

/// A part of a snapshot.
package struct SnapshotChunk: Sendable, Equatable {
    package var metadata: SnapshotMetadata
    /// The size of the whole snapshot.
    package var totalByteCount: UInt64
    /// Where the chunk begins.
    package var offset: UInt64
    /// The snapshot's data from `offset`, at most `snapshotChunkBytes`.
    ///
    /// It is empty only for an empty snapshot.
    package var bytes: [UInt8]
    /// The latest heartbeat round at the time of sending, which the reply echoes to confirm the sender's leadership.
    package var round: UInt64
}
