import ClusterModel
import ClusterState
import LinuxSystem
import Logging
import Synchronization
import Tunnels

/// Exchanges heartbeats with this site's gateways, and moves the floating addresses to the elected one, as VRRP does.
///
/// It has its own thread, so that a busy agent is not considered dead. A heartbeat is an Ethernet frame on the VXLAN,
/// which no container can send. Its payload is the sender's rank and role. Workers send heartbeats only to check that a
/// gateway answers.
final class GatewayFailover: Sendable {
    /// The EtherType that IEEE 802 reserves for local experiments.
    private static let etherType: [UInt8] = [0x88, 0xB5]
    /// The lifetime of the floating addresses, so that the kernel removes them if the agent crashes and stops renewing.
    private static let lifetime = Duration.seconds(3)

    /// The layout of a heartbeat frame.
    private enum Frame {
        static let sender = 6..<12
        static let rank = 14
        static let role = 15
        static let byteCount = 16
    }

    private enum Role {
        static let standby: UInt8 = 0
        static let holder: UInt8 = 1
        static let worker: UInt8 = 2
    }

    private struct State {
        var localMember: NetworkMember
        var gateways: [NetworkMember] = []
        var floatingInterfaces: [FloatingInterface] = []
        var lacksInterface = false
        var election: GatewayElection
        var lastHeartbeats: [NodeID: ContinuousClock.Instant] = [:]
        var nextHeartbeat = ContinuousClock.now
        var isStopping = false
        var hasEnded = false
        var failure: String?
    }

    let address: IPv4Address
    private let context: NetworkContext
    private let port: any FramePort
    private let state: Mutex<State>

    init(_ context: NetworkContext, _ plan: NetworkPlan, floatingInterfaces: [FloatingInterface]) throws {
        self.context = context
        address = plan.localMember.address
        port = try context.kernel.openFramePort(ofType: UInt16(Self.etherType[0]) << 8 | UInt16(Self.etherType[1]))
        let holds = try !context.kernel.floatingAddresses(on: NetworkNames.site).isEmpty
        state = Mutex(State(localMember: plan.localMember, election: GatewayElection(address, holds: holds, now: .now)))
        update(plan, floatingInterfaces: floatingInterfaces)
        try SystemThread.start(name: "godwit-beats") { [self] in
            PollingThread.raisePriority()
            var frames: [[UInt8]] = []
            while let due = state.withLock({ $0.hasEnded ? nil : step(&$0, frames) }) {
                frames = port.receive(from: NetworkNames.site, within: due - .now)
            }
        }
    }

    func update(_ plan: NetworkPlan, floatingInterfaces: [FloatingInterface]) {
        let gateways = plan.neighbours.filter(\.isGateway)
        state.withLock { state in
            // Send a heartbeat at once, so that a new gateway does not conclude that it is the only one.
            if gateways != state.gateways { state.nextHeartbeat = .now }
            let isNew = floatingInterfaces != state.floatingInterfaces
            state.localMember = plan.localMember
            state.gateways = gateways
            state.floatingInterfaces = floatingInterfaces
            state.lacksInterface =
                floatingInterfaces.count <= plan.site(plan.localMember.site)?.gatewayAddresses.count ?? 0
            let lastHeartbeats = gateways.filter(\.isLive).map { ($0.node, state.lastHeartbeats[$0.node] ?? .now) }
            state.lastHeartbeats = Dictionary(uniqueKeysWithValues: lastHeartbeats)
            if isNew { perform(state.election.localHeartbeat.holdsAddresses ? .hold : .release, &state) }
        }
    }

    var problems: [String] {
        state.withLock { state in
            let silentGateways = state.lastHeartbeats.filter { $0.value.duration(to: .now) > .seconds(10) }.keys
                .sorted()
            // A single dead gateway is reported by the other gateways, not by every worker.
            let isReported =
                !silentGateways.isEmpty
                && (state.localMember.isGateway || silentGateways.count == state.lastHeartbeats.count)
            let names = silentGateways.map(\.rawValue).joined(separator: ", ")
            let line = "It receives nothing from gateway \(names). Allow UDP port \(NetworkNames.port) within the site."
            return [state.failure, isReported ? line : nil].compactMap(\.self)
        }
    }

    /// Offers the floating addresses to another gateway at shutdown.
    ///
    /// If no gateway takes them, they stay on this node and do not expire.
    func handOver() async {
        state.withLock { $0.isStopping = true }
        for _ in 0..<25 where state.withLock({ $0.election.localHeartbeat.holdsAddresses && $0.election.hasLivePeer }) {
            try? await Task.sleep(for: GatewayElection.period)
        }
        state.withLock { state in
            state.hasEnded = true
            if state.election.localHeartbeat.holdsAddresses { perform(.hold, &state) }
        }
    }

    /// Stops the thread, and leaves the addresses as they are.
    func stop() { state.withLock { $0.hasEnded = true } }

    private func step(_ state: inout State, _ frames: [[UInt8]]) -> ContinuousClock.Instant {
        let now = ContinuousClock.now
        for frame in frames where frame.count >= Frame.byteCount {
            let sender = Array(frame[Frame.sender])
            if let gateway = state.gateways.first(where: { $0.hardwareAddress == sender }) {
                state.lastHeartbeats[gateway.node]? = now
                state.election.receive(
                    .init(
                        sender: gateway.address,
                        rank: frame[Frame.rank],
                        holdsAddresses: frame[Frame.role] == Role.holder
                    ),
                    now: now
                )
            } else if state.localMember.isGateway, frame[Frame.role] == Role.worker {
                sendHeartbeat(to: sender, state)
            }
        }
        guard now >= state.nextHeartbeat else { return state.nextHeartbeat }
        let wasHolder = state.election.localHeartbeat.holdsAddresses
        // The rank prefers a gateway that reaches other sites, then one with all LAN interfaces, then one not draining.
        let rank: UInt8 =
            (context.gatewayHealth.isHealthy ? 5 : 1) + (state.lacksInterface ? 0 : 2)
            + (state.localMember.isDraining ? 0 : 1)
        if state.localMember.isGateway, let effect = state.election.tick(rank: state.isStopping ? 0 : rank, now: now) {
            perform(effect, &state)
            if wasHolder != (effect == .hold) {
                context.logger.notice(wasHolder ? "network.address.released" : "network.address.taken")
            }
        }
        for gateway in state.gateways { sendHeartbeat(to: gateway.hardwareAddress, state) }
        let isUrgent = state.localMember.isGateway && !(state.gateways.isEmpty && wasHolder)
        state.nextHeartbeat = now + (isUrgent ? GatewayElection.period : .seconds(2))
        return state.nextHeartbeat
    }

    private func sendHeartbeat(to receiver: [UInt8], _ state: State) {
        let own = state.election.localHeartbeat
        let body: [UInt8] =
            state.localMember.isGateway
            ? [own.rank, own.holdsAddresses ? Role.holder : Role.standby] : [0, Role.worker]
        port.send(receiver + state.localMember.hardwareAddress + Self.etherType + body, through: NetworkNames.site)
    }

    private func perform(_ effect: GatewayElection.Effect, _ state: inout State) {
        let lifetime = state.election.hasLivePeer && !state.hasEnded ? Self.lifetime : nil
        state.failure = nil
        for floatingInterface in state.floatingInterfaces {
            do {
                try context.kernel.setFloatingAddresses(
                    effect == .hold ? floatingInterface.addresses : [],
                    on: floatingInterface.link,
                    lifetime: lifetime
                )
                for frame in floatingInterface.announcements where effect == .hold {
                    port.send(frame, through: floatingInterface.link)
                }
            } catch { state.failure = "\(error)" }
        }
    }
}
