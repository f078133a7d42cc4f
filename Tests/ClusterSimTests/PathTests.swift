import JobModel
import ClusterSim
import Testing

@testable import Overlay

struct PathTests {
    /// Gateway 0 reaches the site of 2 and 3 directly, through 1, or by a longer line to 3.
    private var world = SimulatedGateways(count: 4, seed: 1)
    private var path: [Int]? { world.path(from: 0, toSiteOf: 2) }
    private var route: Gateway.SiteRoute { world.gateways[0].route(to: SiteID(rawValue: "s1")) }

    init() {
        for (one, other, time) in [(0, 2, 2), (0, 1, 1), (1, 2, 3), (0, 3, 12)] {
            world.connect(one, other, milliseconds: time, loss: 0.01)
        }
        world.run(milliseconds: 300)
        world.openTunnels(from: 0, toSiteOf: 2)
        world.run(milliseconds: 500)
    }

    /// The milliseconds in which packets were lost.
    private mutating func outage(during milliseconds: Int) -> Int {
        (0..<milliseconds / 5).count { _ in
            world.run(milliseconds: 5)
            return path == nil
        } * 5
    }

    @Test(arguments: [(100, 2, 0), (10, 5, 4500)])
    func randomFailuresHealWithoutLoops(gateways: Int, failures: Int, pause: Int) {
        let study = PathStudy(gateways: gateways, pairs: 6, failures: failures, pause: pause, seed: 1)
        #expect(study.loopCount == 0)
        #expect(study.healingMilliseconds.max().map { (100...500).contains($0) } == true, "\(study)")
        #expect(pause == 0 || study.stretches.allSatisfy { $0 < 1.25 }, "\(study)")
    }

    @Test(arguments: ["death", "one way", "loss", "data", "drain"])
    mutating func aFaultIsAvoidedAndReported(fault: String) {
        var expected = (path: [0, 1, 2], outage: 250, words: "")
        switch fault {
        case "death": (world.dead, expected) = ([2], ([0, 3], 250, "The direct link"))
        case "one way": (world.links[0][2], expected.words) = (nil, "outgoing at site s0 and incoming at site s1")
        case "loss":
            world.links[2][0]?.loss = 0.2
            expected.outage = 0
            expected.words = "from g2 (site s1) to g0 (site s0) loses"
        case "data":
            world.links[0][2]?.carriesData = false
            expected.outage = 1600
            expected.words = "has dropped packets"
        default:
            world.drain(2, true)
            expected = ([0, 3], 0, "g2 is drained")
        }
        let outage = outage(during: fault == "loss" ? 10_000 : 6000)
        let told = route.explanation + world.gateways[0].problems(now: world.now) { _ in "" }.joined()
        #expect(
            path == expected.path && outage <= expected.outage && told.contains(expected.words),
            "\(outage) \(route) \(told)"
        )
    }

    @Test mutating func onlyALastingGainChangesThePath() {
        for (time, during, expected) in [
            (6, 12_000, [0, 2]), (9, 15_000, [0, 1, 2]), (1, 2500, [0, 1, 2]), (1, 3000, [0, 2]),
        ] {
            world.connect(0, 2, milliseconds: time, loss: 0.01)
            let outage = outage(during: during)
            #expect(outage == 0 && path == expected, "\(time) ms: \(route)")
        }
        #expect(route.changeCount == 2)
    }

    @Test mutating func aSiteWithoutARouteNamesThePort() {
        world.dead = [2, 3]
        world.run(milliseconds: 500)
        #expect(route.path.isEmpty && route.explanation.contains("UDP port 7421 of 0.0.0.2"))
    }

    @Test func aRelayFollowsOnlyTheLatestClaimToFreeIndices() {
        var relay = world.gateways[1]
        let nodes = world.gateways.map(\.node)
        let cases: [(version: UInt64, key: UInt64, path: [Int], sender: Int, counts: Bool)] = [
            (5, 7, [0, 1, 2, 3], 0, true), (4, 7, [0, 2, 1, 3], 2, false), (6, 7, [0, 1, 3], 2, false),
            (6, 8, [0, 1, 3], 0, false), (6, 7, [0, 2, 1, 3], 2, true),
        ]
        for (version, key, path, sender, counts) in cases {
            let id = TunnelID(near: .init(node: nodes[0], key: key), far: .init(node: nodes[3], key: 7))
            let hop = Hop(to: UDPEndpoint(.init(rawValue: UInt32(sender)), port: 7421))
            let claim = PathMessage.Claim(tunnel: id, version: version, path: path.map { nodes[$0] }, indices: [9])
            relay.receive(.claim(claim), from: nodes[sender], over: hop, now: world.now)
            let first = relay.drainEffects().first
            #expect(first == (counts ? .setForwardingRule(9, .forward(hop)) : nil), "\(claim)")
        }
    }

    @Test func messagesKeepTheirBytes() {
        let a = NodeID(rawValue: "a")
        let b = NodeID(rawValue: "b")
        let id = TunnelID(near: .init(a, [1]), far: .init(b, [2]))
        let claim = PathMessage.Claim(tunnel: id, version: 3, path: [a, b], indices: [4], handshake: [5])
        let tunnel = "00016100000000000000010001620000000000000002"
        let path = "00000000000000030002000161000162"
        let cases: [(PathMessage, String)] = [
            (
                .probe(.init(number: 1, periodMilliseconds: 20, sent: 2, echo: 3)),
                "01000000011400000000000000020000000000000003"
            ),
            (.claim(claim), "02\(tunnel)\(path)000100000004000105"),
            (.granted(claim), "03\(tunnel)\(path)000100000004000105"),
            (.trace(id, number: 3, path: [a, b]), "04\(tunnel)\(path)"),
            (.traced(number: 3, path: [a, b]), "05\(path)"),
        ]
        for (message, hex) in cases {
            let bytes = message.bytes
            let written = bytes.map { String(Int($0) + 256, radix: 16).dropFirst() }.joined()
            let cut = bytes.indices.compactMap { PathMessage(Array(bytes[..<$0])) }
            #expect(written == hex && PathMessage(bytes + [0]) == message && cut.isEmpty, "\(written)")
        }
        #expect(PathMessage(PathMessage.traced(number: 1, path: [a, b, a]).bytes) == nil)
        var advert = world.gateways[0].advert
        advert.probeKey = Array(0..<32)
        advert.keys = [Array(32..<64)]
        #expect(GatewayAdvert(advert.bytes) == advert && GatewayAdvert(advert.bytes.dropLast()) == nil)
    }
}
