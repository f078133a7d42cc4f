import JobModel
import ClusterState
import Foundation
import Testing

/// Who has which addresses in the cluster's network: n1 and n2 are in the north, n3 in the south.
struct NetworkTableTests {
    private var bench = Bench()

    init() throws {
        bench.register(1, 2)
        bench.apply(.node(.registerNode(Bench.registration(3) { $0.site = SiteID(rawValue: "south") })))
        bench.apply(Self.set(NetworkSettings()))
        for number in 1...3 { bench.apply(try Self.report(number, number == 3 ? "south" : "north")) }
    }

    private static func set(_ settings: NetworkSettings?) -> Command {
        .network(.setNetwork(settings, by: Bench.user, time: Bench.start))
    }

    private static func set(_ site: String, subnet: String = "", lan: String = "", gateway: String = "") -> Command {
        var change = SiteNetworkChange(site: SiteID(rawValue: site))
        (change.subnet, change.lans) = (IPv4Prefix(subnet), IPPrefix(lan).map { [$0] })
        change.gatewayAddresses = IPAddress(gateway).map { [$0] }
        return .network(.setSiteNetwork(change, by: Bench.user, time: Bench.start))
    }

    private static func report(_ number: Int, _ site: String) throws -> Command {
        let underlay = try #require(IPAddress("10.0.0.\(number)"))
        var report = NetworkReport(node: Bench.nodeID(number), site: SiteID(rawValue: site), underlay: underlay)
        report.isReady = true
        return .network(.reportNetwork(report))
    }

    private mutating func expectRefusals(_ table: [(Command, String)]) {
        for (command, words) in table {
            let message = bench.refusal(command)?.message ?? ""
            #expect(message.contains(words))
        }
    }

    @Test mutating func `Sites and nodes get the lowest free addresses, and give them back`() throws {
        #expect(bench.state.networkMembers.map { "\($0.address)" } == ["10.208.28.1", "10.208.28.2", "10.208.44.1"])
        #expect(try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(bench.state)) == bench.state)
        bench.apply(.node(.nodeLeft(NodeDeparture(node: Bench.nodeID(3), time: Bench.start))))
        #expect(bench.state.network.sites.map { "\($0.subnet)" } == ["10.208.16.0/20"])
        bench.register(1)
        #expect(bench.state.node(Bench.node)?.network?.isRouted == true)
        bench.apply(Self.set(nil))
        #expect(bench.state.nodes.prefix(2).allSatisfy { $0.network == nil })
    }

    @Test mutating func `What overlaps is refused with both owners`() throws {
        bench.apply(Self.set("north", lan: "10.0.0.0/24", gateway: "10.0.0.9"))
        var other = NetworkSettings()
        other.range = try #require(IPv4Prefix("10.0.0.0/16"))
        expectRefusals([
            (
                Self.set("south", lan: "10.0.0.0/16"),
                "a LAN of site south, would overlap 10.0.0.0/24, a LAN of site north"
            ),
            (
                Self.set("south", subnet: "10.208.17.0/24"),
                "south, would overlap 10.208.16.0/20, the subnet of site north"
            ),
            (Self.set("south", subnet: "10.208.1.0/24"), "own block"),
            (Self.set("south", lan: "fd67::/16"), "cluster's range"),
            (Self.set("south", lan: "10.9.0.1/24"), "Write 10.9.0.0/24"),
            (Self.set("south", lan: "fe80::/64"), "be routed"),
            (Self.set("south", subnet: "10.9.0.0/30"), "/8 to /26"),
            (Self.set("east", lan: "10.9.0.0/24"), "no site east"),
            (Self.set("north", gateway: "10.0.0.2"), "node n2"), (Self.set("north", lan: "10.9.0.0/24"), "in no LAN"),
            (Self.set(other), "network disable"), (try Self.report(3, "north"), "does not belong to site north"),
        ])
        bench.apply(Self.set(nil))
        expectRefusals([(Self.set(other), "the address of node n1"), (try Self.report(1, "north"), "network enable")])
        #expect(try !Self.report(2, "north").mayBeSent(from: Bench.node) && !Self.set(nil).mayBeSent(from: Bench.node))
    }

    @Test mutating func `Nothing changes under a job, and a bridge made by hand stays`() throws {
        bench.submit(Bench.specification { $0.network = .init() })
        bench.assign(to: 1)
        bench.begin(on: 1)
        let address = try #require(bench.state.job(Bench.id(1))?.address)
        #expect("\(address)" == "10.208.16.1/32")
        var narrower = NetworkSettings()
        narrower.mtu = 1300
        expectRefusals(
            [Self.set(nil), Self.set(narrower), Self.set("north", subnet: "10.9.0.0/24")].map { ($0, "cancel job") }
        )

        let subnet = try #require(IPv4Prefix("10.42.0.0/16"))
        let bridge = NodeNetwork(subnet: subnet, range: IPv4Range(subnet.address, subnet.last))
        bench.apply(.node(.registerNode(Bench.registration(2) { $0.network = bridge })))
        bench.apply(try Self.report(2, "north"))
        #expect(bench.state.nodes.map { $0.network?.canKeep(address) } == [true, false, true])
        expectRefusals([(Self.set("south", subnet: "10.42.0.0/24"), "network.subnet of node n2")])
    }

    @Test mutating func `A node cannot name an address that all sites would route to it`() throws {
        bench.submit(Bench.specification { $0.network = .init() })
        bench.assign(to: 1)
        let other = try #require(IPv4Prefix("10.2.0.7/32"))
        let named = NodeNetwork(subnet: other, range: IPv4Range(other.address, other.address))
        bench.apply(.job(.begin(job: Bench.id(1), node: Bench.node, time: Bench.at(1), network: named)))
        #expect(bench.state.job(Bench.id(1))?.address?.description == "10.208.16.1/32")
    }
}
