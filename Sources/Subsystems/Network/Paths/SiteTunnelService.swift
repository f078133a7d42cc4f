package import AgentConfiguration
import SubsystemCore
import ClusterModel
package import ClusterState
import LinuxSystem
import Overlay
package import Peers
import ServiceLifecycle
package import Sites
import Synchronization
import Tunnels

/// The agent's settings for tunnels.
struct PathConfiguration: Sendable {
    let port: UInt16
    let endpoint: UDPEndpoint?
    let keyPeriod: Duration
}

/// Maintains the WireGuard tunnels and routes between the gateways of different sites.
package actor SiteTunnelService: NetworkReconciler, Service {
    /// The state that this actor shares with the thread of ``TunnelReconciler``.
    private struct ReconcilerState {
        var plan: NetworkPlan?
        var isStopping = false
        var problem: String?
    }

    let context: NetworkContext
    let peers: any PeerLink
    let directory: PeerDirectory
    private var contactCache = ContactCache()
    private let configuration: PathConfiguration
    /// The agent's relay, or nil on an in-memory network, which needs no tunnels.
    private let relay: Relay?
    private let filter = Nftables()
    private let reconcilerState = Mutex(ReconcilerState())
    private var isGateway: Bool?
    private(set) var running: (loop: ProbeLoop, wake: ThreadEvent, ended: AsyncStream<Never>)?
    /// When each other site first appeared in the plan.
    private(set) var siteFirstSeen: [SiteID: Duration] = [:]

    package init(
        _ context: NetworkContext,
        _ agent: AgentConfiguration,
        relay: Relay?,
        peers: any PeerLink,
        directory: PeerDirectory
    ) {
        self.context = context
        self.relay = relay
        self.peers = peers
        self.directory = directory
        configuration = PathConfiguration(
            port: UInt16(agent.listen.tunnelPort),
            endpoint: agent.cluster.tunnelAddress.flatMap { UDPEndpoint($0.text(port: agent.listen.tunnelPort)) },
            keyPeriod: agent.cluster.tunnelKeyPeriod
        )
        context.gatewayHealth.set(relay == nil)
    }

    package func reconcile(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        guard let relay, !reconcilerState.withLock(\.isStopping) else { return }
        let otherSites = Set(plan.members.map(\.site)).subtracting([plan.localMember.site])
        // Before the first plan, tunnels of the previous agent may still exist.
        let mayHaveTunnels = plan.localMember.isGateway ? running != nil || isGateway == nil : isGateway != false
        if mayHaveTunnels, !plan.localMember.isGateway || otherSites.isEmpty { await remove() }
        isGateway = plan.localMember.isGateway
        guard plan.localMember.isGateway else { return }
        siteFirstSeen = Dictionary(uniqueKeysWithValues: otherSites.map { ($0, siteFirstSeen[$0] ?? ProbeLoop.now) })
        guard !otherSites.isEmpty else {
            context.gatewayHealth.set(true)
            // No tunnels are needed, but VPN clients use the same UDP port, so its packet steering rules are still
            // needed.
            return try await filter.replace(SteeringTable.rules(port: configuration.port))
        }
        guard contactCache.contacts(in: state).contains(where: \.isGateway) else {
            throw NetworkProblem(
                "Tunnels need one gateway in the cluster: `godwit ca issue --node NAME --site SITE --role gateway`."
            )
        }
        let loop = try running?.loop ?? start(relay)
        if !loop.state.withLock({ $0.steering.isIntact }) {
            try await filter.remove(SteeringTable.name)
            try await filter.replace(SteeringTable.rules(port: configuration.port))
            try loop.state.withLock { try $0.steering.fill() }
        }
        if reconcilerState.withLock({ exchange(&$0.plan, with: plan) }) != plan { running?.wake.signal() }
        if let problem = reconcilerState.withLock(\.problem) { throw NetworkProblem(problem) }
    }

    private func start(_ relay: Relay) throws -> ProbeLoop {
        let wake = try ThreadEvent()
        let (ended, end) = AsyncStream<Never>.makeStream()
        let loop = try ProbeLoop(context.nodeInfo.node, site: context.nodeInfo.site, configuration, egressChanged: wake)
        {
            relay.attach($0.bytes)
        }
        try SystemThread.start(name: "godwit-probes") { loop.run() }
        defer { if running == nil { loop.state.withLock { $0.isEnded = true } } }
        try SystemThread.start(name: "godwit-tunnels") {
            self.runReconciler(loop, relay, wake)
            end.finish()
        }
        relay.watchAttachments { wake.signal() }
        running = (loop, wake, ended)
        return loop
    }

    private nonisolated func runReconciler(_ loop: ProbeLoop, _ relay: Relay, _ wake: ThreadEvent) {
        let wireGuard = SystemWireGuard(context.kernel)
        var reconciler = TunnelReconciler(context, loop: loop, wireGuard: wireGuard, keyPeriod: configuration.keyPeriod)
        while !loop.state.withLock({ $0.isEnded }) {
            if case (let plan?, let isStopping) = reconcilerState.withLock({ ($0.plan, $0.isStopping) }) {
                let problem = reconciler.reconcile(plan, relay.attachments, isStopping: isStopping)
                reconcilerState.withLock { $0.problem = problem }
            }
            _ = wake.wait(within: .milliseconds(200))
        }
    }

    private func stop() async {
        guard let (loop, wake, ended) = running.take() else { return }
        loop.state.withLock { $0.isEnded = true }
        wake.signal()
        for await _ in ended {}
        reconcilerState.withLock {
            $0.plan = nil
            $0.problem = nil
        }
    }

    /// Waits for the agent's shutdown, and then gives other gateways time to switch paths.
    ///
    /// After the agent exits, the kernel keeps forwarding packets for gateways that have no other path.
    package func run() async {
        try? await gracefulShutdown()
        reconcilerState.withLock { $0.isStopping = true }
        running?.wake.signal()
        if running != nil { try? await Task.sleep(for: .milliseconds(300)) }
        await stop()
    }

    package func remove() async {
        guard let relay else { return }
        let wasRunning = running != nil
        await stop()
        if wasRunning { relay.attach([]) }
        siteFirstSeen = [:]
        var set = TunnelSet(context.nodeInfo.node, kernel: context.kernel, wireGuard: SystemWireGuard(context.kernel))
        bestEffort("remove the tunnels") { try set.clear() }
        await bestEffort("remove the steering table") { try await filter.remove(SteeringTable.name) }
    }
}
