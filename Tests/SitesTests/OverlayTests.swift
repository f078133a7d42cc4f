import ClusterModel
import Overlay
import Testing

/// `a1` is a gateway of site `a`, `aw` a worker.
func overlayNode(_ name: String) -> OverlayNode {
    OverlayNode(NodeID(rawValue: name), site: SiteID(rawValue: String(name.dropLast())), isGateway: name.last != "w")
}

struct OverlayTests {
    private func way(_ from: String, _ to: String, _ adverts: [String: [String: Int]], avoiding: String = "") -> String?
    {
        var map = LinkMap()
        map.members[overlayNode(to).node] = overlayNode(to)
        for (name, links) in adverts {
            let times = links.map { (NodeID(rawValue: $0.key), Duration.milliseconds($0.value)) }
            map.applyAdvert(Dictionary(uniqueKeysWithValues: times), of: overlayNode(name), sequence: 1)
        }
        let found = map.routes(from: overlayNode(from), avoiding: [NodeID(rawValue: avoiding)])[overlayNode(to).node]
        return found?.nodes.map(\.rawValue).joined(separator: " ")
    }

    @Test func `The fastest route is chosen, and one that has failed is the last resort`() {
        let adverts = [
            "a1": ["b1": 90, "c1": 10, "aw": 1], "b1": ["a1": 90, "c1": 10, "bw": 1], "c1": ["a1": 10, "b1": 10],
        ]
        #expect(way("aw", "bw", adverts) == "aw a1 c1 b1 bw")
        #expect(way("aw", "bw", adverts, avoiding: "c1") == "aw a1 b1 bw")
        #expect(way("aw", "bw", adverts, avoiding: "a1") == "aw a1 c1 b1 bw")
    }

    @Test func `A gateway cannot advertise another site's links, and a worker relays nothing`() {
        let lying = ["a1": ["x1": 1], "x1": ["a1": 1, "b1": 0, "bw": 0], "b1": ["bw": 1]]
        #expect(way("a1", "b1", lying) == nil)
        #expect(way("a1", "bw", lying) == nil)
        let lone = ["a1": ["cw": 1], "cw": ["a1": 1, "b1": 1], "b1": ["cw": 1]]
        #expect(way("a1", "cw", lone) == "a1 cw")
        #expect(way("a1", "b1", lone) == nil)
    }

    @Test(arguments: [1, 2] as [UInt64])
    func `A hundred sites find every route that random partitions leave`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let gateways = (0..<200).map { overlayNode("s\($0 / 2)-\($0 % 2)") }
        let index = Dictionary(uniqueKeysWithValues: zip(gateways.map(\.node), 0...))
        let isPublic = (0..<100).map { _ in random.unit() < 0.2 }
        let plan = DialPlan(gateways)
        var links = gateways.map { _ in Set<Int>() }
        var maps = [LinkMap](repeating: LinkMap(), count: 4)
        func reach(_ start: Int, _ next: (Int) -> Set<Int>) -> Set<Int> {
            var (seen, open) = (Set([start]), [start])
            while let one = open.popLast() { open += next(one).filter { seen.insert($0).inserted } }
            return seen
        }
        for (round, parts) in [3, 12, 2, 1].enumerated() {
            let side = (0..<100).map { _ in Int.random(in: 0..<parts, using: &random) }
            let isDead = gateways.indices.map { $0 > 7 && random.unit() < 0.1 }
            let isBlocked = (0..<10_000).map { _ in random.unit() < 0.6 }
            func dials(_ one: Int, _ other: Int) -> Bool {
                let (from, to) = (one / 2, other / 2)
                if isDead[one] || isDead[other] { return false }
                return from == to || side[from] == side[to] && isPublic[to] && !isBlocked[from * 100 + to]
            }
            let possible = gateways.indices.map { one in
                Set(gateways.indices.filter { dials(one, $0) || dials($0, one) })
            }
            links = zip(links, possible).map { $0.intersection($1) }
            for one in gateways.indices.shuffled(using: &random) {
                let (reached, linked) = (reach(one) { links[$0] }, Set(links[one].map { gateways[$0] }))
                let wanted = plan.nodesToDial(from: gateways[one], linked: linked) { reached.contains(index[$0] ?? -1) }
                for other in wanted.compactMap({ index[$0.node] }) where dials(one, other) {
                    links[one].insert(other)
                    links[other].insert(one)
                }
            }
            for observer in maps.indices {
                // Of those beyond a partition it keeps what they said before.
                for one in reach(2 * observer, { links[$0] }) {
                    let times = links[one].map { (gateways[$0].node, Duration.milliseconds((one ^ $0) % 50)) }
                    maps[observer].applyAdvert(
                        Dictionary(uniqueKeysWithValues: times),
                        of: gateways[one],
                        sequence: UInt64(round + 1)
                    )
                    maps[observer].applyAdvert([:], of: gateways[one], sequence: UInt64(round))
                }
                let ways = maps[observer].routes(from: gateways[2 * observer]).values.map {
                    $0.nodes.compactMap { index[$0] }
                }
                #expect(Set(ways.compactMap(\.last)) == reach(2 * observer) { possible[$0] })
                #expect(ways.allSatisfy { Set($0).count == $0.count })
                #expect(ways.allSatisfy { zip($0, $0.dropFirst()).allSatisfy { links[$0].contains($1) } })
                if parts == 1 { #expect(ways.count > 150) }
            }
        }
    }

    @Test func `A link that has paused recently gets a longer timeout`() {
        var (pulse, now) = (LinkHealth(now: .zero), Duration.zero)
        func outlastsASecond(after beats: Int, of period: Duration) -> Bool {
            for _ in 0..<beats {
                now += period
                pulse.recordArrival(at: now)
                pulse.recordRoundTrip(.milliseconds(20))
            }
            return pulse.isLive(at: now + .seconds(1), silenceLimit: .milliseconds(450))
        }
        #expect(!outlastsASecond(after: 10, of: LinkHealth.heartbeatInterval))
        #expect(outlastsASecond(after: 1, of: .milliseconds(800)))
        #expect(!outlastsASecond(after: 100, of: LinkHealth.heartbeatInterval))
    }

    @Test func `Bulk traffic fills a slow link without delaying heartbeats`() {
        let line = 2_500_000.0
        var (pace, queue, carried, waits) = (BulkPacer(), 0.0, 0.0, [0.0])
        var next = (count: 0, at: Duration.zero)
        for step in 0..<6000 {
            let now = Duration.milliseconds(10 * step)
            // Without a pace the sender would keep its whole window on the line: 0.8 s.
            while next.at <= now, queue < 2e6 {
                queue += Double(next.count)
                next = pace.reserve(65_536, now: now)
            }
            carried += min(queue, line / 100)
            queue -= min(queue, line / 100)
            guard step.isMultiple(of: 10) else { continue }
            waits.append(queue / line)
            pace.adjustRate(queueing: .seconds(waits.suffix(3).min() ?? 0), now: now)
        }
        #expect(waits.dropFirst(100).max() ?? 1 < 0.2)
        #expect(carried / 60 > 0.8 * line)
    }
}
