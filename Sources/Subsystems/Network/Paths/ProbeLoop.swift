import ClusterModel
import LinuxSystem
import Overlay
import Synchronization
import Tunnels

/// Drives the `Gateway` state machine: feeds it datagrams and ticks, and carries out its effects.
///
/// It has its own thread and never blocks on anything else, because a gateway whose probes are late is considered dead.
final class ProbeLoop: Sendable {
    struct State {
        var core: Gateway
        var seal: ProbeCipher
        var steering: SteeringTable
        var tunnels: [TunnelID: OpenTunnel] = [:]
        var exits: [SiteID: TunnelID] = [:]
        /// The replies to each running trace: the path so far, and the time of arrival.
        var traces: [UInt64: [(path: [NodeID], at: Duration)]] = [:]
        var isEnded = false
    }

    /// The most datagrams that are read from one socket before the other sockets and the timer are served.
    private static let burstLimit = 512

    let state: Mutex<State>
    private let port: UDPPort
    private let echoes: EchoPort
    private let advertise: @Sendable (GatewayAdvert) -> Void
    private let exitsChanged: ThreadEvent

    static var now: Duration { .nanoseconds(MonotonicClock.nanoseconds()) }

    init(
        _ node: NodeID,
        site: SiteID,
        _ configuration: PathConfiguration,
        exitsChanged: ThreadEvent,
        advertise: @escaping @Sendable (GatewayAdvert) -> Void
    ) throws {
        do { port = try UDPPort(UDPEndpoint(IPv4Address(rawValue: 0), port: configuration.port)) } catch {
            throw NetworkProblem("\(error). Set listen.tunnelPort to a free one.")
        }
        echoes = try EchoPort()
        self.exitsChanged = exitsChanged
        self.advertise = advertise
        let seal = try ProbeCipher(node)
        var advert = GatewayAdvert(probeKey: seal.publicKey, port: configuration.port)
        advert.endpoints = configuration.endpoint.map { [$0] } ?? []
        state = Mutex(State(core: Gateway(node, site: site, advert: advert), seal: seal, steering: try SteeringTable()))
    }

    /// Passes WireGuard's current keys and tunnels to the state machine.
    func follow(_ set: TunnelSet, isDraining: Bool) {
        state.withLock { state in
            state.steering.setListeners(set.listeners)
            let old = exchange(&state.tunnels, with: set.tunnels)
            for id in old.keys where set.tunnels[id] == nil { state.core.close(id) }
            for id in set.tunnels.keys { state.core.open(id, now: Self.now) }
            state.core.set(keys: set.keys, isDraining: isDraining)
        }
    }

    /// Runs until `State.isEnded` is set.
    func run() {
        PollingThread.raisePriority()
        var nextTick = Self.now
        var idleSince = Self.now
        var busyTime = Duration.zero
        while let tunnels = state.withLock({ $0.isEnded ? nil : $0.tunnels }) {
            let descriptors = [port.descriptor, echoes.descriptor] + tunnels.values.map(\.handshakes.descriptor)
            let ready = PollingThread.wait(for: descriptors, within: nextTick - Self.now)
            let start = Self.now
            state.withLock { state in
                guard !state.isEnded else { return }
                // Read the clock before the sockets, so that no link times out while its probes are still waiting to be
                // read.
                let now = Self.now
                read(ready, &state)
                if now >= nextTick {
                    nextTick = max(nextTick + Gateway.period, now)
                    state.core.tick(now: now)
                }
                carryOut(&state)
            }
            // The thread has real-time priority, so it limits itself to half a core under a flood of datagrams.
            busyTime = max(.zero, busyTime - (start - idleSince)) + (Self.now - start)
            if busyTime > .milliseconds(5) {
                MonotonicClock.sleepThread(for: min(exchange(&busyTime, with: .zero), Gateway.period))
            }
            idleSince = Self.now
        }
    }

    private func read(_ ready: [Int32], _ state: inout State) {
        for _ in 0..<Self.burstLimit {
            guard let (bytes, hop) = port.receive() else { break }
            guard let (message, sender) = state.seal.open(bytes) else { continue }
            state.core.receive(message, from: sender, over: hop, now: Self.now)
        }
        guard ready.contains(where: { $0 != port.descriptor }) else { return }
        for _ in 0..<Self.burstLimit {
            guard let (count, target) = echoes.receive() else { break }
            guard let id = state.tunnels.first(where: { $0.value.far == target })?.key else { continue }
            state.core.receiveEchoReply(id, isLarge: count > EchoPort.minimumBytes, now: Self.now)
        }
        for (id, tunnel) in state.tunnels where ready.contains(tunnel.handshakes.descriptor) {
            guard let (bytes, hop) = tunnel.handshakes.receive(), hop.endpoint.port == tunnel.listener else { continue }
            state.core.sendHandshake(bytes, through: id, now: Self.now)
        }
    }

    func carryOut(_ state: inout State) {
        let effects = state.core.drainEffects()
        var changes: [(index: UInt32, target: SteeringTable.Target?)] = []
        for case .steer(let index, let steering) in effects {
            switch steering {
            case nil: changes.append((index, nil))
            case .onward(let hop): changes.append((index, .onward(hop)))
            case .here(let id):
                changes.append(
                    (index, state.tunnels[id].map { .here(listener: $0.listener, sender: $0.handshakes.number) })
                )
            }
        }
        state.steering.steer(changes)
        for effect in effects {
            switch effect {
            case .steer: break
            case .send(let message, let peer, let hop):
                if let bytes = state.seal.seal(message, for: peer) { port.send(bytes, over: hop) }
            case .deliver(let bytes, let id):
                if let tunnel = state.tunnels[id] {
                    tunnel.handshakes.send(bytes, over: Hop(to: .loopback(tunnel.listener)))
                }
            case .echo(let id, let isLarge):
                guard let tunnel = state.tunnels[id] else { continue }
                echoes.send(bytes: isLarge ? tunnel.mtu : EchoPort.minimumBytes, from: tunnel.near, to: tunnel.far)
            case .advertise(let advert): advertise(advert)
            case .route(let exits):
                state.exits = exits
                exitsChanged.signal()
            case .traced(let number, let path):
                if state.traces[number]?.count ?? 0 < SourceRoute.nodeLimit {
                    state.traces[number]?.append((path, Self.now))
                }
            }
        }
    }
}
