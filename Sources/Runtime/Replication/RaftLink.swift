package import Raft

/// How a replica reaches the other members of its group.
package protocol RaftLink: Sendable {
    /// Sends messages to their receivers, in order for each receiver but without a guarantee of delivery.
    func send(_ messages: [Raft.Message])

    /// Forwards proposals to the leader, which appends them in order and then replies.
    ///
    /// - Throws: ``ForwardingError``.
    func propose(_ proposals: [[UInt8]], to leader: RaftMemberID) async throws(ForwardingError) -> RaftLogPosition
}

/// The position of proposals in the log.
///
/// They are committed if the entry applied at that index has this term, and lost otherwise.
package struct RaftLogPosition: Sendable, Equatable {
    /// The leader's term when it appended them.
    package var term: UInt64
    /// The index of the last proposal.
    package var lastIndex: UInt64

    package init(term: UInt64, lastIndex: UInt64) {
        self.term = term
        self.lastIndex = lastIndex
    }
}

/// Why forwarding proposals failed.
package enum ForwardingError: Error, Sendable, Equatable {
    /// They were not appended, and are safe to retry.
    case notAppended(String)
    /// They may be in the leader's log, or on the way there.
    case unknown(String)
}

/// A placeholder link for a single-node cluster.
package struct NoLink: RaftLink {
    package func send(_ messages: [Raft.Message]) {}

    package func propose(
        _ proposals: [[UInt8]],
        to leader: RaftMemberID
    ) async throws(ForwardingError) -> RaftLogPosition {
        throw .notAppended("this agent has no link to other agents")
    }
}
