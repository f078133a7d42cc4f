package import ClusterModel
package import ClusterState
package import Replication
package import Transport

// Checks before an agent executes a request of the leader.
extension Replica {
    /// Throws unless the caller is a Raft voter, since only a voter can be the leader.
    package nonisolated func requireVoter(_ call: RPCCall) async throws {
        let caller = try call.request.callingNode()
        guard await !isVoter(caller) else { return }
        throw RPCFailure(
            .forbidden,
            "node \(caller) is not a voter, and only a leader may request machines and certificates",
            isSafeToRetry: true
        )
    }

    /// Waits until the local state contains the record that the leader refers to, since followers lag slightly.
    package nonisolated func state(on node: NodeID, with hasRecord: (ClusterState) -> Bool) async throws -> ClusterState
    {
        if let state = try await wait(within: .seconds(3), until: { hasRecord($0) }) { return state }
        throw RPCFailure(.unavailable, "node \(node) has not learned of this from the leader yet", isSafeToRetry: true)
    }
}
