import Raft
import Storage

extension StoredState {
    /// Whether this is the log of a single-node cluster; false for an empty store.
    package func isSingleNodeCluster() throws -> Bool {
        guard view.count <= 1 else { return false }
        // The earliest releases were single-node only, and stored no Raft terms.
        guard let member, hardState != nil else { return nextIndex > 1 }
        let persisted = try ReplicaDisk.persistedState(self)
        var membership = persisted.snapshot.metadata.membership
        for case .membership(let next, _) in persisted.entries.map(\.payload) { membership = next }
        return membership.isSoleMember(RaftMemberID(rawValue: member))
    }
}
