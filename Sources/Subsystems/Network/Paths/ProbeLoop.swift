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
        var cipher: ProbeCipher
        var steering: SteeringTable
        var tunnels: [TunnelID: OpenTunnel] = [:]
        var egressTunnels: [SiteID: TunnelID] = [:]
        /// The replies to each running trace: the path so far, and the time of arrival.
        var traces: [UInt64: [(path: [NodeID], at: Duration)]] = [:]
        var isEnded = false
    }

    /// The most datagrams that are read from one socket before the other sockets and the timer are served.
    private static let burstLimit = 512

    let state: Mutex<State>
    private let port: UDPPort
    private let echoPort: EchoPort
    private let advertise: @Sendable (GatewayAdvert) -> Void
    private let egressChanged: ThreadEvent

    static var now: Duration { .nanoseconds(MonotonicClock.nanoseconds()) }

    init(
        _ node: NodeID,
        site: SiteID,
        _ configuration: PathConfiguration,
        egressChanged: ThreadEvent,
        advertise: @escaping @Sendable (GatewayAdvert) -> Void
    ) throws {
        do { port = try UDPPort(UDPEndpoint(IPv4Address(rawValue: 0), port: configuration.port)) } catch {
            throw NetworkProblem("\(error). Set listen.tunnelPort to a free one.")
        }
        echoPort = try EchoPort()
        self.egressChanged = egressChanged
        self.advertise = advertise
        let seal = try ProbeCipher(node)
        var advert = GatewayAdvert(probeKey: seal.publicKey, port: configuration.port)
        advert.endpoints = configuration.endpoint.map { [$0] } ?? []
        state = Mutex(
            State(core: Gateway(node, site: site, advert: advert), cipher: seal, steering: try SteeringTable())
        )
    }

    /// Passes WireGuard's current keys and tunnels to the state machine.
    func updateTunnels(_ set: TunnelSet, isDraining: Bool) {
        state.withLock { state in
            state.steering.setListeners(set.listenPorts)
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
            let descriptors = [port.descriptor, echoPort.descriptor] + tunnels.values.map(\.handshakeSocket.descriptor)
            let ready = PollingThread.wait(for: descriptors, within: nextTick - Self.now)
            let start = Self.now
            state.withLock { state in
                guard !state.isEnded else { return }
                // Read the clock before the sockets, so that no link times out while its probes are still waiting to be
                // read.
                let now = Self.now
                read(ready, &state)
                if now >= nextTick {
                    nextTick = max(nextTick + Gateway.tickInterval, now)
                    state.core.tick(now: now)
                }
                performEffects(&state)
            }
            // The thread has real-time priority, so it limits itself to half a core under a flood of datagrams.
            busyTime = max(.zero, busyTime - (start - idleSince)) + (Self.now - start)
            if busyTime > .milliseconds(5) {
                MonotonicClock.sleepThread(for: min(exchange(&busyTime, with: .zero), Gateway.tickInterval))
            }
            idleSince = Self.now
        }
    }

    private func read(_ ready: [Int32], _ state: inout State) {
        for _ in 0..<Self.burstLimit {
            guard let (bytes, hop) = port.receive() else { break }
            guard let (message, sender) = state.cipher.decrypt(bytes) else { continue }
            state.core.receive(message, from: sender, over: hop, now: Self.now)
        }
        guard ready.contains(where: { $0 != port.descriptor }) else { return }
        for _ in 0..<Self.burstLimit {
            guard let (count, target) = echoPort.receive() else { break }
            guard let id = state.tunnels.first(where: { $0.value.remoteTarget == target })?.key else { continue }
            state.core.receiveEchoReply(id, isLarge: count > EchoPort.minimumBytes, now: Self.now)
        }
        for (id, tunnel) in state.tunnels where ready.contains(tunnel.handshakeSocket.descriptor) {
            guard let (bytes, hop) = tunnel.handshakeSocket.receive(), hop.endpoint.port == tunnel.listenPort else {
                continue
            }
            state.core.sendHandshake(bytes, through: id, now: Self.now)
        }
    }

    func performEffects(_ state: inout State) {
        let effects = state.core.drainEffects()
        var changes: [(index: UInt32, target: SteeringTable.Target?)] = []
        for case .setForwardingRule(let index, let steering) in effects {
            switch steering {
            case nil: changes.append((index, nil))
            case .forward(let hop): changes.append((index, .forward(hop)))
            case .deliverLocally(let id):
                changes.append(
                    (
                        index,
                        state.tunnels[id].map { .local(listener: $0.listenPort, sender: $0.handshakeSocket.number) }
                    )
                )
            }
        }
        state.steering.setTargets(changes)
        for effect in effects {
            switch effect {
            case .setForwardingRule: break
            case .send(let message, let peer, let hop):
                if let bytes = state.cipher.encrypt(message, for: peer) { port.send(bytes, over: hop) }
            case .deliver(let bytes, let id):
                if let tunnel = state.tunnels[id] {
                    tunnel.handshakeSocket.send(bytes, over: Hop(to: .loopback(tunnel.listenPort)))
                }
            case .echo(let id, let isLarge):
                guard let tunnel = state.tunnels[id] else { continue }
                echoPort.send(
                    bytes: isLarge ? tunnel.mtu : EchoPort.minimumBytes,
                    from: tunnel.localAddress,
                    to: tunnel.remoteTarget
                )
            case .advertise(let advert): advertise(advert)
            case .route(let exits):
                state.egressTunnels = exits
                egressChanged.signal()
            case .traced(let number, let path):
                if state.traces[number]?.count ?? 0 < SourceRoute.nodeLimit {
                    state.traces[number]?.append((path, Self.now))
                }
            }
        }
    }
}
