import ControlMessages
import SwiftProtobuf
import Testing

@testable import godwit

/// A headline never contradicts the details beside it.
struct ExplanationTests {
    private func list(_ change: (inout WireJobSummary) -> Void) async -> String {
        var job = WireJobSummary.with { ($0.id, $0.name, $0.state, $0.node) = ("j", "solver", "running", "n2") }
        change(&job)
        return await execute("job", "list", agent: ScriptedAgent().answer(WireJobListReply.with { $0.jobs = [job] }))
            .output
    }

    @Test(arguments: [
        ([true, true], "but its 2 jobs cannot leave it now;"),
        ([true, false], "and 1 job will leave it, but 1 cannot;"),
    ])
    func `A drain counts the jobs that cannot leave`(blocked: [Bool], words: String) async {
        let reply = WireNodeDrainReply.with { reply in
            reply.jobsLeaving = 2
            reply.departures = blocked.map { isBlocked in .with { ($0.name, $0.isBlocked) = ("job", isBlocked) } }
        }
        let run = await execute("node", "drain", "n1", agent: ScriptedAgent().answer(reply))
        #expect(run.output.hasPrefix("n1 takes no new jobs, \(words)"))
    }

    @Test func `A list shows that a node is suspect`() async {
        #expect(await list { $0.nodeSuspect = true }.contains("running (node suspect)"))
    }

    @Test(arguments: ["running", "completed"])
    func `A list shows the latest warning`(state: String) async {
        let output = await list {
            $0.state = state
            $0.warnings = ["Old.", "New."]
        }
        #expect(output.contains("Warning: New."))
    }

    @Test func `A list shows what an array waits for`() async {
        let output = await list {
            ($0.state, $0.message, $0.waitsFor) = ("queued", "2 tasks.", "Waits for GPUs.")
            ($0.counts, $0.waitReason.code) = (WireJobCounts(), "insufficientGPUs")
        }
        #expect(output.contains("Waits for GPUs."))
    }

    @Test func `A job that failed before its deadline has no slack`() async {
        let output = await list {
            ($0.state, $0.condition) = ("failed", "missed")
            ($0.deadlineUnixSeconds, $0.predictedEndUnixSeconds, $0.slackSeconds) = (100, 60, 40)
        }
        #expect(output.contains("missed") && !output.contains("SLACK"))
    }
}
