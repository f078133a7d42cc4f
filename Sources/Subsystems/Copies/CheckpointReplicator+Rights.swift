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
        // Retry, because the caller may have applied the log entry with its assignment before this node has.
        for _ in 0..<100 {
            let state = await replica.state
            let job = state.job(request.job)
            if isOwned {
                guard let job, let record = state.node(caller), record.owner != nil, record.mayHoldCheckpoints(of: job)
                else {
                    break
                }
                if request.isGrowing { return }
            }
            let allowedNodes = job?.checkpoint(request.generation).map { $0.holders + $0.wantedCopies } ?? []
            if !state.mayUse(.attributedCommands) || allowedNodes.contains(caller)
                || job?.isReportable(by: caller) == true
            {
                return
            }
            let clones = state.activeJobs(on: caller).lazy.filter { $0.node == caller }
            if clones.contains(where: { state.cloneSource(for: $0)?.job == request.job }) { return }
            if await replica.isVoter(caller) { return }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw RPCFailure(
            .forbidden,
            "node \(caller) is not assigned to keep this checkpoint or to run its job"
        )
    }
}
