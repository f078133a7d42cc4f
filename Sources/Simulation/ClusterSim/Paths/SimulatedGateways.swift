import JobModel
package import Overlay
import WireFormat

/// Simulates gateways and their links in steps of a millisecond.
///
/// The routing logic is real, and the kernel and WireGuard are modelled.
package struct SimulatedGateways {
    /// One direction of a link between two gateways.
    package struct Link: Sendable {
        /// How long a datagram takes; at least 1.
        package var milliseconds: Int
        /// The share of the agents' messages that is lost.
        package var loss = 0.0
        /// Whether the link carries tunnel traffic in addition to the agents' control messages.
        package var carriesData = true
    }

    private enum Event {
        case message(PathMessage, from: Int, to: Int)
        case advert(of: Int, to: Int)
    }

    /// The gateways.
    ///
    /// Gateway N is node `gN`, has address N, and is in site `sM` with M = N / 2.
    package private(set) var gateways: [Gateway]
    /// The links, by sender and receiver.
    package var links: [[Link?]]
    /// The gateways that have crashed.
    package var dead: Set<Int> = []
    /// The time since the start.
    package private(set) var milliseconds = 0
    /// The number of route updates after which a packet would have looped.
    package private(set) var loopCount = 0

    private var generator: SeededGenerator
    private var events: [Int: [Event]] = [:]
    private var isAdvertInFlight: [[Bool]]
    private var forwardingTables: [[UInt32: Gateway.ForwardingRule]]
    private var exits: [[SiteID: TunnelID]]
    /// For each tunnel end, its WireGuard receiver index, whether its handshake is done, and when that began.
    private var sessions: [TunnelID: (index: UInt32, isDone: Bool, at: Int)] = [:]
    private let numbers: [NodeID: Int]

    /// The time as passed to the gateways.
    package var now: Duration { .milliseconds(milliseconds + 1000) }

    /// Creates gateways without links or tunnels.
    package init(count: Int, seed: UInt64) {
        generator = SeededGenerator(seed: seed)
        gateways = (0..<count).map { number in
            var advert = GatewayAdvert(probeKey: [], port: 7421)
            advert.keys = [[1]]
            advert.endpoints = [Self.hop(number).endpoint]
            return Gateway(NodeID(rawValue: "g\(number)"), site: SiteID(rawValue: "s\(number / 2)"), advert: advert)
        }
        numbers = Dictionary(uniqueKeysWithValues: zip(gateways.map(\.node), 0...))
        links = Array(repeating: Array(repeating: nil, count: count), count: count)
        isAdvertInFlight = links.map { $0.map { _ in false } }
        forwardingTables = links.map { _ in [:] }
        exits = links.map { _ in [:] }
        for one in 0..<count { for other in 0..<count { handle(.advert(of: one, to: other)) } }
    }

    private static func hop(_ number: Int) -> Hop { Hop(to: UDPEndpoint(.init(rawValue: UInt32(number)), port: 7421)) }

    /// Adds a link in both directions.
    package mutating func connect(_ one: Int, _ other: Int, milliseconds: Int, loss: Double = 0) {
        links[one][other] = Link(milliseconds: milliseconds, loss: loss)
        links[other][one] = links[one][other]
    }

    /// Opens tunnels from one gateway to both gateways of the site that `other` belongs to.
    package mutating func openTunnels(from one: Int, toSiteOf other: Int) {
        for far in [other, other ^ 1] where far < gateways.count {
            let id = TunnelID(near: .init(gateways[one].node, [1]), far: .init(gateways[far].node, [1]))
            gateways[one].open(id, now: now)
            gateways[far].open(id.reversed, now: now)
        }
    }

    /// Begins or ends a drain.
    package mutating func drain(_ number: Int, _ isDraining: Bool) {
        gateways[number].set(keys: [[1]], isDraining: isDraining)
    }

    /// The gateways that a packet would pass now; nil if it would be lost.
    package func path(from one: Int, toSiteOf other: Int) -> [Int]? { exits[one][gateways[other].site].flatMap(path) }

    private func path(_ id: TunnelID) -> [Int]? {
        guard let index = sessions[id.reversed]?.index, let start = numbers[id.near.node] else { return nil }
        let path = traceRoute(index, from: start)
        let passes = zip(path, path.dropFirst()).allSatisfy {
            links[$0][$1].map { $0.carriesData && $0.loss < 1 } == true
        }
        return passes && dead.isDisjoint(with: path)
            && forwardingTables[path[path.count - 1]][index] == .deliverLocally(id.reversed)
            ? path : nil
    }

    private func traceRoute(_ index: UInt32, from start: Int) -> [Int] {
        var path = [start]
        while path.count <= gateways.count, case .forward(let hop) = forwardingTables[path[path.count - 1]][index] {
            path.append(Int(hop.endpoint.address.rawValue))
        }
        return path
    }

    /// Lets time pass.
    package mutating func run(milliseconds count: Int) {
        for _ in 0..<count {
            milliseconds += 1
            for event in events.removeValue(forKey: milliseconds) ?? [] { handle(event) }
            for number in stride(from: milliseconds % 10, to: gateways.count, by: 10) where !dead.contains(number) {
                gateways[number].tick(now: now)
                execute(number)
            }
        }
    }

    private mutating func handle(_ event: Event) {
        switch event {
        case .message(let message, let from, let to):
            guard !dead.contains(to) else { return }
            gateways[to].receive(message, from: gateways[from].node, over: Self.hop(from), now: now)
            execute(to)
        case .advert(let from, let to):
            isAdvertInFlight[from][to] = false
            gateways[to].applyAdvert(
                gateways[from].advert,
                of: gateways[from].node,
                site: gateways[from].site,
                now: now
            )
        }
    }

    private mutating func execute(_ gateway: Int) {
        while case let effects = gateways[gateway].drainEffects(), !effects.isEmpty {
            for effect in effects { execute(effect, at: gateway) }
        }
    }

    private mutating func execute(_ effect: Gateway.Effect, at gateway: Int) {
        switch effect {
        case .setForwardingRule(let index, let steering):
            forwardingTables[gateway][index] = steering
            if traceRoute(index, from: gateway).count > gateways.count { loopCount += 1 }
        case .send(let message, _, let hop):
            let to = Int(hop.endpoint.address.rawValue)
            guard let link = links[gateway][to], generator.unit() >= link.loss else { return }
            events[milliseconds + link.milliseconds, default: []].append(.message(message, from: gateway, to: to))
        case .advertise:
            // Each gateway gets the advertisement at a different time, so their routes disagree for a while.
            for to in gateways.indices where !exchange(&isAdvertInFlight[gateway][to], with: true) {
                events[milliseconds + 10 + Int(generator.next() % 60), default: []].append(.advert(of: gateway, to: to))
            }
        case .route(let routes): exits[gateway] = routes
        case .echo(let id, let isLarge):
            if sessions[id]?.isDone == true {
                if path(id) != nil, path(id.reversed) != nil {
                    gateways[gateway].receiveEchoReply(id, isLarge: isLarge, now: now)
                }
            } else if sessions[id].map({ milliseconds - $0.at > 5000 }) ?? true {
                performHandshake(id, at: gateway, answering: [])
            }
        case .deliver(let bytes, let id):
            if bytes[0] == 1 {
                performHandshake(id, at: gateway, answering: bytes[4..<8])
            } else {
                sessions[id]?.isDone = true
            }
        case .traced: break
        }
    }

    private mutating func performHandshake(_ id: TunnelID, at gateway: Int, answering other: ArraySlice<UInt8>) {
        let index = UInt32(truncatingIfNeeded: generator.next())
        sessions[id] = (index, !other.isEmpty, milliseconds)
        // A WireGuard initiation (type 1, 148 bytes) or response (type 2, 92 bytes).
        var bytes: [UInt8] = [other.isEmpty ? 1 : 2, 0, 0, 0]
        bytes.appendInteger(index)
        bytes += other + repeatElement(0, count: other.isEmpty ? 140 : 80)
        gateways[gateway].sendHandshake(bytes, through: id, now: now)
    }
}
