import AgentConfiguration
import ClusterState
import JobModel
import LinuxSystem
import Testing

@testable import Cluster

struct GatewayAddressTests {
    /// The choice of a gateway at site `coast` that is host 1 of each 10.N.0.0/24 and began with 192.0.2.1.
    private func choice(_ nodes: (address: String, site: String, role: NodeRole)...) throws -> String? {
        var state = ClusterState()
        for (index, node) in nodes.enumerated() {
            let registration = NodeRegistration(
                node: NodeID(rawValue: "n\(9 - index)"),
                member: UInt64(index + 1),
                site: SiteID(rawValue: node.site),
                role: node.role,
                address: node.address + ":7420",
                vcpus: 2,
                memory: .gibibytes(1),
                time: Timestamp(seconds: 1_700_000_000 + Double(index))
            )
            #expect(state.apply(.node(.registerNode(registration))).refusal == nil)
        }
        var address = GatewayAddress { $0.hasPrefix("10.") || $0.hasPrefix("192.") ? $0.dropLast() + "1" : nil }
        let current = try PeerAddress("192.0.2.1:7000")
        return address.replacement(for: current, at: SiteID(rawValue: "coast"), among: state.nodes)?.text()
    }

    @Test func `A gateway takes the address that faces its oldest worker, unless its own faces one`() throws {
        #expect(try choice(("10.1.0.3", "coast", .worker), ("10.2.0.3", "coast", .worker)) == "10.1.0.1:7000")
        #expect(try choice(("10.1.0.3", "coast", .worker), ("192.0.2.3", "coast", .worker)) == nil)
        #expect(try choice(("10.1.0.3", "inland", .worker), ("10.1.0.2", "coast", .gateway)) == nil)
        #expect(try choice(("named", "coast", .worker)) == nil)
    }

    @Test func `Neither the loopback nor a name gives an address`() {
        #expect(Machine.address(toward: "127.0.0.1") == nil && Machine.address(toward: "localhost") == nil)
    }
}
