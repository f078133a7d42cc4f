import AgentMessages
import ClusterState
import ControlMessages
import JobModel
import Methods
import SwiftProtobuf
import Testing

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Control
@testable import Peers
@testable import Replication
@testable import SubsystemCore

/// In a large cluster, the leader knows the nodes' problems from their lease requests.
@Suite(.timeLimit(.minutes(5)))
struct NodeReportTests {
    private static let diskFull = Problem(Reason(.storageFailed), message: "The disk is full.")

    @Test func `Unchanged problems are kept, and a new leader asks for them`() {
        let node = NodeID(rawValue: "w")
        let reports = NodeReports()
        var short = WireNodeReport.with { $0.problemsRevision = 7 }
        var whole = short
        whole.problems = [Self.diskFull.wire]
        short.omitsProblems = true
        #expect(reports.record(short, of: node) == 0)
        #expect(reports.record(whole, of: node) == 7)
        #expect(reports.record(short, of: node) == 7)
        #expect(reports[node]?.problems == whole.problems)
    }

    @Test func `A full report keeps the critical problem, and counts the rest`() {
        let many = (1...5000).map { Problem(Reason(.networkProblem), message: "\($0)") }
        let kept = NodeReporter.truncated(many + [Self.diskFull])
        var survey = StatusHandler.Survey()
        survey.reported[NodeID(rawValue: "w")] = kept.map { Problem($0) }
        let merged = StatusHandler.merge([], survey)
        #expect(kept.count < 1000)
        #expect(merged.first?.line == "w: The disk is full.")
        #expect(merged.last?.reason.numbers["problems"] == 4951)
    }

    @Test func `Every replica shows the problem of a node that nobody can call`() async throws {
        try await ClusterBench.with(["a", "b", "c"], fencing: FencingConfiguration(partitionTimeout: .seconds(600))) {
            bench,
            agents in
            let worker = try await bench.worker("w", seeds: ["a"])
            let state = await agents[0].replica.state
            for number in 1...20 {
                var registration = worker.assembly.cluster.registrar.registration(in: state)
                registration.node = NodeID(rawValue: "far\(number)")
                registration.address = "far\(number):7420"
                registration.member = UInt64(1000 + number)
                try await bench.leader(among: agents).replica.propose(.node(.registerNode(registration)))
            }
            var request = LeaseRequest()
            request.report = .with { $0.problems = [Self.diskFull.wire] }
            for agent in agents {
                try await ClusterBench.until {
                    let leadership = try await bench.leader(among: agents).assembly.cluster.leadership
                    _ = await leadership.grant(request, to: NodeID(rawValue: "far20"))
                    guard leadership.reports[worker.node]?.hasUsage == true else { return false }
                    return try await agent.ask(.status, .init()).problems.contains("far20: The disk is full.")
                }
            }
        }
    }
}
