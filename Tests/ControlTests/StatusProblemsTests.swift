import ClusterState
import ControlMessages
import JobModel
import Methods
import Raft
import SwiftProtobuf
import Testing

@testable import AgentTestSupport
@testable import Control
@testable import Peers
@testable import Replication

/// How the problems of many agents become one list, and what is said about voters.
@Suite(.timeLimit(.minutes(5)))
struct StatusProblemsTests {
    private func survey(_ replies: [String: WireStatusReply]) -> StatusHandler.Survey {
        var survey = StatusHandler.Survey()
        for (name, reply) in replies { survey.answers[NodeID(rawValue: name), default: .init()].status = reply }
        return survey
    }

    @Test func `Each problem is listed once, with its reporters, critical ones first`() {
        let site = Problem(Reason(.siteProblem), message: "Site west is cut off.")
        func reply(of node: String) -> WireStatusReply {
            let disk = Problem(Reason(.storageFailed, node: NodeID(rawValue: node)), message: "The disk is full.")
            return .with { $0.report([site, disk], now: .epoch) }
        }
        let merged = StatusHandler.merge([site], survey(["b": reply(of: "b"), "c": reply(of: "c")]))
        #expect(merged.map(\.line) == ["b, c: The disk is full.", site.message])
    }

    @Test func `A long list is cut without losing a critical problem`() {
        let many = (1...60).map { Problem(Reason(.networkProblem), message: "\($0)") }
        let merged = StatusHandler.merge(many + [Problem(Reason(.storageFailed), message: "full")], survey([:]))
        #expect(merged.count == 51 && merged.first?.message == "full")
        #expect(merged.last?.message == "11 more problems are not listed.")
    }

    @Test func `Revoking one of three named voters warns, and the one voter that is left is a problem`() async throws {
        try await ClusterBench.with(["a", "b", "c"], fencing: ClusterBench.shortFencing) { bench, agents in
            let leader = try await bench.leader(among: agents)
            _ = try await leader.ask(.accessVoters, .with { $0.nodes = ["a", "b", "c"] })
            func codes(_ agent: ClusterAgent) async throws -> [String] {
                try await agent.ask(.status, .init()).problemDetails.map(\.reason.code)
            }
            #expect(try await !codes(leader).contains("tooFewVoters"))
            let victim = try #require(agents.first { $0.node != leader.node })
            let site = try #require(await leader.replica.state.node(victim.node)).site
            let identity = "spiffe://flock/site/\(site)/node/\(victim.node)"
            let reply = try await leader.ask(.certificateRevoke, .with { $0.identity = identity })
            #expect(reply.warnings.first == "Node \(victim.node) was a voter.")
            #expect(reply.warnings.last?.contains("from 3 voters to 1") == true)
            // The test's network checks no certificates.
            await victim.kill()
            try await ClusterBench.until { (try? await codes(leader))?.contains("tooFewVoters") == true }
        }
    }
}
