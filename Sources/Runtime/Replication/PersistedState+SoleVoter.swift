import Raft

extension PersistedState {
    /// Marks the whole log as committed if `member` was the only voter for all entries after the stored commit index.
    ///
    /// That index lags by one write, and a new leader advances it only by writing an entry, which a full disk prevents.
    /// The disk of a sole voter is a quorum, so no later leader can lack these entries.
    mutating func commitLog(ifSoleVoter member: RaftMemberID) {
        var memberships = [snapshot.metadata.membership]
        for entry in entries where entry.index > snapshot.metadata.index {
            guard case .membership(let membership, _) = entry.payload else { continue }
            if entry.index <= hardState.commit { memberships = [] }
            memberships.append(membership)
        }
        guard let last = entries.last, memberships.allSatisfy({ $0.voters == [member] && !$0.isJoint }) else { return }
        hardState.commit = max(hardState.commit, last.index)
    }
}
