package import ClusterModel

/// The status of the group, for display and for the layers above Raft.
extension RaftNode {
    /// When a leader with a quorum was last known to exist; nil if there has been none since startup.
    ///
    /// On the leader, this is when a quorum last replied. On other members it is when the leader's last message
    /// arrived; the leader's own contact with a quorum may be up to one election timeout older.
    package var lastLeaderContact: Instant? { isLeader ? lastQuorumContact : leaderContact }

    /// The time from which the leader counts as silent.
    ///
    /// This is the last contact or, if later, the end of a pause in requests that this learner announced to the leader.
    package var leaderHeardUntil: Instant? { lastLeaderContact.map { max($0, pauseEnd ?? $0) } }

    /// The term of an entry; nil when the log does not hold it.
    package func term(at index: LogIndex) -> Term? { log.term(at: index) }

    /// The leader's status of the other members, sorted by ID; empty unless this member leads.
    package var peers: [PeerStatus] {
        guard case .leader(let leader) = state else { return [] }
        return leader.progress.filter { $0.id != id }.map {
            PeerStatus(
                id: $0.id,
                match: $0.match,
                lastContact: $0.lastContact,
                silentSince: $0.silentSince,
                receivesSnapshot: $0.receivesSnapshot,
                roundTrip: $0.roundTrip.shortest
            )
        }
    }
}

/// One other member as its leader sees it.
package struct PeerStatus: Sendable, Equatable {
    package var id: RaftMemberID
    /// The last entry that the member has acknowledged as durable.
    package var match: LogIndex
    /// When the member last replied.
    ///
    /// Until its first reply, this is when it was added or when this leader was elected.
    package var lastContact: ContinuousClock.Instant
    /// The time from which the member counts as silent: its last contact, or the end of a pause that it announced.
    package var silentSince: ContinuousClock.Instant
    /// Whether it is being sent a snapshot.
    package var receivesSnapshot: Bool
    /// The minimum recent round-trip time to the member; nil until it has answered three heartbeats.
    package var roundTrip: Duration?
}
