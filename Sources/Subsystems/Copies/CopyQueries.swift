package import ClusterState
import JobModel
import Placement

/// What a worker with a view asks the leader about checkpoints.
package enum CopyQueries {
    /// The queries that the leader must answer.
    package static let all: [any StateQuery.Type] = [
        CheckpointVerdictQuery.self, LikelyHoldersQuery.self, CheckpointAccessQuery.self,
    ]
}

/// Whether the cluster wants a checkpoint that is on the node's disk.
struct CheckpointVerdictQuery: StateQuery {
    static let name = "checkpointVerdict"
    let job: JobID
    let generation: CheckpointGeneration
    let taken: Timestamp
    let wasKnown: Bool

    func answer(in state: ClusterState, for node: NodeID) -> DataVerdict {
        state.verdict(onCheckpoint: generation, of: job, taken: taken, on: node, wasKnown: wasKnown)
    }
}

/// The nodes that will probably keep copies of a checkpoint that is being written.
struct LikelyHoldersQuery: StateQuery {
    static let name = "likelyHolders"
    let job: JobID
    let generation: CheckpointGeneration
    let time: Timestamp

    func answer(in state: ClusterState, for node: NodeID) -> [NodeID] {
        state.job(job).map { CopyPlan().likelyHolders(of: $0, taking: generation, in: state, now: time) } ?? []
    }
}

/// Whether another node may fetch a checkpoint because it keeps a copy, runs the job or starts a clone of it.
struct CheckpointAccessQuery: StateQuery {
    static let name = "checkpointAccess"
    let job: JobID
    let generation: CheckpointGeneration
    let isGrowing: Bool
    let caller: NodeID
    let isOwned: Bool

    func answer(in state: ClusterState, for node: NodeID) -> Bool {
        let record = state.job(job)
        if isOwned {
            guard let record, let other = state.node(caller), other.owner != nil, other.mayHoldCheckpoints(of: record)
            else { return false }
            if isGrowing { return true }
        }
        let allowedNodes = record?.checkpoint(generation).map { $0.holders + $0.wantedCopies } ?? []
        if allowedNodes.contains(caller) || record?.isReportable(by: caller) == true { return true }
        return state.activeJobs(on: caller).contains { $0.node == caller && state.cloneSource(for: $0)?.job == job }
    }
}
