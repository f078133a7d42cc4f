package import ClusterModel
package import StateCore

/// A node's identity, resources and scheduling status.
package struct NodeRecord: Sendable, Codable, Equatable {
    /// The lifecycle state of a node.
    package enum State: String, Sendable, Codable, CaseIterable {
        /// Admitted to the cluster; has not said yet that it is ready.
        case joining
        /// Ready; the only state in which containers may be begun there.
        case active
        /// Its lease has expired, so none of its containers runs; it may come back.
        case lost
        /// Gone permanently; the name is free.
        case left

        /// Whether the node is neither lost nor removed.
        package var isLive: Bool { self == .joining || self == .active }
    }

    package let node: NodeID
    /// The node's number in the Raft group; never 0.
    package internal(set) var member: UInt64
    package internal(set) var site: SiteID
    package internal(set) var role: NodeRole
    /// Set only for a node that a user owns.
    ///
    /// Stored since state format 10.
    package internal(set) var owner: NodeOwner?
    /// The `host:port` at which other agents reach the node.
    ///
    /// A user-owned node is reached through its ``uplink`` instead.
    package internal(set) var address: String
    /// vCPUs that jobs may use.
    package internal(set) var vcpus: VCPUCount
    /// Memory that jobs may use.
    package internal(set) var memory: ByteCount
    /// GPU devices that jobs may use.
    package internal(set) var deviceCount: Int
    /// The model and memory of each GPU; nil without GPUs.
    ///
    /// Stored since state format 9.
    package internal(set) var gpus: [GPUKind]?
    /// The GPUs with their IDs and health.
    ///
    /// Nil before state format 10, in which case the node assigns GPUs to jobs itself.
    package internal(set) var gpuDevices: [GPUDevice]?
    /// Labels and queues from the administrators' settings, copied here so that placement needs only this record.
    var givenLabels: [Label]?
    var queues: [QueueID]?
    /// The placement order among autoscaled machines, lowest first; nil for a permanent node.
    package internal(set) var machineRank: Int?
    /// Whether the node starts containers: it has `limits.schedulesJobs`, and its disk is not full.
    package internal(set) var takesJobs: Bool
    /// The network for containers with their own IP address, if the node has one.
    ///
    /// Stored since state format 5.
    package internal(set) var network: NodeNetwork?
    /// The CPU features and kernel that checkpoints depend on.
    ///
    /// Stored since state format 6.
    package internal(set) var platform: NodePlatform?
    /// The labels that the agent reports, sorted by key.
    package internal(set) var labels: [Label]
    /// The agent's release number, for display.
    package internal(set) var version: String
    /// The newest state format that the node's agent supports.
    package internal(set) var speaks: Int
    package internal(set) var state: State
    /// Whether the node is unschedulable.
    package internal(set) var isCordoned = false
    /// Whether the node is being drained.
    ///
    /// A draining node is also cordoned.
    package internal(set) var isDraining = false
    /// When it first registered.
    package internal(set) var joined: Timestamp
    /// When the node entered its current state.
    package internal(set) var since: Timestamp
    /// A message that explains the node's state; may be empty.
    package internal(set) var reason = ""

    package init(_ registration: NodeRegistration) {
        node = registration.node
        member = registration.member
        site = registration.site
        role = registration.role
        owner = registration.owner
        address = registration.address
        vcpus = registration.vcpus
        memory = registration.memory
        deviceCount = registration.deviceCount
        gpus = registration.gpus
        gpuDevices = registration.gpuDevices
        takesJobs = registration.takesJobs
        network = registration.network
        platform = registration.platform
        labels = registration.labels
        version = registration.version
        speaks = registration.speaks
        state = registration.isReady ? .active : .joining
        joined = registration.time
        since = registration.time
    }

    /// Whether the node's agent has registered with a version that includes a feature.
    package func supports(_ feature: StateFeature) -> Bool { feature.exists(in: speaks) }

    mutating func update(_ registration: NodeRegistration) {
        var updated = NodeRecord(registration)
        if state == .active { updated.state = .active }
        updated.isCordoned = isCordoned
        updated.isDraining = isDraining
        updated.givenLabels = givenLabels
        updated.queues = queues
        updated.machineRank = machineRank
        if state != .left { updated.joined = joined }
        if state == .left {
            updated.isCordoned = false
            updated.isDraining = false
        }
        if updated.state == state {
            updated.since = since
            updated.reason = reason
        }
        self = updated
    }

    /// Whether new jobs may be assigned here.
    package var acceptsAssignments: Bool { state == .active && !isCordoned && !isDraining }

    /// The labels from the agent and from `godwit node label`.
    package var allLabels: [Label] { givenLabels.map { $0 + labels } ?? labels }

    /// Whether the node belongs to a queue, because it has all the labels that the queue selects.
    package func serves(_ queue: QueueID) -> Bool { queues?.contains(queue) ?? false }

    /// The number of the node's GPUs that match a model and memory requirement.
    package func gpuCount(of kind: GPUKind) -> Int { (gpuDevices?.map(\.kind) ?? gpus)?.count(where: kind.isMet) ?? 0 }

    /// The text of a label; nil when the node does not have it.
    package func label(_ key: String) -> String? { labels.first { $0.key == key }?.value }
}
