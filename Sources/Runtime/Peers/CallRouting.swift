package import ClusterModel
package import ClusterState
package import Replication

/// The leader, as far as this agent knows.
package enum KnownLeader: Sendable, Equatable {
    case here
    case at(NodeID)
    /// No leader is known; the counts show whether a quorum is reachable.
    case unknown(votersAnswering: Int, voterCount: Int)
}

/// Which node holds a job.
package enum JobLocation: Sendable, Equatable {
    case here
    case at(NodeID)
    /// The job runs on a node with a view, which has its output but not its history.
    case onWorker(NodeID)
    /// The job is known, but it is not on any node that could answer the call.
    case nobody
    /// This agent does not know the job, or the reference is ambiguous.
    case unknown
}

/// The cluster information that the router needs.
package protocol CallRouting: Sendable {
    /// The current leader.
    func leader() async -> KnownLeader

    /// Whether this agent has confirmed its leadership and applied every acknowledged write (a linearizable read).
    func isUpToDate() async -> Bool

    /// The time since this agent last heard from a leader; nil unless that is longer than a normal election.
    func leaderlessTime() async -> Duration?

    /// Throws an `RPCFailure` that names the nodes to upgrade, unless all nodes run this release.
    func requireNewestFormat() async throws

    /// Whether a node is at another site that the leader has marked as partitioned.
    func isPartitioned(_ node: NodeID) async -> Bool
    /// Resolves a job's name or ID for a viewer, and returns the node that holds the job.
    func holder(ofJob reference: String, for viewer: Viewer) async -> JobLocation

    /// The requests per second that a user without the admin role may make; nil when there is no limit.
    func requestRate() async -> Int?

    /// This agent's replica if it is a worker's view; nil on full replicas and owned nodes.
    func workerView() async -> Replica?

    /// Whether a node is a voter or a standby.
    func isFullReplica(_ node: NodeID) async -> Bool

    /// What a worker sees with its own certificate.
    func viewer(ofWorker node: NodeID) async -> Viewer
}
