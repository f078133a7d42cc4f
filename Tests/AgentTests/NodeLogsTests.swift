import ControlMessages
import Methods
import SwiftProtobuf
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Telemetry

/// An agent's log is read through any other agent.
@Suite(.timeLimit(.minutes(5)))
struct NodeLogsTests {
    @Test func `The lines are those of the named node, or none`() async throws {
        try await ClusterBench.with(["north", "south"]) { _, agents in
            for agent in agents { for number in 1...3 { agent.base.recentLines.append("\(agent.node) \(number)") } }
            func lines(_ node: String, tail: UInt32 = 0) async throws -> [String] {
                try await agents[0].listen(.nodeLogs, .with { ($0.node, $0.tailLines) = (node, tail) }).flatMap(\.lines)
            }
            let (all, last) = try await (lines("south"), lines("north", tail: 1))
            #expect(all == ["south 1", "south 2", "south 3"])
            #expect(last == ["north 3"])
            let unknown = await failure { _ = try await lines("soutj") }
            #expect(unknown == RPCFailure(.notFound, "there is no node 'soutj'; did you mean 'south'?"))
            await agents[1].kill()
            #expect(await failure { _ = try await lines("south") }?.code == .unavailable)
        }
    }
}
