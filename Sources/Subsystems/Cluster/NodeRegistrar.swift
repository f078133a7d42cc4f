package import AgentConfiguration
import ClusterModel
import ClusterState
import Gossip
import Logging
import Peers
import Raft
import Replication
import SubsystemCore
import Synchronization

/// Keeps this node's advertised address, and its record in the replicated state, up to date.
package final class NodeRegistrar: Sendable {
    private let localNode: LocalNodeInfo
    private let replica: Replica
    private let fence: LeaderFence
    private let directory: PeerDirectory
    private let gossip: GossipService
    private let offer: NodeOffer
    /// Returns the agent through which an owned node is connected to the cluster.
    private let uplink: @Sendable () -> NodeID?
    private let logger: Logger
    private let now: @Sendable () -> Timestamp

    private let isRegistering = Mutex(false)
    /// Set on a gateway that chooses its own address.
    private let gatewayAddress = Mutex<GatewayAddress?>(nil)

    init(
        localNode: LocalNodeInfo,
        replica: Replica,
        fence: LeaderFence,
        directory: PeerDirectory,
        gossip: GossipService,
        offer: NodeOffer,
        uplink: @escaping @Sendable () -> NodeID?,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.localNode = localNode
        self.replica = replica
        self.fence = fence
        self.directory = directory
        self.gossip = gossip
        self.offer = offer
        self.uplink = uplink
        self.logger = logger
        self.now = now
    }

    // MARK: Address

    /// Sets the address at which other agents reach this one.
    ///
    /// With `choice`, a gateway later switches to its address on the network of its site's workers.
    package func setAdvertisedAddress(_ address: PeerAddress, choice: GatewayAddress? = nil) {
        gatewayAddress.withLock { $0 = choice }
        directory.ownAddress = address
        gossip.setAdvertisedAddress(address)
    }

    /// Advertises a different address from now on.
    package func changeAddress(to address: PeerAddress) {
        guard address != advertised else { return }
        directory.ownAddress = address
        gossip.setAdvertisedAddress(address)
        logger.notice("cluster.address.changed", metadata: ["address": "\(address.text())"])
    }

    /// Changes the address of a gateway if its workers are on another of its interfaces.
    private func reviewAddress() async {
        let records = await replica.state.members
        guard let current = advertised else { return }
        let newAddress = gatewayAddress.withLock { $0?.replacement(for: current, at: localNode.site, among: records) }
        if let newAddress { changeAddress(to: newAddress) }
    }

    /// The advertised address; nil until the agent listens.
    package var advertised: PeerAddress? { directory.ownAddress }
    private var address: String { advertised?.text() ?? "" }

    // MARK: Registration

    /// Updates this node's record without delaying the lease renewal.
    ///
    /// A registration can block for longer than a lease lasts, if this node or the leader cannot write its log.
    package func registerInBackground() async {
        guard await pendingRegistration() != nil, !isRegistering.withLock({ exchange(&$0, with: true) }) else {
            return
        }
        Task(name: "node.register") {
            await register()
            // Back off: a node that cannot write its log never sees its registration applied, and would flood the other
            // nodes' logs with retries.
            if await replica.lastFailure != nil { try? await Task.sleep(for: .seconds(30)) }
            isRegistering.withLock { $0 = false }
        }
    }

    /// Registers a single-node agent before it starts listening.
    ///
    /// If the write fails, ``ClusterNode/run()`` retries it.
    ///
    /// - Parameter expected: the address that it will listen on; a port that the kernel chooses is registered later.
    package func registerSingleNode(at expected: PeerAddress) async {
        directory.ownAddress = expected
        await register()
        directory.ownAddress = nil
    }

    /// The registration to propose if the node's record is out of date, for example after it was marked as lost.
    private func pendingRegistration() async -> NodeRegistration? {
        await reviewAddress()
        guard fence.mayRun, localNode.owner == nil || uplink() != nil else { return nil }
        let state = await replica.state
        let desired = registration(in: state)
        if let record = state.node(localNode.node), record.state == .active, record.member == desired.member,
            record.address == desired.address, record.site == desired.site, record.role == desired.role,
            record.vcpus == desired.vcpus, record.memory == desired.memory,
            record.deviceCount == desired.deviceCount, record.version == desired.version,
            record.speaks == desired.speaks,
            record.takesJobs == desired.takesJobs, record.labels == desired.labels, record.gpus == desired.gpus,
            record.gpuDevices == desired.gpuDevices,
            record.network == desired.network ?? state.network.offer(of: localNode.node),
            record.platform == desired.platform
        {
            return nil
        }
        // A node that has left must not register again with the same member ID. Its agent exits instead.
        if let record = state.node(localNode.node), record.state == .left, record.member == desired.member {
            return nil
        }
        return desired
    }

    /// Brings this node's record up to date.
    func register() async {
        guard let desired = await pendingRegistration() else { return }
        do {
            let state = await replica.state
            let isRenamed =
                state.nodes.allSatisfy { $0.member == desired.member } && state.needsRename(to: localNode.node)
            let rename: [Command] = isRenamed ? [.node(.renameNode(to: localNode.node, time: now()))] : []
            if let refusal = try await replica.propose(rename + [.node(.registerNode(desired))]).last?.refusal {
                logger.error("node.registration.refused", metadata: ["reason": "\(refusal)"])
            }
        } catch {
            logger.warning("node.registration.failed", metadata: ["error": "\(error)"])
        }
    }

    /// This node's registration, without the fields that the oldest member could not read.
    func registration(in state: ClusterState) -> NodeRegistration {
        // A standalone node never reports its disk as full. Its jobs have no other node to go to, and it reports the
        // lack of disk space on each job instead.
        let isFull = !state.isStandalone && !offer.hasDiskSpace()
        var registration = NodeRegistration(
            node: localNode.node,
            member: replica.member.rawValue,
            site: localNode.site,
            role: localNode.role,
            address: address,
            vcpus: offer.vcpus,
            memory: offer.memory,
            deviceCount: offer.deviceCount,
            takesJobs: offer.takesJobs && !isFull,
            network: offer.network,
            platform: offer.platform,
            labels: offer.labels(isFull: isFull),
            speaks: ClusterState.newestVersion,
            time: now()
        )
        registration.gpus = offer.gpus
        if let devices = offer.gpuDevices() {
            registration.deviceCount = devices.count
            registration.gpuDevices = devices.isEmpty ? nil : devices
            registration.gpus = registration.gpuDevices?.map(\.kind)
        }
        if let user = localNode.owner, let uplink = self.uplink() {
            registration = registration.owned(by: NodeOwner(user: user), through: uplink)
        }
        return registration.reduced(to: state.usableStateVersion)
    }
}
