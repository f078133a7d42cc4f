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
    package private(set) var cores: [Gateway]
    /// The links, by sender and receiver.
    package var links: [[Link?]]
    /// The gateways that have crashed.
    package var dead: Set<Int> = []
    /// The time since the start.
    package private(set) var milliseconds = 0
    /// The route updates after which a packet would have looped.
    package private(set) var loopCount = 0

    private var generator: SeededGenerator
    private var events: [Int: [Event]] = [:]
    private var isAdvertUnderWay: [[Bool]]
    private var maps: [[UInt32: Gateway.Steering]]
    private var exits: [[SiteID: TunnelID]]
    /// The receiver index of each end, and whether its handshake is done.
    private var sessions: [TunnelID: (index: UInt32, isDone: Bool, at: Int)] = [:]
    private let numbers: [NodeID: Int]

    /// The time as passed to the gateways.
    package var now: Duration { .milliseconds(milliseconds + 1000) }

    /// Creates gateways without links or tunnels.
    package init(count: Int, seed: UInt64) {
        generator = SeededGenerator(seed: seed)
        cores = (0..<count).map { number in
            var advert = GatewayAdvert(probeKey: [], port: 7421)
            advert.keys = [[1]]
            advert.endpoints = [Self.hop(number).endpoint]
            return Gateway(NodeID(rawValue: "g\(number)"), site: SiteID(rawValue: "s\(number / 2)"), advert: advert)
        }
        numbers = Dictionary(uniqueKeysWithValues: zip(cores.map(\.node), 0...))
        links = Array(repeating: Array(repeating: nil, count: count), count: count)
        isAdvertUnderWay = links.map { $0.map { _ in false } }
        maps = links.map { _ in [:] }
        exits = links.map { _ in [:] }
        for one in 0..<count { for other in 0..<count { happen(.advert(of: one, to: other)) } }
    }

    private static func hop(_ number: Int) -> Hop { Hop(to: UDPEndpoint(.init(rawValue: UInt32(number)), port: 7421)) }

    /// Adds a link in both directions.
    package mutating func connect(_ one: Int, _ other: Int, milliseconds: Int, loss: Double = 0) {
        links[one][other] = Link(milliseconds: milliseconds, loss: loss)
        links[other][one] = links[one][other]
    }

    /// Opens a gateway's tunnels to the site of another.
    package mutating func openTunnels(from one: Int, toSiteOf other: Int) {
        for far in [other, other ^ 1] where far < cores.count {
            let id = TunnelID(near: .init(cores[one].node, [1]), far: .init(cores[far].node, [1]))
            cores[one].open(id, now: now)
            cores[far].open(id.reversed, now: now)
        }
    }

    /// Begins or ends a drain.
    package mutating func drain(_ number: Int, _ isDraining: Bool) {
        cores[number].set(keys: [[1]], isDraining: isDraining)
    }

    /// The gateways that a packet would pass now; nil if it would be lost.
    package func path(from one: Int, toSiteOf other: Int) -> [Int]? { exits[one][cores[other].site].flatMap(path) }

    private func path(_ id: TunnelID) -> [Int]? {
        guard let index = sessions[id.reversed]?.index, let start = numbers[id.near.node] else { return nil }
        let path = follow(index, from: start)
        let passes = zip(path, path.dropFirst()).allSatisfy {
            links[$0][$1].map { $0.carriesData && $0.loss < 1 } == true
        }
        return passes && dead.isDisjoint(with: path) && maps[path[path.count - 1]][index] == .here(id.reversed)
            ? path : nil
    }

    private func follow(_ index: UInt32, from start: Int) -> [Int] {
        var path = [start]
        while path.count <= cores.count, case .onward(let hop) = maps[path[path.count - 1]][index] {
            path.append(Int(hop.endpoint.address.rawValue))
        }
        return path
    }

    /// Lets time pass.
    package mutating func run(milliseconds count: Int) {
        for _ in 0..<count {
            milliseconds += 1
            for event in events.removeValue(forKey: milliseconds) ?? [] { happen(event) }
            for number in stride(from: milliseconds % 10, to: cores.count, by: 10) where !dead.contains(number) {
                cores[number].tick(now: now)
                carryOut(number)
            }
        }
    }

    private mutating func happen(_ event: Event) {
        switch event {
        case .message(let message, let from, let to):
            guard !dead.contains(to) else { return }
            cores[to].receive(message, from: cores[from].node, over: Self.hop(from), now: now)
            carryOut(to)
        case .advert(let from, let to):
            isAdvertUnderWay[from][to] = false
            cores[to].applyAdvert(cores[from].advert, of: cores[from].node, site: cores[from].site, now: now)
        }
    }

    private mutating func carryOut(_ own: Int) {
        while case let effects = cores[own].drainEffects(), !effects.isEmpty {
            for effect in effects { carryOut(effect, at: own) }
        }
    }

    private mutating func carryOut(_ effect: Gateway.Effect, at own: Int) {
        switch effect {
        case .steer(let index, let steering):
            maps[own][index] = steering
            if follow(index, from: own).count > cores.count { loopCount += 1 }
        case .send(let message, _, let hop):
            let to = Int(hop.endpoint.address.rawValue)
            guard let line = links[own][to], generator.unit() >= line.loss else { return }
            events[milliseconds + line.milliseconds, default: []].append(.message(message, from: own, to: to))
        case .advertise:
            // Each gateway gets the advertisement at a different time, so their routes disagree for a while.
            for to in cores.indices where !exchange(&isAdvertUnderWay[own][to], with: true) {
                events[milliseconds + 10 + Int(generator.next() % 60), default: []].append(.advert(of: own, to: to))
            }
        case .route(let routes): exits[own] = routes
        case .echo(let id, let isLarge):
            if sessions[id]?.isDone == true {
                if path(id) != nil, path(id.reversed) != nil { cores[own].receiveEchoReply(id, isLarge: isLarge, now: now) }
            } else if sessions[id].map({ milliseconds - $0.at > 5000 }) ?? true {
                shakeHands(id, at: own, answering: [])
            }
        case .deliver(let bytes, let id):
            if bytes[0] == 1 { shakeHands(id, at: own, answering: bytes[4..<8]) } else { sessions[id]?.isDone = true }
        case .traced: break
        }
    }

    private mutating func shakeHands(_ id: TunnelID, at own: Int, answering other: ArraySlice<UInt8>) {
        let index = UInt32(truncatingIfNeeded: generator.next())
        sessions[id] = (index, !other.isEmpty, milliseconds)
        var bytes: [UInt8] = [other.isEmpty ? 1 : 2, 0, 0, 0]
        bytes.appendInteger(index)
        bytes += other + repeatElement(0, count: other.isEmpty ? 140 : 80)
        cores[own].sendHandshake(bytes, through: id, now: now)
    }
}
