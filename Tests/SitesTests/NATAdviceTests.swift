import AgentConfiguration
import ClusterModel
import Overlay
import Testing

@testable import Sites

/// No firewall rule helps a site behind NAT.
@Suite(.timeLimit(.minutes(3)))
struct NATAdviceTests {
    @Test func `A private address of another site is not to be opened, and a public one is`() async throws {
        try await Landscape.with { land in
            let relay = try await land.start("hw").relay
            let hidden = try await relay.advice(afterSilenceAt: ["10.2.0.1"], of: station("a1"))
            #expect(hidden.contains("--site h --role gateway") && !hidden.contains("allow TCP port"))
            let open = try await relay.advice(afterSilenceAt: ["10.3.0.1", "198.51.100.1"], of: station("b1"))
            #expect(open.contains("allow TCP port 7420 of 198.51.100.1"))
        }
    }

    @Test func `A worker that joins through a worker of another site is told of gateways`() async throws {
        try await Landscape.with { land in
            let joining = try await land.start("aw", joining: [land.start("hw")])
            try await until { joining.relay.seedProblems.joined().contains("--site h --role gateway") }
            let other = try await land.start("bw", joining: [land.start("h1")])
            try await until { await !other.relay.linked.isEmpty }
            #expect(other.relay.seedProblems.isEmpty)
        }
    }
}

extension Relay {
    /// Notes failed attempts without dialling.
    fileprivate func advice(afterSilenceAt hosts: [String], of station: Station) throws -> String {
        for address in try hosts.map({ try PeerAddress($0) }) {
            let failure = DialFailure(description: "nothing answers", blocked: address)
            attempts[Target(address: address, station: station)] = Attempt(failure: failure)
        }
        return obstacles(to: [station.site]).joined()
    }
}
