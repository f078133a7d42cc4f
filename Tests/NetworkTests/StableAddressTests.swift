import ClusterState
import Foundation
import JobModel
import Synchronization
import Testing

@testable import Network
@testable import Tunnels

/// The stable addresses of services, from the state to a node's packet filter.
struct StableAddressTests {
    private let nodes = ViewedNetwork.nodes

    /// A SYN from 10.208.16.1 to 10.208.0.3 as Linux logged it, whose checksum is still to be completed to 0x1b2b.
    private static let syn: [UInt8] = [
        0x45, 0x00, 0x00, 0x3C, 0xF1, 0x6F, 0x40, 0x00, 0x3F, 0x06, 0x24, 0xA9, 0x0A, 0xD0, 0x10, 0x01, 0x0A, 0xD0,
        0x00, 0x03, 0x8B, 0xD8, 0x1F, 0x90, 0xD6, 0xC3, 0x1B, 0xB4, 0x00, 0x00, 0x00, 0x00, 0xA0, 0x02, 0xFA, 0xF0,
        0x25, 0xD2, 0x00, 0x00, 0x02, 0x04, 0x05, 0xB4, 0x04, 0x02, 0x08, 0x0A, 0xDD, 0x4D, 0x91, 0x0F, 0x00, 0x00,
        0x00, 0x00, 0x01, 0x03, 0x03, 0x0A,
    ]

    private func elements(_ cluster: ViewedNetwork, on node: NodeID) throws -> [String: [String]] {
        let hosted = try #require(cluster.views[node]).hostedInstances(on: node)
        return LoadBalancer(try cluster.plan(of: node), hosted: hosted).table.elements
    }

    @Test func `An address leads to the ready instances, and stays through an update`() throws {
        var cluster = try ViewedNetwork()
        let id = try cluster.applyService("shop", of: "ada").record.id
        let old = try cluster.addInstance(of: id, on: 1)
        let updated = try cluster.applyService("shop", of: "ada") { $0.portAliases = [PortAlias(port: 80, target: 81)] }
        let new = try cluster.addInstance(of: id, on: 4)
        #expect(cluster.state.stableAddress(of: updated) == IPv4Address("10.208.0.2"))
        let both = try elements(cluster, on: nodes[2])
        #expect(both["counts"] == ["10.208.0.2 : goto pick2"])
        #expect(both["target_ports"] == ["10.208.0.2 . 80 . 1 : \(new.address) . 81"])
        #expect(both["own"] == [])

        try cluster.apply(.service(.retireInstance(job: old.job, purpose: .stop, time: .epoch)))
        let after = try elements(cluster, on: nodes[1])
        #expect(after["targets"] == ["10.208.0.2 . 0 : \(new.address)"])
        #expect(after["own"] == ["\(old.address) . 10.208.0.2 : \(old.address)"])
    }

    @Test func `A view gives the same tables as the full state, and names no service of others`() throws {
        var cluster = try ViewedNetwork()
        _ = try cluster.addInstance(of: cluster.applyService("secret", of: "ada").record.id, on: 1)
        _ = try cluster.applyService("opened", of: "ada")
        try cluster.start("client", of: "bo", on: 2)
        try cluster.addRule(from: "account:bo", to: "job:ada/opened")
        for node in nodes {
            let full = try #require(cluster.state.networkPlan(of: node))
            let viewed = try cluster.plan(of: node)
            #expect(viewed.services == full.services)
            #expect(Set(viewed.siteRoutes) == Set(full.siteRoutes))
            #expect(cluster.table(viewed).elements == cluster.table(full).elements)
        }
        let stored = String(decoding: try JSONEncoder().encode(cluster.views[nodes[2]]?.networkView), as: UTF8.self)
        #expect(!stored.contains("secret"))
    }

    @Test func `Only a client that may reach a service gets to wait for it`() throws {
        var cluster = try ViewedNetwork()
        let service = try cluster.applyService("shop", of: "ada")
        let address = try #require(cluster.state.stableAddress(of: service))
        let target = PlacedAddress(address: address, node: nodes[1], job: service.record.id, name: "shop")
        let clients = try ["ada", "bo", "root"].map { try cluster.start($0, of: $0, on: 1) }
        func waiting() throws -> [Bool] {
            try clients.map { try cluster.accepts(from: $0, to: target, isReply: false, on: $0.node) }
        }
        #expect(try waiting() == [true, false, true])
        try cluster.addRule(from: "account:bo", to: "job:ada/shop")
        try cluster.addRule(from: "job:root/root", to: "account:ada", denies: true)
        #expect(try waiting() == [true, true, false])
    }

    @Test func `A freed address is not handed out again at once`() throws {
        var cluster = try ViewedNetwork()
        let job = try cluster.start("first", of: "ada", on: 1)
        try cluster.end(job)
        #expect(try cluster.start("second", of: "ada", on: 1).address != job.address)
    }

    @Test func `A freed stable address is taken last, and a service without one is warned`() throws {
        var cluster = try ViewedNetwork()
        var small = NetworkSettings()
        small.range = try #require(IPv4Prefix("10.208.0.0/16"))
        for settings in [nil, small] {
            try cluster.apply(.network(.setNetwork(settings, by: ViewedNetwork.admin, time: .epoch)))
        }
        let first = try cluster.applyService("first", of: "ada")
        let owner = first.record.submitter
        try cluster.apply(.job(.requestCancel(job: first.record.id, grace: nil, by: owner, time: .epoch)))
        let count = small.stableAddresses.count
        let indexes = try (0...count).map { try cluster.applyService("s\($0)x", of: "ada").status.addressIndex }
        let expected: [Int?] = Array(1..<count) + [0, nil]
        #expect(indexes == expected)
        #expect(cluster.state.services.count { !$0.record.warnings.isEmpty } == 1)
    }

    @Test func `A waiting connection is reported, and sent again when an instance is ready`() async throws {
        var cluster = try ViewedNetwork()
        _ = try cluster.applyService("other", of: "ada")
        let id = try cluster.applyService("shop", of: "ada").record.id
        let packet = try #require(LoggedPacket(Self.syn))
        let traffic = InMemoryServiceTraffic()
        let used = Mutex<[IPv4Address]>([])
        let reconciler = StableAddressReconciler(filter: InMemoryFilter(), traffic: traffic) { address in
            used.withLock { $0.append(address) }
        }
        try await reconciler.reconcile(cluster.plan(of: nodes[2]), cluster.state)
        await traffic.log(packet)
        await traffic.log(packet)
        try await reconciler.reconcile(cluster.plan(of: nodes[2]), cluster.state)
        #expect(used.withLock(\.first) == IPv4Address("10.208.0.3"))
        #expect(await traffic.resent == [])
        _ = try cluster.addInstance(of: id, on: 1)
        try await reconciler.reconcile(cluster.plan(of: nodes[2]), cluster.state)
        #expect(await traffic.resent == [packet])
    }

    @Test func `UDP flows to a retired instance are forgotten`() async throws {
        var cluster = try ViewedNetwork()
        let service = try cluster.applyService("logs", of: "ada")
        let address = try #require(cluster.state.stableAddress(of: service))
        let client = try cluster.start("client", of: "ada", on: 2).address
        let instances = try [1, 4].map { try cluster.addInstance(of: service.record.id, on: $0) }
        let flows = instances.map {
            TranslatedConnection(
                original: ConnectionEnds(from: client, 40000, to: address, 514),
                reply: ConnectionEnds(from: $0.address, 514, to: client, 40000)
            )
        }
        #expect(TranslatedConnection.list(flows.flatMap(\.bytes) + [1]) == flows)
        let traffic = InMemoryServiceTraffic(flows: flows)
        let reconciler = StableAddressReconciler(filter: InMemoryFilter(), traffic: traffic) { _ in }
        try await reconciler.reconcile(cluster.plan(of: nodes[2]), cluster.state)
        #expect(await traffic.flows == flows)
        try cluster.apply(.service(.retireInstance(job: instances[0].job, purpose: .stop, time: .epoch)))
        try await reconciler.reconcile(cluster.plan(of: nodes[2]), cluster.state)
        #expect(await traffic.flows == [flows[1]])
    }

    @Test func `Only a whole SYN is completed and sent again`() throws {
        #expect(LoggedPacket(Self.syn)?.completed?[36..<38] == [0x1B, 0x2B])
        #expect(Self.syn.indices.allSatisfy { LoggedPacket(Array(Self.syn[..<$0]))?.completed == nil })
        var reply = Self.syn
        reply[33] = 0x12
        #expect(LoggedPacket(reply)?.openedConnection == nil)
    }

    @Test func `A map is refilled as a map`() {
        func table(_ element: String) -> FilterTable {
            FilterTable(
                "t",
                "map own {\n}\nset own_ports {\n}\n",
                elements: ["own": [element], "own_ports": [element]]
            )
        }
        let flushes = table("1").script(replacing: table("2")).split(separator: "\n").filter { $0.hasPrefix("flush") }
        #expect(flushes == ["flush map inet godwit-t own", "flush set inet godwit-t own_ports"])
    }
}
