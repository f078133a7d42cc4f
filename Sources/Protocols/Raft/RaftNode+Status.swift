package import ClusterModel

/// The status of the group, for display and for the layers above Raft.
extension RaftNode {
    /// When a leader with a quorum was last known to exist; nil when that was never so since the start.
    ///
    /// On the leader, this is the last reply of a quorum. On others it is the leader's last message, whose quorum may
    /// be one election timeout older.
    package var lastLeaderContact: Instant? { isLeader ? quorumContact : leaderContact }

    /// The start of the leader's silence: the last contact, or the end of a pause that this member announced.
    package var leaderHeardUntil: Instant? { lastLeaderContact.map { max($0, pauseEnd ?? $0) } }

    /// The term of an entry; nil when the log does not hold it.
    package func term(at index: LogIndex) -> Term? { log.term(at: index) }

    /// What the leader knows about the others, sorted by their numbers; empty on members that do not lead.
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
    /// The last entry that it has on disk, as far as it said.
    package var match: LogIndex
    /// When it last answered; when it became a member or this leader's term began, if it has not since.
    package var contact: ContinuousClock.Instant
    /// The start of its silence: the last contact, or the end of a pause that it announced.
    package var heardUntil: ContinuousClock.Instant
    /// Whether it is being sent a snapshot.
    package var receivesSnapshot: Bool
    /// The shortest of the latest round trips to it; nil before a few heartbeats were answered.
    package var roundTrip: Duration?
}
