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

/// What the configuration means to tunnels.
struct PathConfiguration: Sendable {
    let port: UInt16
    let endpoint: UDPEndpoint?
    let keyPeriod: Duration
}

/// The part of the network between the gateways of different sites.
package actor Paths: NetworkPart, Service {
    /// What the keeper's thread and this actor tell each other.
    private struct Orders {
        var plan: NetworkPlan?
        var isStopping = false
        var problem: String?
    }

    let context: NetworkContext
    let peers: any PeerLink
    private let configuration: PathConfiguration
    /// Nil on a network in memory, where there is nothing to do.
    private let relay: Relay?
    private let filter = Nftables()
    private let orders = Mutex(Orders())
    private var isGateway: Bool?
    private(set) var running: (loop: ProbeLoop, wake: ThreadEvent, ended: AsyncStream<Never>)?
    /// Since when each other site has gateways.
    private(set) var sites: [SiteID: Duration] = [:]

    /// Does nothing before it follows a plan.
    package init(_ context: NetworkContext, _ agent: AgentConfiguration, relay: Relay?, peers: any PeerLink) {
        self.context = context
        self.relay = relay
        self.peers = peers
        configuration = PathConfiguration(
            port: UInt16(agent.listen.tunnelPort),
            endpoint: agent.cluster.tunnelAddress.flatMap { UDPEndpoint($0.text(port: agent.listen.tunnelPort)) },
            keyPeriod: agent.cluster.tunnelKeyPeriod
        )
        context.fitness.set(relay == nil)
    }

    package func follow(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        guard let relay, !orders.withLock(\.isStopping) else { return }
        let others = Set(plan.members.map(\.site)).subtracting([plan.own.site])
        // Before the first plan, tunnels may be left of the agent before.
        let mayHaveTunnels = plan.own.isGateway ? running != nil || isGateway == nil : isGateway != false
        if mayHaveTunnels, !plan.own.isGateway || others.isEmpty { await remove() }
        isGateway = plan.own.isGateway
        guard plan.own.isGateway else { return }
        sites = Dictionary(uniqueKeysWithValues: others.map { ($0, sites[$0] ?? ProbeLoop.now) })
        guard !others.isEmpty else {
            context.fitness.set(true)
            // Guests come through the same port.
            return try await filter.replace(SteeringTable.rules(port: configuration.port))
        }
        guard state.nodes.contains(where: { $0.role == .gateway }) else {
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
        if orders.withLock({ exchange(&$0.plan, with: plan) }) != plan { running?.wake.signal() }
        if let problem = orders.withLock(\.problem) { throw NetworkProblem(problem) }
    }

    private func start(_ relay: Relay) throws -> ProbeLoop {
        let (wake, (ended, end)) = (try ThreadEvent(), AsyncStream<Never>.makeStream())
        let loop = try ProbeLoop(context.own.node, site: context.own.site, configuration, exitsChanged: wake) {
            relay.attach($0.bytes)
        }
        try SystemThread.start(name: "godwit-probes") { loop.run() }
        defer { if running == nil { loop.state.withLock { $0.isEnded = true } } }
        try SystemThread.start(name: "godwit-tunnels") {
            self.keep(loop, relay, wake)
            end.finish()
        }
        relay.watchAttachments { wake.signal() }
        running = (loop, wake, ended)
        return loop
    }

    private nonisolated func keep(_ loop: ProbeLoop, _ relay: Relay, _ wake: ThreadEvent) {
        let wireGuard = SystemWireGuard(context.kernel)
        var keeper = TunnelKeeper(context, loop: loop, wireGuard: wireGuard, keyPeriod: configuration.keyPeriod)
        while !loop.state.withLock({ $0.isEnded }) {
            if case (let plan?, let isStopping) = orders.withLock({ ($0.plan, $0.isStopping) }) {
                let problem = keeper.reconcile(plan, relay.attachments, isStopping: isStopping)
                orders.withLock { $0.problem = problem }
            }
            _ = wake.wait(within: .milliseconds(200))
        }
    }

    private func stop() async {
        guard let (loop, wake, ended) = running.take() else { return }
        loop.state.withLock { $0.isEnded = true }
        wake.signal()
        for await _ in ended {}
        orders.withLock { ($0.plan, $0.problem) = (nil, nil) }
    }

    /// When the agent stops, gives the others time to take other paths.
    ///
    /// The kernel carries on for those who have none.
    package func run() async {
        try? await gracefulShutdown()
        orders.withLock { $0.isStopping = true }
        running?.wake.signal()
        if running != nil { try? await Task.sleep(for: .milliseconds(300)) }
        await stop()
    }

    package func remove() async {
        guard let relay else { return }
        let wasRunning = running != nil
        await stop()
        if wasRunning { relay.attach([]) }
        sites = [:]
        var set = TunnelSet(context.own.node, kernel: context.kernel, wireGuard: SystemWireGuard(context.kernel))
        try? set.clear()
        try? await filter.remove(SteeringTable.name)
    }
}
