import AgentConfiguration
import AgentMessages
import ClusterModel
import ClusterState
import ControlMessages
import Foundation
import Methods
import NIO
import Overlay
import Peers
import SwiftProtobuf
import Synchronization
import TLS
import Testing
import Transport

@testable import Sites

@Suite(.timeLimit(.minutes(3)))
struct RelayTests {
    /// A thread that one test may hold up.
    private static let apart = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    @Test func `Two sites that only dial out reach each other through a third, with TLS from end to end`() async throws
    {
        try await SiteBench.with { bench in
            let hub = try await bench.start("h1")
            let aw = try await bench.start("aw", joining: [bench.start("a1", joining: [hub])])
            let bw = try await bench.start("bw", joining: [bench.start("b1", joining: [hub])])
            #expect(try await aw.client("bw").echoes())
            #expect(try await bw.client("aw", .copies).echoes(1_000_000))
            #expect(await aw.route(to: "bw") == ["aw", "a1", "h1", "b1", "bw"])
            #expect(bw.server.certificates.contains { $0.identity.commonName == "aw" })
            #expect(hub.server.certificates.isEmpty)

            let heard = Mutex("")
            bw.relay.receiveDatagrams { bytes, node in heard.withLock { $0 = "\(node) \(bytes)" } }
            #expect(aw.relay.send([1, 2], to: overlayNode("bw").node))
            #expect(!aw.relay.send([1, 2], to: overlayNode("cw").node))
            try await until { heard.withLock { $0 == "aw [1, 2]" } }

            await aw.peers.shutdown()
            await bw.peers.shutdown()
            try await until { await hub.relay.segmentCount == 0 }
        }
    }

    @Test func `A gateway that falls silent is replaced by the other one before any timeout`() async throws {
        try await SiteBench.with { bench in
            bench.silenceLimit = RelaySettings(seeds: []).silenceLimit
            let (hub, loop) = (try await bench.start("h1"), Self.apart.next())
            let first = try await bench.start("a1", joining: [hub], on: loop)
            let second = try await bench.start("a2", joining: [hub])
            try await bench.start("aw", joining: [first, second])
            try await until { await (first.relay.linkedNodes.count, second.relay.linkedNodes.count) == (2, 2) }
            let stream = try await awaited { () -> (any Channel)? in
                let route = await hub.relay.map.routes(from: overlayNode("h1"), avoiding: [overlayNode("a2").node])[
                    overlayNode("aw").node
                ]
                guard let route, route.overlayNodes[1] == overlayNode("a1") else { return nil }
                return try? await hub.relay.stream(along: route, isBulk: false)
            }
            let hold = DispatchSemaphore(value: 0)
            defer { hold.signal() }
            loop.execute { hold.wait() }
            try await until { !stream.isActive }
            try await until {
                await (try? hub.client("aw").echoes(), hub.route(to: "aw")) == (true, ["h1", "a2", "aw"])
            }
        }
    }

    @Test func `Links and streams use the proxy, and its refusal names the remedy`() async throws {
        try await SiteBench.with { bench in
            let hub = try await bench.start("h1")
            let proxy = TestProxy(to: hub.address)
            let listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .childChannelInitializer { $0.pipeline.addHandler(proxy) }.bind(host: "127.0.0.1", port: 0).get()
            defer { listener.close(promise: nil) }
            let address = hub.address.with(port: listener.localAddress?.port ?? 0)
            try await bench.start("aw", joining: [hub], proxy: (address, "ada:secret"))
            #expect(try await hub.client("aw").echoes())
            let tunnels = proxy.tunnels.load(ordering: .relaxed)
            #expect(tunnels >= 2)
            let wrong = try await bench.start("b1", proxy: (address, "ada:guess"))
            let failure = await #expect(throws: DialFailure.self) {
                _ = try await wrong.relay.dialler.connect(to: hub.address, throughProxy: true)
            }
            #expect(failure?.description.contains("cluster.proxyCredentials") == true)
        }
    }

    @Test func `Bulk traffic obeys the limit despite a direct route, and does not delay calls`() async throws {
        try await SiteBench.with { bench in
            let (here, there) = (overlayNode("a1").site, overlayNode("b1").site)
            let change = SiteChange(
                site: here,
                link: LinkLimit(between: here, and: there, megabits: 1),
                by: UserID(rawValue: "ada"),
                time: .epoch
            )
            var audit = AuditLog()
            _ = try bench.roster.sites.apply(.setSite(change), known: [here, there], audit: &audit)
            let b1 = try await bench.start("b1")
            let a1 = try await bench.start("a1", joining: [b1])
            let bulk = try await bench.start("aw", joining: [a1]).client("b1", .copies, at: b1.address)
            let start = ContinuousClock.now
            #expect(await bulk.echoes(62_500))
            #expect(start.duration(to: .now) > .milliseconds(900))
            // More than the suite's time limit lets through.
            let megabyte = ByteBuffer(repeating: 0, count: 1_000_000)
            for _ in 0..<30 { bulk.call(.echo, payload: megabyte, timeout: nil) { _ in } }
            #expect(try await a1.client("b1").echoes(1_000_000))
        }
    }

    @Test func `A revocation ends the link and the streams over it, and both sides say what is missing`() async throws {
        try await SiteBench.with { bench in
            let hub = try await bench.start("h1")
            let gateway = try await bench.start("a1", joining: [hub])
            let client = try await bench.start("aw", joining: [gateway]).client("h1")
            let serials = await hub.relay.certificates().map(\.serial)
            hub.revocations.replace(with: serials.compactMap { TLS::Revocation(serial: $0) })
            try await until { await !client.echoes() }
            try await until {
                await gateway.relay.unreachableReasons(to: [overlayNode("h1").site]).joined().contains("revoked")
            }
            let told = await hub.relay.unreachableReasons(to: [overlayNode("a1").site]).joined()
            #expect(
                told.contains("port \(hub.address.port ?? 0) of 127.0.0.1, outgoing at site a and incoming at site h")
            )
        }
    }

    @Test(arguments: [
        ("a1 h1 x1", "no link"), ("b1 h1 hw", "not a route"), ("a1 h1 127.0.0.1", "not a route"),
        ("a1 h1 hw h2", "only gateways"),
    ])
    func `Streams follow existing links, and only gateways relay them`(names: String, words: String) async throws {
        try await SiteBench.with { bench in
            let hub = try await bench.start("h1")
            try await bench.start("hw", joining: [hub, bench.start("h2")])
            let relay = try await bench.start("a1", joining: [hub]).relay
            var route = try await awaited { relay.routes[overlayNode("hw").node] }
            route.overlayNodes = names.split(separator: " ").map { overlayNode(String($0)) }
            // An advert that comes meanwhile ends the stream for another reason.
            try await until { [route] in
                let failure = await #expect(throws: RPCFailure.self) {
                    _ = try await relay.stream(along: route, isBulk: false)
                }
                return failure?.message.contains(words) ?? true
            }
        }
    }

    @Test func `An advert that another node has signed is ignored`() async throws {
        try await SiteBench.with { bench in
            let hub = try await bench.start("h1")
            let liar = try await bench.start("x1", joining: [hub]).relay
            try await until { await !liar.linkedNodes.isEmpty }
            for name in ["b1", "x1"] { try await liar.advertise(as: name, to: overlayNode("h1").node) }
            try await until { await !hub.relay.map.isNewer(.max, of: overlayNode("x1").node) }
            let map = await hub.relay.map
            #expect(map.isNewer(1, of: overlayNode("b1").node))
        }
    }

    @Test func `The node with a skewed clock is reported`() async throws {
        try await SiteBench.with { bench in
            let hub = try await bench.start("h1")
            let other = try await bench.start("b1", joining: [hub])
            let off = try await bench.start("a1", joining: [hub, other], clock: .seconds(-90))
            for agent in [hub, off] {
                try await until {
                    await agent.relay.clockProblems().joined().hasPrefix(
                        "The clock of node a1 is 90 s behind the others"
                    )
                }
            }
        }
    }

    @Test func `A single site closes its links once it has a leader`() async throws {
        try await SiteBench.with { bench in
            let gateway = try await bench.start("a1")
            let worker = try await bench.start("aw", joining: [gateway])
            try await until { await !gateway.relay.linkedNodes.isEmpty }
            worker.following.cancel()
            try await until {
                await !worker.relay.updateRoster(Roster(overlayNodes: [overlayNode("a1"), overlayNode("aw")]))
            }
            try await until { await gateway.relay.ticker == nil }
        }
    }
}

extension Relay {
    fileprivate var segmentCount: Int { segments.count }

    fileprivate func advertise(as name: String, to node: NodeID) throws {
        var signed = WireSignedAdvert()
        signed.advert = try WireAdvert.with { ($0.node, $0.sequence) = (name, .max) }.serializedBytes()
        let signature = try tls.server.sign(Array("godwit advert 1\nflock\n".utf8) + signed.advert)
        (signed.certificates, signed.signature) = (Data(signature.certificates), Data(signature.bytes))
        link(to: node)?.send(.advert(signed))
    }
}
