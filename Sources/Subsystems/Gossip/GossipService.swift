package import AgentConfiguration
import AgentMessages
package import SubsystemCore
package import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
package import Logging
package import NIO
package import Peers
package import Replication
package import SWIM
import ServiceLifecycle
import SwiftProtobuf
import Synchronization
package import Telemetry
import Transport

/// Runs gossip (SWIM) once the cluster has a second node and a keyring.
///
/// Gossip detects crashes within seconds. A suspect node gets no new jobs, and is shown to users. Gossip does not
/// decide which node may run a job; the leader's leases do.
package final class GossipService: Service, GossipStreams {
    private let nodeInfo: LocalNodeInfo
    private let replica: Replica
    private let peers: any PeerLink
    private let directory: PeerDirectory?
    private let crossSite: CrossSiteGossip?
    private let group: any EventLoopGroup
    private let profile: GossipConfiguration.Profile
    private let registry: MetricsRegistry
    private let logger: Logger
    private let now: @Sendable () -> Timestamp
    /// Returns the facts that this node gossips about itself, such as its capabilities and load.
    private let summary: @Sendable () async -> NodeFactsSummary

    private struct State {
        var address: PeerAddress?
        /// The address at which the pools were opened.
        var boundAddress: PeerAddress?
        var endpoint: MemberEndpoint?
        var pools: GossipPools?
        var hasLeft = false
        var suspects: (nodes: Set<NodeID>, until: ContinuousClock.Instant)?
        var contactCache = ContactCache()
        /// Numeric addresses of the nodes' names, so that a name is looked up once.
        var resolvedEndpoints: [String: MemberEndpoint] = [:]
        /// The node list last given to the pools, cached with the records that it was built from.
        var cachedNodes: (records: [NodeContact], nodes: [GossipNode], isComplete: Bool)?
    }

    /// How long the list of suspects is reused, for each member; the leader asks for it in every placement pass.
    private static let suspectsLifetimePerMember = Duration.microseconds(50)
    /// The interval between passes for each member, because a pass after a join visits all members.
    private static let periodPerMember = Duration.microseconds(300)

    private let state = Mutex(State())

    package init(
        nodeInfo: LocalNodeInfo,
        replica: Replica,
        peers: any PeerLink,
        directory: PeerDirectory? = nil,
        routes: (any PeerRoutes)?,
        group: any EventLoopGroup,
        profile: GossipConfiguration.Profile,
        registry: MetricsRegistry,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp,
        summary: @escaping @Sendable () async -> NodeFactsSummary
    ) {
        self.nodeInfo = nodeInfo
        self.replica = replica
        self.peers = peers
        self.directory = directory
        self.summary = summary
        self.profile = profile
        crossSite = routes.map { CrossSiteGossip(localNode: nodeInfo.node, site: nodeInfo.site, routes: $0) }
        self.group = group
        self.registry = registry
        self.logger = logger
        self.now = now
    }

    /// Records the address under which others reach this agent; datagrams use the same port.
    package func setAdvertisedAddress(_ address: PeerAddress) { state.withLock { $0.address = address } }

    /// The address that this agent advertises, as `HOST:PORT`; nil until it listens.
    package var advertisedAddress: String? { state.withLock { $0.address?.text() } }

    private var pools: GossipPools? { state.withLock { $0.pools } }

    /// Every node that gossip knows at any site, with its facts; empty while gossip is not running.
    func view() async -> [ObservedMember] { await pools?.view() ?? [] }

    /// Nodes that are suspect or dead, have left, or are at a partitioned site.
    package func suspects() async -> Set<NodeID> {
        if let cached = state.withLock({ $0.suspects }), .now < cached.until { return cached.nodes }
        let members = await view()
        let nodes = Set(members.filter { $0.mayHaveFailed || $0.member.status == .left }.map(\.member.node))
        state.withLock { $0.suspects = (nodes, .now + Self.suspectsLifetimePerMember * members.count) }
        return nodes
    }

    /// The nodes that gossip considers alive and not suspect; empty while gossip is not running.
    package func aliveNodes() async -> Set<NodeID> {
        Set(await view().filter { $0.member.status == .alive && !$0.mayHaveFailed }.map(\.member.node))
    }

    /// The members in `view`, without their pools.
    package func members() async -> [Member] { await view().map(\.member) }

    /// Merges another agent's gossip state, and returns ours (push-pull).
    func answerExchange(_ request: [UInt8]) async throws -> [UInt8] {
        guard let pools else {
            throw RPCFailure(.unavailable, "this agent does not take part in gossip yet; try again")
        }
        return try await pools.answerExchange(request)
    }

    /// Leaves gossip gracefully until the agent restarts; the others know within seconds.
    func leave() async {
        let pools = state.withLock { state in
            state.hasLeft = true
            return state.pools.take()
        }
        await pools?.leave()
        await pools?.close()
    }

    // MARK: Taking part

    package func run() async throws {
        await cancelWhenGracefulShutdown {
            var version: UInt64 = 0
            var singleSiteCache = Memoized<NodeContact, Bool>()
            while !Task.isCancelled {
                if let stalePools = self.state.withLock({ $0.boundAddress == $0.address ? nil : $0.pools.take() }) {
                    // The socket is bound to the old address. Wait a second, so that the new incarnation (the time in
                    // seconds) is higher.
                    await stalePools.close()
                    try? await Task.sleep(for: .seconds(1))
                    version = 0
                }
                if let keyring = await self.replica.state.keyring, keyring.version != version {
                    if await self.applyKeyring(keyring) { version = keyring.version }
                }
                if let pools = self.pools {
                    await self.reconcilePools(pools)
                    await pools.setFacts(await self.ownFacts())
                }
                // With several sites, keep polling even when idle, since only gossip shows that a gateway is missing.
                let records = await self.contacts()
                let isOneSite = singleSiteCache.value(of: records) { $0.allSatisfy { $0.site == self.nodeInfo.site } }
                let period = max(.milliseconds(500), Self.periodPerMember * records.count)
                try? await self.replica.idleBackoff.wait(period, wakingOn: isOneSite ? .jobs : nil)
            }
        }
        await leave()
    }

    /// The members that this agent knows without gossip, which on a node with a view are enough to plan and join pools.
    private func contacts() async -> [NodeContact] {
        let cluster = await replica.state
        return state.withLock { $0.contactCache.contacts(in: cluster) }
    }

    private func ownFacts() async -> NodeFactsSummary {
        var summary = await summary()
        if let address = state.withLock({ $0.address }) { summary.address = "\(address)" }
        return summary
    }

    /// Joins the pools that the current list of nodes requires.
    private func reconcilePools(_ pools: GossipPools) async {
        let cluster = await replica.state
        let records = state.withLock { $0.contactCache.contacts(in: cluster) }
        // Wait until this node is in the node list. When nodes share an address, the order in which they joined decides
        // their endpoints in the pool.
        guard crossSite == nil || cluster.node(nodeInfo.node) != nil else { return }
        // This runs twice a second, so the result is cached unless a name could not be resolved.
        let known = state.withLock { $0.cachedNodes }.flatMap {
            $0.records == records && $0.isComplete ? $0.nodes : nil
        }
        var nodes = known ?? []
        if known == nil {
            for record in records {
                let plan = PoolPlan.Node(node: record.node, site: record.site, isGateway: record.isGateway)
                // A lost node still belongs to its pool, but is not used as a seed.
                nodes.append(GossipNode(plan: plan, endpoint: record.isLive ? await endpoint(of: record) : nil))
            }
            await crossSite?.updateMembers(entries(records))
            let liveCount = records.count { $0.isLive }
            let isComplete = nodes.count { $0.endpoint != nil } == liveCount
            state.withLock { $0.cachedNodes = (records, nodes, isComplete) }
        }
        do { try await pools.reconcile(nodes) } catch {
            logger.warning("gossip.failed", metadata: ["error": "\(error)"])
        }
    }

    private func entries(_ records: [NodeContact]) async -> [CrossSiteGossip.Entry] {
        var entries: [CrossSiteGossip.Entry] = []
        for record in records.sorted(by: { ($0.joined, $0.node) < ($1.joined, $1.node) }) {
            // This node's record may still have the address from before a restart.
            let own = record.node == nodeInfo.node ? state.withLock { $0.endpoint } : nil
            let endpoint = own == nil ? await endpoint(of: record) : own
            entries.append(CrossSiteGossip.Entry(node: record.node, site: record.site, endpoint: endpoint))
        }
        return entries
    }

    /// Switches to this keyring, starting gossip if necessary; false if that failed and must be retried.
    private func applyKeyring(_ stored: StoredKeyring) async -> Bool {
        do {
            let keyring = try GossipKeyring.decode(stored.secret.bytes.span)
            if let pools {
                try await pools.setKeyring(keyring)
            } else if !state.withLock({ $0.hasLeft }) {
                try await open(keyring)
            }
            return true
        } catch {
            logger.warning("gossip.failed", metadata: ["error": "\(error)"])
            return false
        }
    }

    private func open(_ keyring: GossipKeyring) async throws {
        guard let address = state.withLock({ $0.address }), let port = address.port,
            let own = try await numericAddress(address, port: port)
        else { throw RPCFailure(.unavailable, "this agent's own address is not known yet") }
        let loop = group.next()
        let gossipPort = try await GossipPort.open(
            own,
            datagramByteLimit: MembershipConfiguration.lan.datagramByteLimit,
            eventLoop: loop,
            logger: logger
        )
        let now = now
        let newPools = GossipPools(
            GossipPools.CommonSettings(
                localNode: PoolPlan.Node(
                    node: nodeInfo.node,
                    site: nodeInfo.site,
                    isGateway: nodeInfo.role == .gateway
                ),
                cluster: nodeInfo.cluster,
                endpoint: gossipPort.endpoint,
                newSession: {
                    // Higher than the incarnations of earlier runs, unless the clock goes back.
                    let incarnation = MemberIncarnation(rawValue: UInt32(truncatingIfNeeded: Int64(now().seconds)))
                    return (incarnation, try .random(now: now()))
                },
                profile: profile == .lan ? .lan : profile == .wan ? .wan : .auto,
                crossSite: crossSite
            ),
            keyring: keyring,
            port: gossipPort,
            streams: self,
            eventLoop: loop,
            registry: registry,
            logger: logger
        )
        let hasLeft = state.withLock { state in
            if !state.hasLeft {
                (state.pools, state.endpoint, state.boundAddress) = (newPools, gossipPort.endpoint, address)
            }
            state.cachedNodes = nil
            return state.hasLeft
        }
        if hasLeft { await newPools.close() }
    }

    /// A node's numeric address; nil while its host name cannot be resolved.
    private func endpoint(of record: NodeContact) async -> MemberEndpoint? {
        if let known = state.withLock({ $0.resolvedEndpoints[record.address] }) { return known }
        guard let address = try? PeerAddress(record.address), let port = address.port,
            let endpoint = try? await numericAddress(address, port: port)
        else { return nil }
        state.withLock { state in
            if state.resolvedEndpoints.count > 20_000 { state.resolvedEndpoints = [:] }
            state.resolvedEndpoints[record.address] = MemberEndpoint(endpoint)
        }
        return MemberEndpoint(endpoint)
    }

    /// The numeric address of a name.
    private func numericAddress(_ address: PeerAddress, port: Int) async throws -> DatagramAddress? {
        if let numeric = DatagramAddress(numeric: address.host, port: UInt16(clamping: port)) { return numeric }
        let resolved = try SocketAddress.makeAddressResolvingHost(address.host, port: port)
        return resolved.ipAddress.flatMap { DatagramAddress(numeric: $0, port: UInt16(clamping: port)) }
    }

    // MARK: Reliable transport for SWIM

    private func noteAddress(of node: NodeID, _ endpoint: MemberEndpoint) {
        guard endpoint != CrossSiteGossip.alias(node), let address = try? PeerAddress("\(endpoint)") else { return }
        directory?.noteGossip(of: node, at: address)
    }

    @concurrent func probe(node: NodeID, endpoint: MemberEndpoint) async throws {
        noteAddress(of: node, endpoint)
        _ = try await peers.ping(node, timeout: .seconds(3))
    }

    @concurrent func exchange(request: [UInt8], node: NodeID?, endpoint: MemberEndpoint) async throws -> [UInt8] {
        // SWIM knows only the address of a seed, so look up its name in the cluster's node list.
        let isCommon = PoolName.splitEnvelope(request).tag == 0
        var peer = node ?? (isCommon ? crossSite?.node(at: endpoint) : nil)
        if peer == nil {
            for record in await contacts() where await self.endpoint(of: record) == endpoint {
                if isCommon || record.site == nodeInfo.site { peer = record.node }
            }
        }
        guard let peer else { throw RPCFailure(.notFound, "no node of the cluster is at \(endpoint)") }
        noteAddress(of: peer, endpoint)
        return [UInt8](try await peers.call(.gossipExchange, .with { $0.state = Data(request) }, on: peer).state)
    }
}
