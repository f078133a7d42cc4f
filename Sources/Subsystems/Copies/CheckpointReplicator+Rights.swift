import ClusterModel
import ClusterState
import Peers
import Replication
import Transport

extension CheckpointReplicator {
    /// Refuses to send a checkpoint to any node, even the leader, outside the sites allowed to hold the job's data.
    nonisolated func requireResidency(of id: JobID, for call: RPCCall) async throws {
        if let job = try await replica.job(id) { try await replica.requireResidency(of: job, on: node, for: call) }
    }

    /// Refuses to send a checkpoint to a node that will neither store a copy of it nor run its job.
    ///
    /// Encryption is not enough: before state format 8, every node had the key. A checkpoint that is still being
    /// written is exempt, because it is encrypted with its job's own key and is sent before the leader has chosen the
    /// nodes that will store it. A user-owned node (`isOwned`) must still be allowed to hold the job's checkpoints.
    nonisolated func requireCheckpointAccess(of caller: NodeID, isOwned: Bool, for request: CopyRequest) async throws {
        guard !request.isGrowing || isOwned else { return }
        let query = CheckpointAccessQuery(
            job: request.job,
            generation: request.generation,
            isGrowing: request.isGrowing,
            caller: caller,
            isOwned: isOwned
        )
        // The caller may have learned of its assignment first, so a full replica waits and a worker asks the leader.
        let timeout: Duration = await replica.isWorkerView ? .zero : .seconds(2)
        let allowingState = try await replica.wait(within: timeout) { state in
            await replica.isVoter(caller) && !isOwned || query.answer(in: state, for: node)
        }
        if allowingState != nil { return }
        if try await replica.answer(query, for: node) { return }
        throw RPCFailure(
            .forbidden,
            "node \(caller) is not assigned to keep this checkpoint or to run its job"
        )
    }
}
