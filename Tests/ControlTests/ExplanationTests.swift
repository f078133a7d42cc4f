import ClusterState
import ControlAPI
import ControlMessages
import JobModel
import Methods
import SwiftProtobuf
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control
@testable import Jobs
@testable import Replication

/// What users are told when a job cannot start or its node is in trouble.
@Suite(.timeLimit(.minutes(5)))
struct ExplanationTests {
    private static func job(_ name: String, _ rest: String = "") -> String {
        "name: \(name)\nimage: {rootfs: /srv/image}\ncommand: [work]\n\(rest)\n"
    }

    private static func plan(_ text: String, on agent: ClusterAgent) async throws -> WireAdmission {
        try await ClusterBench.oncePossible {
            try await agent.ask(.jobPlan, .with { $0.document = .text(text) }).admission
        }
    }

    private static func row(of job: JobID, on agent: ClusterAgent) async throws -> WireJobSummary? {
        try await ClusterBench.oncePossible {
            try await agent.ask(.jobList, WireJobListRequest()).jobs.first { $0.id == job.rawValue }
        }
    }

    @Test func `A single agent with a full disk says beforehand that a job will wait`() async throws {
        let disk = DiskTrouble()
        try await ControlBench.with(capabilities: [], { $0.diskProblem = { disk.problem } }) { control in
            disk.begin("The disk is full.")
            let (wait, text) = ("Waits for disk space. The disk is full.", Self.job("one"))
            let plan = try await control.ask { try await $0.call(.jobPlan, .with { $0.document = .text(text) }) }
            #expect(plan.admission.reason == wait && plan.admission.verdict == .bestEffort)
            let reply = try await control.ask { try await $0.call(.jobSubmit, .document(text)) }
            #expect(reply.node.isEmpty && reply.waitsFor == wait && reply.waitReason.code == "diskFull")
            let array = Self.job("many", "array: 2")
            #expect(try await control.ask { try await $0.call(.jobSubmit, .document(array)) }.waitsFor.hasSuffix(wait))
        }
    }

    @Test func `The waiting tasks of a running array show what they lack`() async throws {
        try await ControlBench.with { control in
            let bench = control.bench
            let user = UserID(rawValue: "ada")
            _ = try await bench.replica.propose(
                .share(.setLicence(name: "solver", total: 1, by: user, time: bench.time.now))
            )
            let array = Self.job("many", "array: 3\nresources: {licences: {solver: 1}}")
            _ = try await control.ask { try await $0.call(.jobSubmit, .document(array)) }
            try await ClusterBench.until { await bench.replica.state.jobCount(in: .running) == 1 }
            try await control.ask { client in
                var rows: [WireJobRow] = []
                for try await reply in client.stream(.jobRows, WireJobRowsRequest()) { rows += reply.rows }
                let reasons = rows.filter(\.isGroup).map(\.job.waitReason.code)
                #expect(reasons == ["insufficientLicences"])
            }
            let queue = try await control.ask { try await $0.call(.jobSearch, .with { $0.sort = "position" }) }
            let listed: WireJobSummary? = queue.jobs.first { $0.name == "many" }
            #expect(listed?.waitReason.code == "insufficientLicences")
        }
    }

    @Test func `An array whose only task waits for its retry says so`() async throws {
        try await ControlBench.with { control in
            let bench = control.bench
            let array = Self.job("many", "array: 1\nretries: {limit: 1, backoff: 1m}")
            _ = try await control.ask { try await $0.call(.jobSubmit, .document(array)) }
            try await ClusterBench.until { await bench.replica.state.jobCount(in: .running) == 1 }
            let running: [JobRecord] = await bench.replica.state.liveJobs.filter { $0.state == .running }
            let task = try #require(running.first)
            let exit = ContainerExit.exited(code: 1)
            _ = try await bench.replica.propose(
                .job(
                    .exited(
                        job: task.id,
                        incarnation: task.incarnation,
                        exit: exit,
                        consumed: nil,
                        time: bench.time.now
                    )
                )
            )
            let shown = try await control.ask { try await $0.call(.jobShow, .with { $0.job.nameOrID = "many" }) }
            #expect(shown.job.waitReason.code == "backoff")
            #expect(shown.job.waitsFor.hasPrefix("many["))
        }
    }

    @Test func `A voter with a full disk is not reported as one that does not answer`() {
        var reply = WireStatusReply.with { $0.leader = "a" }
        (reply.health.voterCount, reply.health.votersAnswering) = (5, 3)
        (reply.health.silentVoters, reply.health.suspectNodes) = (["b", "c"], ["b", "c"])
        let disk = Problem(Reason(.storageFailed, node: NodeID(rawValue: "b")), message: "The disk is full.")
        reply.report([disk], now: .epoch)
        let problems = reply.allProblems(now: 0) { _ in "" }
        #expect(problems.map(\.reason.code) == [.votersUnreachable, .nodesSuspect, .storageFailed])
        #expect(problems.map { $0.nodes.map(\.rawValue) } == [["c"], ["c"], ["b"]])
    }

    @Test func `An image is missing only when no node has it`() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let text = Self.job("one", "constraints: {node: b}")
            for agent in agents.prefix(2) { agent.host.take("/srv/image") }
            #expect(try await Self.plan(text, on: agents[0]).verdict == .bestEffort, "b gets it from c")
            agents[2].host.take("/srv/image")
            let message = "There is no /srv/image on any node, and the job cannot start without it."
            // A node that is slow to answer counts as having it.
            try await ClusterBench.until { try await Self.plan(text, on: agents[0]).reason == message }
            for text in [text, Self.job("many", "array: 2")] {
                var request = WireJobSubmitRequest.document(text)
                request.refuseMissing = true
                let failure = await #expect(throws: RPCFailure.self) { try await agents[0].ask(.jobSubmit, request) }
                #expect(failure?.reason.names["cause"] == "missingPath")
            }
            await agents[2].kill()
            #expect(try await Self.plan(text, on: agents[0]).reason != message, "c cannot be asked")
        }
    }

    @Test func `A mount source must be on the node of the job`() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            agents[1].host.take("/data")
            let mount = "mounts: [{source: /data, target: /in}]\n"
            try await ClusterBench.until {
                try await Self.plan(Self.job("one", mount + "constraints: {node: b}"), on: agents[0]).reason
                    == "There is no /data on node b, and the job cannot start without it."
            }
            let other = try await Self.plan(Self.job("one", mount + "constraints: {node: a}"), on: agents[0])
            #expect(other.verdict == .bestEffort)
        }
    }

    @Test func `A list says that the node of a job is suspect`() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let job = try await agents[0].submit("bound", on: agents[2].node)
            try await ClusterBench.until {
                try await Self.row(of: job, on: agents[0]).map { $0.state == "running" && !$0.nodeSuspect } == true
            }
            await agents[2].kill()
            try await ClusterBench.until { try await Self.row(of: job, on: agents[0])?.nodeSuspect == true }
        }
    }

    @Test func `Without a quorum a queued job waits for a leader`() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let job = try await agents[0].submit("later", on: NodeID(rawValue: "d"))
            try await ClusterBench.until { await agents[0].replica.state.job(job) != nil }
            for agent in agents.dropFirst() { await agent.kill() }
            try await ClusterBench.until { await agents[0].replica.status.leader == nil }
            try await ClusterBench.until {
                try await Self.row(of: job, on: agents[0])?.waitReason.code == "awaitingLeader"
            }
            let request = WireJobExplainRequest.with { $0.job.nameOrID = job.rawValue }
            let explained = try await agents[0].ask(.jobExplain, request).job
            #expect(explained.message.hasPrefix("Waits for a leader. The cluster has lost its quorum"))
            #expect(!explained.hasEstimate)
        }
    }
}
