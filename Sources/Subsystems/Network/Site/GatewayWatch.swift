import ClusterModel
import ClusterState
import LinuxSystem
import Logging
import Synchronization
import Tunnels

/// Exchanges heartbeats with the gateways of this site, and on a gateway does what their election says.
///
/// It has its own thread, so that a busy agent is not taken for dead. A heartbeat is an Ethernet frame on the VXLAN,
/// which no container can send: the header, the rank, and 0, 1 for a holder or 2 for a worker, who is only answered, to
/// show that the way works.
final class GatewayWatch: Sendable {
    /// IEEE 802's for local experiments.
    private static let type: [UInt8] = [0x88, 0xB5]
    /// After this the kernel takes the addresses from an agent that has crashed.
    private static let lifetime = Duration.seconds(3)

    private struct State {
        var own: NetworkMember
        var gateways: [NetworkMember] = []
        var posts: [Post] = []
        var lacksPost = false
        var election: GatewayElection
        var heard: [NodeID: ContinuousClock.Instant] = [:]
        var due = ContinuousClock.now
        var isStopping = false
        var hasEnded = false
        var failure: String?
    }

    let address: IPv4Address
    private let context: NetworkContext
    private let port: any FramePort
    private let state: Mutex<State>

    init(_ context: NetworkContext, _ plan: NetworkPlan, posts: [Post]) throws {
        self.context = context
        address = plan.own.address
        port = try context.kernel.frames(ofType: UInt16(Self.type[0]) << 8 | UInt16(Self.type[1]))
        let holds = try !context.kernel.movingAddresses(on: NetworkNames.site).isEmpty
        state = Mutex(State(own: plan.own, election: GatewayElection(address, holds: holds, now: .now)))
        follow(plan, posts: posts)
        try SystemThread.start(name: "godwit-beats") { [self] in
            Readiness.hurry()
            var frames: [[UInt8]] = []
            while let due = state.withLock({ $0.hasEnded ? nil : step(&$0, frames) }) {
                frames = port.receive(from: NetworkNames.site, within: due - .now)
            }
        }
    }

    func follow(_ plan: NetworkPlan, posts: [Post]) {
        let gateways = plan.neighbours.filter(\.isGateway)
        state.withLock { state in
            // A new gateway is answered at its first heartbeat, before it thinks itself alone.
            if gateways != state.gateways { state.due = .now }
            let isNew = posts != state.posts
            state.own = plan.own
            state.gateways = gateways
            state.posts = posts
            state.lacksPost = posts.count <= plan.site(plan.own.site)?.gatewayAddresses.count ?? 0
            let heard = gateways.filter(\.isLive).map { ($0.node, state.heard[$0.node] ?? .now) }
            state.heard = Dictionary(uniqueKeysWithValues: heard)
            if isNew { carryOut(state.election.own.holds ? .hold : .release, &state) }
        }
    }

    var problems: [String] {
        state.withLock { state in
            let silent = state.heard.filter { $0.value.duration(to: .now) > .seconds(10) }.keys.sorted()
            // One dead gateway is told by the others, and not by every worker.
            let isTold = !silent.isEmpty && (state.own.isGateway || silent.count == state.heard.count)
            let names = silent.map(\.rawValue).joined(separator: ", ")
            let line = "It receives nothing from gateway \(names). Allow UDP port \(NetworkNames.port) within the site."
            return [state.failure, isTold ? line : nil].compactMap(\.self)
        }
    }

    /// Lets another gateway take the addresses; when none does, they stay for as long as the agent is away.
    func handOver() async {
        state.withLock { $0.isStopping = true }
        for _ in 0..<25 where state.withLock({ $0.election.own.holds && $0.election.hasCompany }) {
            try? await Task.sleep(for: GatewayElection.period)
        }
        state.withLock { state in
            state.hasEnded = true
            if state.election.own.holds { carryOut(.hold, &state) }
        }
    }

    /// From here on it changes nothing.
    func end() { state.withLock { $0.hasEnded = true } }

    private func step(_ state: inout State, _ frames: [[UInt8]]) -> ContinuousClock.Instant {
        let now = ContinuousClock.now
        for frame in frames where frame.count >= 16 {
            let sender = Array(frame[6..<12])
            if let gateway = state.gateways.first(where: { $0.hardwareAddress == sender }) {
                state.heard[gateway.node]? = now
                state.election.receive(.init(sender: gateway.address, rank: frame[14], holds: frame[15] == 1), now: now)
            } else if state.own.isGateway, frame[15] == 2 {
                sendHeartbeat(to: sender, state)
            }
        }
        guard now >= state.due else { return state.due }
        let held = state.election.own.holds
        let rank: UInt8 = (context.fitness.isFit ? 5 : 1) + (state.lacksPost ? 0 : 2) + (state.own.isDraining ? 0 : 1)
        if state.own.isGateway, let effect = state.election.tick(rank: state.isStopping ? 0 : rank, now: now) {
            carryOut(effect, &state)
            if held != (effect == .hold) {
                context.logger.notice(held ? "network.address.released" : "network.address.taken")
            }
        }
        for gateway in state.gateways { sendHeartbeat(to: gateway.hardwareAddress, state) }
        let isUrgent = state.own.isGateway && !(state.gateways.isEmpty && held)
        state.due = now + (isUrgent ? GatewayElection.period : .seconds(2))
        return state.due
    }

    private func sendHeartbeat(to receiver: [UInt8], _ state: State) {
        let own = state.election.own
        let body: [UInt8] = state.own.isGateway ? [own.rank, own.holds ? 1 : 0] : [0, 2]
        port.send(receiver + state.own.hardwareAddress + Self.type + body, through: NetworkNames.site)
    }

    private func carryOut(_ effect: GatewayElection.Effect, _ state: inout State) {
        let lifetime = state.election.hasCompany && !state.hasEnded ? Self.lifetime : nil
        state.failure = nil
        for post in state.posts {
            do {
                try context.kernel.setMovingAddresses(
                    effect == .hold ? post.addresses : [],
                    on: post.link,
                    lifetime: lifetime
                )
                for frame in post.announcements where effect == .hold { port.send(frame, through: post.link) }
            } catch { state.failure = "\(error)" }
        }
    }
}
