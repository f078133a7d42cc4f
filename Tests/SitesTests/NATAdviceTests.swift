import AgentConfiguration
import ClusterModel
import Overlay
import Testing

@testable import Sites

/// No firewall rule helps a site behind NAT.
@Suite(.timeLimit(.minutes(3)))
struct NATAdviceTests {
    @Test func `A firewall rule is suggested for a public address, but not for a private one`() async throws {
        try await SiteBench.with { bench in
            let relay = try await bench.start("hw").relay
            let hidden = try await relay.advice(afterSilenceAt: ["10.2.0.1"], of: overlayNode("a1"))
            #expect(hidden.contains("--site h --role gateway") && !hidden.contains("allow TCP port"))
            let open = try await relay.advice(afterSilenceAt: ["10.3.0.1", "198.51.100.1"], of: overlayNode("b1"))
            #expect(open.contains("allow TCP port 7420 of 198.51.100.1"))
        }
    }

    @Test func `A worker that joins through a worker of another site is advised to add a gateway`() async throws {
        try await SiteBench.with { bench in
            let joining = try await bench.start("aw", joining: [bench.start("hw")])
            try await until { joining.relay.seedProblems.joined().contains("--site h --role gateway") }
            let other = try await bench.start("bw", joining: [bench.start("h1")])
            try await until { await !other.relay.linkedNodes.isEmpty }
            #expect(other.relay.seedProblems.isEmpty)
        }
    }
}

extension Relay {
    /// Notes failed attempts without dialling.
    fileprivate func advice(afterSilenceAt hosts: [String], of overlayNode: OverlayNode) throws -> String {
        for address in try hosts.map({ try PeerAddress($0) }) {
            let failure = DialFailure(description: "nothing answers", blockedAddress: address)
            attempts[Target(address: address, overlayNode: overlayNode)] = Attempt(failure: failure)
        }
        return unreachableReasons(to: [overlayNode.site]).joined()
    }
}
