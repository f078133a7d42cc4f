package import ClusterModel
import StateCore

/// A node's identity, resources and scheduling status.
///
/// A record is a single reference, so that lists of thousands of nodes are cheap to copy, filter and compare.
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

    private final class Box: Sendable {
        let fields: Fields

        init(_ fields: Fields) { self.fields = fields }
    }

    private var box: Box

    var fields: Fields {
        get { box.fields }
        set { box = Box(newValue) }
    }

    /// The node's name.
    package var node: NodeID { box.fields.node }
    /// The node's number in the Raft group; never 0.
    package var member: UInt64 { box.fields.member }
    /// The site that the node belongs to.
    package var site: SiteID { box.fields.site }
    /// Whether the node is a worker or a gateway.
    package var role: NodeRole { box.fields.role }
    /// Set only for a node that a user owns.
    package var owner: NodeOwner? { box.fields.owner }
    /// The `host:port` at which other agents reach the node.
    ///
    /// A user-owned node is reached through its ``uplink`` instead.
    package var address: String { box.fields.address }
    /// vCPUs that jobs may use.
    package var vcpus: VCPUCount { box.fields.vcpus }
    /// Memory that jobs may use.
    package var memory: ByteCount { box.fields.memory }
    /// GPU devices that jobs may use.
    package var deviceCount: Int { box.fields.deviceCount }
    /// The model and memory of each GPU; nil without GPUs.
    package var gpus: [GPUKind]? { box.fields.gpus }
    /// The GPUs with their IDs and health.
    ///
    /// Nil before state format 10, in which case the node assigns GPUs to jobs itself.
    package var gpuDevices: [GPUDevice]? { box.fields.gpuDevices }
    /// Labels and queues from the administrators' settings, copied here so that placement needs only this record.
    var givenLabels: [Label]? { box.fields.givenLabels }
    var queues: [QueueID]? { box.fields.queues }
    /// The placement order among autoscaled machines, lowest first; nil for a permanent node.
    package var machineRank: Int? { box.fields.machineRank }
    /// Whether the node starts containers: it has `limits.schedulesJobs`, and its disk is not full.
    package var takesJobs: Bool { box.fields.takesJobs }
    /// The network for containers with their own IP address, if the node has one.
    package var network: NodeNetwork? { box.fields.network }
    /// The CPU features and kernel that checkpoints depend on.
    package var platform: NodePlatform? { box.fields.platform }
    /// The labels that the agent reports, sorted by key.
    package var labels: [Label] { box.fields.labels }
    /// The agent's release number, for display.
    package var version: String { box.fields.version }
    /// The newest state format that the node's agent supports.
    package var speaks: Int { box.fields.speaks }
    /// The node's place in its lifecycle.
    package var state: State { box.fields.state }
    /// Whether the node is unschedulable.
    package var isCordoned: Bool { box.fields.isCordoned }
    /// Whether the node is being drained.
    ///
    /// A draining node is also cordoned.
    package var isDraining: Bool { box.fields.isDraining }
    /// When it first registered.
    package var joined: Timestamp { box.fields.joined }
    /// When the node entered its current state.
    package var since: Timestamp { box.fields.since }
    /// A message that explains the node's state; may be empty.
    package var reason: String { box.fields.reason }

    package init(_ registration: NodeRegistration) { box = Box(Fields(registration)) }

    package init(from decoder: any Decoder) throws { box = Box(try Fields(from: decoder)) }

    package func encode(to encoder: any Encoder) throws { try box.fields.encode(to: encoder) }

    package static func == (left: Self, right: Self) -> Bool { left.box === right.box || left.fields == right.fields }

    mutating func update(_ registration: NodeRegistration) {
        var updated = Fields(registration)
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
        fields = updated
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

extension NodeRecord {
    /// The stored properties of a record.
    struct Fields: Sendable, Codable, Equatable {
        let node: NodeID
        var member: UInt64
        var site: SiteID
        var role: NodeRole
        var owner: NodeOwner?
        var address: String
        var vcpus: VCPUCount
        var memory: ByteCount
        var deviceCount: Int
        var gpus: [GPUKind]?
        var gpuDevices: [GPUDevice]?
        var givenLabels: [Label]?
        var queues: [QueueID]?
        var machineRank: Int?
        var takesJobs: Bool
        var network: NodeNetwork?
        var platform: NodePlatform?
        var labels: [Label]
        var version: String
        var speaks: Int
        var state: State
        var isCordoned = false
        var isDraining = false
        var joined: Timestamp
        var since: Timestamp
        var reason = ""

        init(_ registration: NodeRegistration) {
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
    }
}
