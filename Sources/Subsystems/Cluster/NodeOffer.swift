package import ClusterModel
import ClusterState
import Placement

/// The resources and properties that a node offers to jobs.
package struct NodeOffer: Sendable {
    package var vcpus: VCPUCount
    package var memory: ByteCount
    var deviceCount: Int
    /// The kind of each GPU.
    package var gpus: [GPUKind]?
    /// Returns the current GPU devices, which override `gpus`; nil if the GPUs are not monitored.
    package var gpuDevices: @Sendable () -> [GPUDevice]? = { nil }
    var takesJobs: Bool
    /// The network of containers that have their own address.
    package var network: NodeNetwork?
    /// The platform properties that checkpoints from this node depend on.
    package var platform: NodePlatform?
    /// Whether the disk has space for another container.
    package var hasDiskSpace: @Sendable () -> Bool = { true }
    /// Whether the leader may give the node a vote.
    package var mayVote: Bool
    /// Whether the node renews the certificates of others.
    package var isIssuer = false
    /// Returns the labels that can change at run time, such as the label for lacking space for checkpoint copies.
    package var transientLabels: @Sendable () -> [Label] = { [] }

    package init(
        vcpus: VCPUCount,
        memory: ByteCount,
        deviceCount: Int,
        takesJobs: Bool,
        network: NodeNetwork? = nil,
        platform: NodePlatform? = nil,
        hasDiskSpace: @escaping @Sendable () -> Bool = { true },
        mayVote: Bool,
        isIssuer: Bool = false,
        transientLabels: @escaping @Sendable () -> [Label] = { [] }
    ) {
        self.vcpus = vcpus
        self.memory = memory
        self.deviceCount = deviceCount
        self.takesJobs = takesJobs
        self.network = network
        self.platform = platform
        self.hasDiskSpace = hasDiskSpace
        self.mayVote = mayVote
        self.isIssuer = isIssuer
        self.transientLabels = transientLabels
    }

    /// The offer as node labels.
    func labels(isFull: Bool) -> [Label] {
        transientLabels() + (isFull ? [UnschedulableReason.fullDiskLabel] : [])
            + Self.labels(isIssuer: isIssuer, mayVote: mayVote)
    }

    /// The permanent labels.
    package static func labels(isIssuer: Bool, mayVote: Bool) -> [Label] {
        (isIssuer ? [NodeRecord.issuerLabel] : []) + (mayVote ? [] : [nonVoterLabel])
    }

    /// The label of a node that must never become a voter.
    package static let nonVoterLabel: Label = NodeRecord.nonVoterLabel
}
