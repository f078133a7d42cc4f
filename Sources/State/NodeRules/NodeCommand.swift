package import ClusterModel
import StateCore

/// Changes the cluster's nodes, and whether they are schedulable.
package enum NodeCommand: SubsystemCommand {
    /// Registers a node and its resources; it is idempotent.
    case registerNode(NodeRegistration)
    /// Renames the node of a single-node cluster in all jobs and checkpoints, before it registers under its new name.
    ///
    /// Needs state format 10.
    case renameNode(to: NodeID, time: Timestamp)
    /// Removes a node permanently.
    case nodeLeft(NodeDeparture)
    /// Declares a node lost after its lease has expired, so that none of its containers can still run.
    case nodeLost(node: NodeID, reason: String, time: Timestamp)
    /// Marks a node as unschedulable.
    case cordon(node: NodeID, by: UserID, time: Timestamp)
    /// Cordons a node, unassigns its jobs that have not started, and lets the others finish.
    ///
    /// With `restartsJobs`, running jobs are stopped and restarted elsewhere if their `checkpoint.recovery` allows it.
    case drain(node: NodeID, restartsJobs: Bool, by: UserID, time: Timestamp)
    /// Ends both `cordon` and `drain`.
    case undrain(node: NodeID, by: UserID, time: Timestamp)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case registerNode, nodeLeft, nodeLost, cordon, drain, undrain, renameNode
    }

    package var requiredVersion: Int {
        switch self {
        case .renameNode: 10
        case .registerNode(let registration) where registration.owner != nil: 10
        case .registerNode(let registration) where registration.gpuDevices != nil: 10
        case .registerNode(let registration) where registration.gpus != nil: 9
        case .registerNode(let registration) where registration.platform != nil: 6
        case .registerNode(let registration) where registration.network != nil: 5
        case .registerNode, .nodeLeft, .nodeLost, .cordon, .drain, .undrain: StateVersion.oldest
        }
    }

    package var time: Timestamp? {
        switch self {
        case .nodeLost(_, _, let time), .cordon(_, _, let time), .drain(_, _, _, let time), .undrain(_, _, let time):
            time
        case .registerNode(let registration): registration.time
        case .nodeLeft(let departure): departure.time
        case .renameNode(_, let time): time
        }
    }
}

/// A node's description of itself, sent when it joins, becomes ready or changes.
package struct NodeRegistration: Sendable, Codable, Equatable {
    package var node: NodeID
    /// The node's Raft member ID, never 0; see `ClusterState.nextMember`.
    package var member: UInt64
    package var site: SiteID
    package var role: NodeRole
    /// Set only for a node that a user owns.
    package var owner: NodeOwner?
    /// `host:port`, at most 300 characters.
    package var address: String
    /// vCPUs that jobs may use.
    package var vcpus: VCPUCount
    /// Memory that jobs may use.
    package var memory: ByteCount
    /// GPU devices that jobs may use; at most 4096.
    package var deviceCount: Int
    /// The model and memory of each GPU.
    package var gpus: [GPUKind]?
    /// The GPUs with their IDs and health.
    package var gpuDevices: [GPUDevice]?
    /// Whether the node also runs jobs that do not select it explicitly by name or role.
    package var takesJobs: Bool
    /// The network for containers with their own IP address.
    package var network: NodeNetwork?
    /// The CPU features and kernel that checkpoints depend on.
    package var platform: NodePlatform?
    /// The node's labels: at most 64, with unique keys.
    package var labels: [Label]
    /// The agent's release number, for display.
    package var version: String
    /// The newest state version that the node's agent knows.
    package var speaks: Int
    /// Whether the node has caught up with the log and can run jobs.
    ///
    /// An active node stays active even if this is false later.
    package var isReady: Bool
    package var time: Timestamp

    /// Does not validate the values; `apply(_:)` does.
    package init(
        node: NodeID,
        member: UInt64,
        site: SiteID,
        role: NodeRole = .worker,
        address: String,
        vcpus: VCPUCount,
        memory: ByteCount,
        deviceCount: Int = 0,
        takesJobs: Bool = true,
        network: NodeNetwork? = nil,
        platform: NodePlatform? = nil,
        labels: [Label] = [],
        version: String = productVersion,
        speaks: Int = StateVersion.newest,
        isReady: Bool = true,
        time: Timestamp
    ) {
        self.node = node
        self.member = member
        self.site = site
        self.role = role
        self.address = address
        self.vcpus = vcpus
        self.memory = memory
        self.deviceCount = deviceCount
        self.takesJobs = takesJobs
        self.network = network
        self.platform = platform
        self.labels = labels.sorted { $0.key < $1.key }
        self.version = version
        self.speaks = speaks
        self.isReady = isReady
        self.time = time
    }

    /// The registration without the fields that the given state format lacks; the node registers again after an
    /// upgrade.
    package func reduced(to version: Int) -> NodeRegistration {
        var reduced = self
        if !StateFeature.gpuDevices.exists(in: version) { reduced.gpuDevices = nil }
        if !StateFeature.gpuModels.exists(in: version) { reduced.gpus = nil }
        if !StateFeature.pageSizes.exists(in: version) { reduced.platform?.largePageBytes = nil }
        if !StateFeature.nodePlatforms.exists(in: version) { reduced.platform = nil }
        if !StateFeature.nodeNetworks.exists(in: version) { reduced.network = nil }
        return reduced
    }
}

/// The permanent removal of a node.
package struct NodeDeparture: Sendable, Codable, Equatable {
    package var node: NodeID
    /// The administrator who removes it; nil when it leaves by itself.
    package var by: UserID?
    /// Whether the node may leave although it has the only copy of some data.
    package var abandonsCheckpoints: Bool
    package var time: Timestamp

    package init(node: NodeID, by: UserID? = nil, abandonsCheckpoints: Bool = false, time: Timestamp) {
        self.node = node
        self.by = by
        self.abandonsCheckpoints = abandonsCheckpoints
        self.time = time
    }
}
