import JobModel
import ControlAPI
import ControlMessages
import Foundation
import Methods
import NIO
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Peers

/// A call that streams both ways finds its place like any other.
@Suite(.timeLimit(.minutes(5)))
struct BothWaysRoutingTests {
    @Test func `Requests and replies take turns through the leader to a job's node`() async throws {
        try await PeersBench.with(["a", "b", "c"]) { bench, agents in
            agents[0].routing.hold("gull", .at(agents[2].node))
            agents[1].routing.lead(.at(agents[0].node))
            let identity = try bench.authority.issueUser(UserID(rawValue: "ada"), right: .submit, now: PeersBench.now)
            let credentials = Credentials(
                identity: identity,
                agents: [AgentAddress(host: "127.0.0.1", port: agents[1].port)]
            )
            let client = try await ControlClient.connect(credentials, software: "test", connectTimeout: .seconds(240))
            let exchange = client.exchange(.doubling, .with { $0.payload = Data("gull".utf8) })
            var replies = exchange.replies.makeAsyncIterator()
            // More than a window in each direction.
            for number in UInt8(0)..<40 {
                try await exchange.send(.with { $0.payload = Data(repeating: number, count: 16 << 10) })
                #expect(try await replies.next()?.payload == Data(repeating: number, count: 32 << 10))
            }
            exchange.finish()
            #expect(try await replies.next()?.payload == Data("user ada (submit)".utf8))
            #expect(try await replies.next() == nil)
            #expect(agents.map(\.link.statistics.connections) == [1, 1, 0], "it went from b to a, and on to c")
            await client.close()
        }
    }
}
