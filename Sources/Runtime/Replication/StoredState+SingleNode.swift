package import ClusterState
import JobModel
import Raft
import Storage

extension StoredState {
    /// Whether this is the log of a single-node cluster; false for an empty store.
    ///
    /// It may replay the log, because only the state lists the workers.
    package func isSingleNodeCluster(with features: StateExtension) throws -> Bool {
        guard view.count <= 1 else { return false }
        // The earliest releases were single-node only, and stored no Raft terms.
        guard let member, hardState != nil else { return nextIndex > 1 }
        let persisted = try ReplicaDisk.persistedState(self)
        var membership = persisted.snapshot.metadata.membership
        for case .membership(let next, _) in persisted.entries.map(\.payload) { membership = next }
        guard membership.isSoleMember(RaftMemberID(rawValue: member)) else { return false }
        var state = try ClusterState(snapshot: persisted.snapshot.data, with: features)
        for case .proposal(let bytes) in persisted.entries.map(\.payload) {
            for logged in try SharedEntry.commands(in: bytes, with: features) { _ = state.apply(logged.command) }
        }
        return !state.hasWorkers(beside: RaftMemberID(rawValue: member))
    }
}

extension ClusterState {
    /// Whether the only member of a Raft group has workers; those that a recovery has left behind do not count.
    func hasWorkers(beside member: RaftMemberID) -> Bool {
        guard !awaitsMigration else { return false }
        return nodes.contains { record in
            guard record.owner == nil, record.state != .left, record.member != member.rawValue else { return false }
            guard let recovery else { return true }
            return (record.state.isLive || record.since > recovery.time) && !recovery.isFormerMember(record.member)
        }
    }
}
