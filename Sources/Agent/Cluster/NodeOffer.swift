import ClusterModel
import ClusterState
import Placement

/// What a node offers to jobs.
struct NodeOffer: Sendable {
    var vcpus: VCPUCount
    var memory: ByteCount
    var deviceCount: Int
    var takesJobs: Bool
    /// What containers with an address of their own get here.
    var network: NodeNetwork?
    /// What the memory of containers depends on here.
    var platform: NodePlatform?
    /// Whether there is room on the disk for another container now.
    var hasRoom: @Sendable () -> Bool = { true }
    /// Whether the leader may give the node a vote.
    var mayVote: Bool
    /// Whether the node renews the certificates of others.
    var isIssuer = false
    /// Labels that come and go: that there is no room for copies of checkpoints.
    var passingLabels: @Sendable () -> [JobSpecification.Label] = { [] }

    /// What of it the others see as labels, by key.
    var labels: [JobSpecification.Label] {
        passingLabels() + (hasRoom() ? [] : [Obstacle.fullDiskLabel])
            + Self.labels(isIssuer: isIssuer, mayVote: mayVote)
    }

    /// Labels that stay.
    static func labels(isIssuer: Bool, mayVote: Bool) -> [JobSpecification.Label] {
        (isIssuer ? [issues] : []) + (mayVote ? [] : [noVote])
    }

    /// The label by which the others know that a node renews certificates.
    static let issues = JobSpecification.Label(key: "godwit-issuer", value: "yes")
    /// The label by which the others know that a node wants no vote.
    static let noVote = JobSpecification.Label(key: "godwit-voter", value: "never")
}
