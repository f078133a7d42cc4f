package import ClusterModel

/// The index of an entry in the log, from 1; 0 is the index before the first (Raft, section 5.3).
package typealias LogIndex = UInt64

extension Term {
    /// The term before the first election.
    package static let zero = Term(rawValue: 0)
    /// The following term, which a candidate starts when it stands for election.
    var next: Term { Term(rawValue: rawValue + 1) }
}

/// One entry of the replicated log (Raft, section 5.3).
package struct Entry: Sendable, Equatable {
    /// The content of an entry.
    package enum Payload: Sendable, Equatable {
        /// The no-op that a new leader appends to commit the entries of earlier terms (Raft, section 8).
        case empty
        /// Bytes that only the state machine understands.
        case proposal([UInt8])
        /// The membership from this entry on, with opaque data for the caller, such as names and addresses.
        case membership(Membership, context: [UInt8])
    }

    /// The term of the leader that appended the entry.
    package let term: Term
    /// The index in the log, from 1.
    package let index: LogIndex
    package let payload: Payload

    package init(term: Term, index: LogIndex, payload: Payload) {
        self.term = term
        self.index = index
        self.payload = payload
    }

    /// The size that counts against byte limits: the payload plus 24 bytes of overhead.
    package var byteCount: Int { 24 + payload.byteCount }
}

extension Entry.Payload {
    /// The payload size that counts against byte limits.
    package var byteCount: Int {
        switch self {
        case .empty: 0
        case .proposal(let bytes): bytes.count
        case .membership(let membership, let context): context.count + 8 * membership.totalListCount
        }
    }
}

/// The state that must be durable before a member replies (Raft, figure 2, "persistent state on all servers").
package struct HardState: Sendable, Equatable {
    package var term: Term
    package var vote: RaftMemberID?
    /// The commit index, stored so that a restarted member can apply committed entries immediately.
    ///
    /// It is only a hint, and may be lower than the actual commit index.
    package var commit: LogIndex

    package init(term: Term = .zero, vote: RaftMemberID? = nil, commit: LogIndex = 0) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}

/// Identifies the log prefix that a snapshot replaces (Raft, section 7).
package struct SnapshotMetadata: Sendable, Equatable {
    /// The last entry that the snapshot replaces, "last included index".
    package var index: LogIndex
    /// That entry's term.
    package var term: Term
    /// The membership in effect at `index`.
    package var membership: Membership

    package init(index: LogIndex, term: Term, membership: Membership) {
        self.index = index
        self.term = term
        self.membership = membership
    }
}

/// The state machine's state after `metadata.index`.
package struct Snapshot: Sendable, Equatable {
    package var metadata: SnapshotMetadata
    /// Bytes that only the state machine understands; at most `RaftConfiguration.snapshotByteLimit`.
    package var data: [UInt8]

    package init(metadata: SnapshotMetadata, data: [UInt8]) {
        self.metadata = metadata
        self.data = data
    }
}
