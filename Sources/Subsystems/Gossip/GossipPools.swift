import ClusterModel
import Logging
import NIO
import SWIM
import Telemetry
import Transport

/// A node from the replicated state, as input for assigning nodes to gossip pools.
struct GossipNode: Sendable, Hashable {
    var plan: PoolPlan.Node
    /// The node's address; nil while its host name cannot be resolved.
    var endpoint: MemberEndpoint?
}

/// The gossip pools that an agent belongs to, and the bridge between them.
///
/// A pool is one SWIM group. A site can have its own pool, which its gateways bridge to the common pool. Each pool has
/// a ``MembershipShell``, and all share one event loop and one port. The agent joins the pools that `PoolPlan` assigns
/// to it. It leaves other pools only after a grace period, in which the other nodes learn of the new plan.
actor GossipPools {
    nonisolated let eventLoop: any EventLoop
    nonisolated private let executor: any SerialExecutor
    nonisolated var unownedExecutor: UnownedSerialExecutor { unsafe executor.asUnownedSerialExecutor() }

    /// The delay before a node leaves a pool, and before it takes over from its site's missing gateway.
    static let gracePeriod: Duration = .seconds(5)
    /// The interval between searches for cluster nodes that are missing from a pool.
    private static let rejoinPeriod: Duration = .seconds(60)
    /// The interval at which changes are copied between pools.
    private static let bridgePeriod: TimeAmount = .milliseconds(100)

    /// The settings that all pools share.
    struct CommonSettings: Sendable {
        var localNode: PoolPlan.Node
        var cluster: ClusterID
        var endpoint: MemberEndpoint
        /// Returns the incarnation and the nonce session for a newly opened pool.
        var newSession: @Sendable () throws -> (incarnation: MemberIncarnation, session: GossipCipher.Session)
        var profile: GossipProfile
        /// Nil if gossip uses only UDP.
        var crossSite: CrossSiteGossip?
    }

    /// A preset of SWIM timings.
    ///
    /// `auto` uses the WAN preset for a pool that spans sites.
    enum GossipProfile: Sendable { case lan, wan, auto }

    private struct Pool {
        let shell: MembershipShell
        var settings: MembershipConfiguration
        var leavingSince: ContinuousClock.Instant?
        var joinTask: Task<Void, Never>?
        /// When the pool last searched for missing members.
        var lastSearch = ContinuousClock.now
    }

    private let commonSettings: CommonSettings
    private let port: GossipPort
    private let streams: any GossipStreams
    private let registry: MetricsRegistry
    private let logger: Logger
    private var keyring: GossipKeyring
    private var pools: [PoolName: Pool] = [:]
    private var plan = Memoized<GossipNode, PoolPlan>()
    private var facts: NodeFactsSummary?
    private var withoutGatewaySince: ContinuousClock.Instant?
    private var withGatewaySince: ContinuousClock.Instant?
    private var isActingGateway = false
    private var bridgeTimer: RepeatedTask?
    private var isClosed = false

    init(
        _ base: CommonSettings,
        keyring: GossipKeyring,
        port: GossipPort,
        streams: any GossipStreams,
        eventLoop: any EventLoop,
        registry: MetricsRegistry,
        logger: Logger
    ) {
        self.eventLoop = eventLoop
        executor = eventLoop.executor
        self.commonSettings = base
        self.keyring = keyring
        self.port = port
        self.streams = streams
        self.registry = registry
        self.logger = logger
    }

    // MARK: The plan

    /// Joins and leaves pools to match the cluster's node list; called periodically and after each change.
    /// - Throws: `MembershipConfigurationError` or `TLSError`; pools that are already open stay open.
    func reconcile(_ nodes: [GossipNode]) async throws {
        guard !isClosed else { return }
        let plan = plan.value(of: nodes) { [own = commonSettings.localNode] in PoolPlan(own: own, nodes: $0.map(\.plan))
        }
        let now = ContinuousClock.now
        isActingGateway = await mustActAsGateway(plan, nodes, now)
        var wantedPools: Set<PoolName> = [plan.homePool]
        if plan.isGateway || isActingGateway { wantedPools.insert(.common) }
        for name in wantedPools.sorted() {
            let settings = configuration(of: name, plan)
            if pools[name] == nil {
                try await open(name, settings, nodes, plan)
            } else if pools[name]?.settings != settings {
                try await pools[name]?.shell.reconfigure(settings)
                pools[name]?.settings = settings
            }
            pools[name]?.leavingSince = nil
            await contactMissingMembers(name, nodes, plan, now)
        }
        let plannedPools = Set(plan.members.keys)
        for (name, pool) in pools {
            if wantedPools.contains(name) {
                await pool.shell.keep(pools: plannedPools)
                continue
            }
            // Other nodes learn of the new plan later, and must still see this node here until then.
            let since = pool.leavingSince ?? now
            pools[name]?.leavingSince = since
            if now - since >= Self.gracePeriod { await leave(name) }
        }
        await setBridging(pools.count > 1)
    }

    private func configuration(of pool: PoolName, _ plan: PoolPlan) -> MembershipConfiguration {
        switch commonSettings.profile {
        case .lan: .lan
        case .wan: .wan
        case .auto: pool == .common && plan.commonSpansSites ? .wan : .lan
        }
    }

    /// Whether this node must act as its site's gateway, because no gateway has been available for the grace period.
    private func mustActAsGateway(_ plan: PoolPlan, _ nodes: [GossipNode], _ now: ContinuousClock.Instant) async -> Bool
    {
        guard plan.homePool != .common, !plan.isGateway, let home = pools[plan.homePool]?.shell else { return false }
        let gateways = Set(nodes.filter(\.plan.isGateway).map(\.plan.node))
        guard await home.state == .running else { return isActingGateway }
        if plan.mustActAsBridge(
            own: MemberKey(commonSettings.localNode.node),
            view: await home.members,
            gateways: gateways
        ) {
            withGatewaySince = nil
            withoutGatewaySince = withoutGatewaySince ?? now
        } else {
            withoutGatewaySince = nil
            withGatewaySince = withGatewaySince ?? now
        }
        if let since = withoutGatewaySince, now - since >= Self.gracePeriod {
            if !isActingGateway { logger.notice("gossip.standsIn", metadata: ["pool": "\(plan.homePool)"]) }
            return true
        }
        if let since = withGatewaySince, now - since >= Self.gracePeriod { return false }
        return isActingGateway
    }

    private func open(
        _ name: PoolName,
        _ configuration: MembershipConfiguration,
        _ nodes: [GossipNode],
        _ plan: PoolPlan
    ) async throws {
        let (incarnation, session) = try commonSettings.newSession()
        let crossSite = name == .common ? commonSettings.crossSite : nil
        let lane = port.poolLink(for: name)
        var settings = MembershipSettings(
            cluster: commonSettings.cluster,
            node: commonSettings.localNode.node,
            endpoint: crossSite?.endpoint(of: commonSettings.localNode.node) ?? commonSettings.endpoint,
            incarnation: incarnation,
            keyring: keyring,
            session: session,
            seed: .random(in: .min ... .max)
        )
        settings.pool = name
        settings.configuration = configuration
        let shell = try MembershipShell(
            settings,
            link: crossSite?.link(fallback: lane, eventLoop: eventLoop) ?? lane,
            streams: streams,
            eventLoop: eventLoop,
            registry: registry,
            logger: logger
        )
        pools[name] = Pool(shell: shell, settings: configuration)
        await shell.start()
        if let facts { await shell.setFacts(facts) }
        let seeds = seeds(of: name, nodes, plan, besides: [])
        let logger = logger
        pools[name]?.joinTask = Task(name: "gossip.join \(name)") {
            while !Task.isCancelled {
                do {
                    try await shell.join(seeds: seeds)
                    return
                } catch is CancellationError { return } catch MembershipShellError.ended { return } catch {
                    logger.warning("gossip.failed", metadata: ["pool": "\(name)", "error": "\(error)"])
                }
            }
        }
    }

    private func seeds(
        of name: PoolName,
        _ nodes: [GossipNode],
        _ plan: PoolPlan,
        besides known: Set<NodeID>
    ) -> [MemberEndpoint] {
        let members = Set(plan.members[name, default: []]).subtracting(known).subtracting([
            commonSettings.localNode.node
        ])
        let crossSite = name == .common ? commonSettings.crossSite : nil
        return nodes.filter { members.contains($0.plan.node) }.compactMap { node in
            node.endpoint.map { crossSite?.endpoint(of: node.plan.node) ?? $0 }
        }
    }

    /// Contacts cluster members that are missing from the pool.
    ///
    /// Members go missing when a partition lasts so long that SWIM declares them dead and then forgets them.
    private func contactMissingMembers(
        _ name: PoolName,
        _ nodes: [GossipNode],
        _ plan: PoolPlan,
        _ now: ContinuousClock.Instant
    ) async {
        guard let pool = pools[name], now - pool.lastSearch >= Self.rejoinPeriod else { return }
        pools[name]?.lastSearch = now
        guard await pool.shell.state == .running else { return }
        let known = Set(await pool.shell.members.map(\.node))
        let seeds = seeds(of: name, nodes, plan, besides: known)
        guard !seeds.isEmpty else { return }
        let shell = pool.shell
        pools[name]?.joinTask?.cancel()
        pools[name]?.joinTask = Task(name: "gossip.seek \(name)") { _ = try? await shell.join(seeds: seeds) }
    }

    private func leave(_ name: PoolName) async {
        guard let pool = pools.removeValue(forKey: name) else { return }
        pool.joinTask?.cancel()
        await pool.shell.leave()
        await pool.shell.close()
    }

    // MARK: Between the pools

    private func setBridging(_ isBridging: Bool) async {
        for pool in pools.values { await pool.shell.setBridging(isBridging) }
        guard isBridging != (bridgeTimer != nil), !isClosed else { return }
        bridgeTimer?.cancel()
        bridgeTimer = nil
        guard isBridging else { return }
        bridgeTimer = eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: Self.bridgePeriod) { [weak self] _ in
            guard let self else { return }
            self.assumeIsolated { $0.bridgeChanges() }
        }
    }

    /// Copies each pool's changes to the others; all shells share this event loop, so it does not suspend.
    private func bridgeChanges() {
        let shells = pools.sorted { $0.key < $1.key }.map(\.value.shell)
        for shell in shells {
            let changes = shell.assumeIsolated { $0.takeChanges() }
            guard !changes.isEmpty else { continue }
            for other in shells where other !== shell { other.assumeIsolated { $0.disseminate(changes) } }
        }
    }

    // MARK: For the agent

    /// All nodes that any of the pools knows, in the order of their keys.
    func view() -> [ObservedMember] {
        PoolSnapshot.combined(pools.values.map { $0.shell.assumeIsolated { $0.snapshot } })
    }

    /// The pools that this node is in, in the order of their names.
    var names: [PoolName] { pools.keys.sorted() }

    /// The shell of a pool, while this node is in it.
    func shell(of pool: PoolName) -> MembershipShell? { pools[pool]?.shell }

    /// Publishes this node's facts in all its pools.
    func setFacts(_ facts: NodeFactsSummary) async {
        self.facts = facts
        for pool in pools.values { await pool.shell.setFacts(facts) }
    }

    /// Encrypts and decrypts with these keys from now on.
    /// - Throws: `TLSError` if libcrypto runs out of memory.
    func setKeyring(_ keyring: GossipKeyring) async throws {
        self.keyring = keyring
        for pool in pools.values { try await pool.shell.setKeyring(keyring) }
    }

    /// Answers another agent's state exchange (push-pull) request.
    /// - Throws: `DecodeError` for a malformed request; `MembershipShellError` if this node is not in that pool.
    func answerExchange(_ envelope: [UInt8]) async throws -> [UInt8] {
        let (tag, request) = PoolName.splitEnvelope(envelope)
        guard let shell = pools.first(where: { $0.key.tag == tag })?.value.shell else {
            throw MembershipShellError.otherPool
        }
        return try await shell.answerExchange(request)
    }

    /// Leaves all pools gracefully, and returns when the others know or the timeout has passed.
    func leave() async {
        bridgeTimer?.cancel()
        bridgeTimer = nil
        // Leave the site's pool first, so that the gateways can still relay the departure to the common pool.
        for pool in pools.sorted(by: { $0.key > $1.key }) {
            pool.value.joinTask?.cancel()
            await pool.value.shell.leave()
            if pools.count > 1 { bridgeChanges() }
        }
    }

    /// Closes all pools; without a `leave` first, the others detect this as a failure.
    func close() async {
        guard !isClosed else { return }
        isClosed = true
        bridgeTimer?.cancel()
        bridgeTimer = nil
        for pool in pools.values {
            pool.joinTask?.cancel()
            await pool.shell.close()
        }
        pools = [:]
        await port.close()
    }
}
