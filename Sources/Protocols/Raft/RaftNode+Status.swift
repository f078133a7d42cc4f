package import ClusterModel

/// The status of the group, for display and for the layers above Raft.
extension RaftNode {
    /// When a leader with a quorum was last known to exist; nil if there has been none since startup.
    ///
    /// On the leader, this is the last reply of a quorum. On others it is the leader's last message, whose quorum may
    /// be one election timeout older.
    package var lastLeaderContact: Instant? { isLeader ? quorumContact : leaderContact }

    /// The start of the leader's silence: the last contact, or the end of a pause that this member announced.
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
                contact: $0.contact,
                heardUntil: $0.heardUntil,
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
    package var contact: ContinuousClock.Instant
    /// The start of its silence: the last contact, or the end of a pause that it announced.
    package var heardUntil: ContinuousClock.Instant
    /// Whether it is being sent a snapshot.
    package var receivesSnapshot: Bool
    /// The shortest of the latest round trips to it; nil before a few heartbeats were answered.
    package var roundTrip: Duration?
}
