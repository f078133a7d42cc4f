import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import SwiftProtobuf
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control
@testable import Jobs
@testable import Peers

@Suite(.timeLimit(.minutes(5)))
struct ResidencyTests {
    @Test func `The log of a restricted job passes no agent at another site, not even the leader`() async throws {
        try await ClusterBench.with(["a", "b-at-west"]) { bench, agents in
            let (outside, inside, id) = (agents[0], agents[1], JobID(rawValue: "job1aaaaaaaa"))
            var job = JobSpecification(name: "scan", kind: .batch, image: .rootFolder(path: "/r"))
            job.allowedSites = [SiteID(rawValue: "west")]
            let (user, time) = (UserID(rawValue: "ada"), await outside.replica.state.nodes[0].since)
            let submission = Submission(id: id, specification: job, submitter: user, time: time)
            let steps: [(JobCommand, JobState)] = [
                (.submit(submission), .running),
                (.requestCancel(job: id, grace: .zero, by: user, time: time), .cancelled),
            ]
            let request = WireJobLogsRequest.with { $0.job.nameOrID = id.rawValue }
            inside.output.write("finding")
            for (command, state) in steps {
                try await bench.leader(among: agents).replica.propose(.job(command))
                for agent in agents {
                    try await ClusterBench.until { await agent.replica.state.job(id)?.state == state }
                }
                let cluster = await outside.replica.state
                let viewer = cluster.visibility(for: .agent)
                let warnings = StatusHandler.residencyWarnings(cluster, voters: ["a"], for: viewer)
                #expect(warnings.count == (state == .running ? 1 : 0))
                #expect(StatusHandler.residencyWarnings(cluster, voters: ["b-at-west"], for: viewer).isEmpty)
                let replies = try await inside.listen(.jobLogs, request)
                #expect(replies.flatMap(\.lines).count == 1)
                let failure = await #expect(throws: RPCFailure.self) { try await outside.listen(.jobLogs, request) }
                #expect(failure?.reason == Reason(.dataResidency))
            }
        }
    }

    @Test(arguments: [
        ("the disk is full", "the disk is full"), ("/data/Doe Jane: gone", "[path withheld]"),
        ("cannot open data/Doe Jane.dcm: gone", "cannot open [path withheld]"),
    ])
    func `A message ends at its first path`(message: String, shown: String) { #expect(withoutPaths(message) == shown) }
}
