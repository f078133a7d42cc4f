import ClusterModel
import ControlMessages
import Methods
import Reports
import SwiftProtobuf
import Testing

@testable import godwit

/// The verdict of `godwit status`, and `--check`.
struct StatusCheckTests {
    private func check(_ reply: WireStatusReply, _ more: String...) async -> (status: Int32, lines: [Substring]) {
        let run = await execute(["status", "--check"] + more, agent: ScriptedAgent().answer(reply))
        return (run.status.rawValue, run.output.split(separator: "\n"))
    }

    private func reporting(_ code: Reason.Code, _ message: String, job: JobID? = nil) -> WireStatusReply {
        Scene.status { $0.report([Problem(Reason(code, job: job), message: message)], now: Timestamp(seconds: noon)) }
    }

    @Test(arguments: ["serviceNotReady", "stackUpdatePaused", "ingressProblem"])
    func problemOfOneUsersWorkIsListedButKeepsHealth(code: String) async {
        let job = JobID(rawValue: "k3vq7m2xw5ab")
        let result = await check(reporting(.init(rawValue: code), "It is down.", job: job))
        #expect(result.status == 0)
        #expect(result.lines.last == "It is down.")
    }

    @Test(arguments: ["deadlineAtRisk", "restoreStuck", "outputKept"])
    func problemThatFailedTheCheckOfEarlierReleasesStillDoes(code: String) async {
        let job: JobID? = code == "outputKept" ? nil : JobID(rawValue: "k3vq7m2xw5ab")
        let result = await check(reporting(.init(rawValue: code), "It is late.", job: job))
        #expect(result.status == 1)
    }

    @Test func anyProblemOfTheClusterEndsHealth() {
        let replies = [
            Scene.status { $0.health.futureVoters = ["n4", "n5"] }, reporting(.siteProblem, "A link is down."),
            reporting(.drainBlocked, "It cannot leave.", job: JobID(rawValue: "k3vq7m2xw5ab")),
        ]
        for reply in replies { #expect(HealthSummary(reply, .reader()).summary == "degraded") }
        #expect(HealthSummary(reporting(.storageFailed, "The disk is full."), .reader()).summary == "critical")
    }

    @Test func problemsOfTheHealthFiguresAreListedOnce() {
        var reply = Scene.withoutQuorum
        reply.report([Problem(Reason(.outputKept), message: "Output is kept.")], now: Timestamp(seconds: noon))
        #expect(reply.problems == ["Output is kept."] && reply.verdict == "critical")
        #expect(reply.problemDetails.map(\.reason.code) == ["noQuorum", "outputKept"])
        #expect(HealthSummary(reply, .reader()).problems.map(\.reason.code) == [.noQuorum, .outputKept])
    }

    @Test func aCutOffWorkerGivesNoFiguresOfTheCluster() async {
        var reply = WireStatusReply.with { $0.jobsRunning = 1 }
        reply.report([Problem(Reason(.leaderUnreachable), message: "It is cut off.")], now: Timestamp(seconds: noon))
        let result = await check(reply)
        #expect(result.status == 2)
        #expect(result.lines.first?.contains(": cut off (leaderUnreachable) | problems=1 nodes=U ") == true)
        let text = await execute(["status"], agent: ScriptedAgent().answer(reply)).output
        #expect(text.contains("leader    unknown"))
        #expect(text.contains("nodes     unknown"))
        #expect(text.contains("jobs      1 running on this node"))
    }

    @Test func theExitStatusIsThatOfAPlugIn() async {
        let healthy = await check(Scene.status { _ in })
        #expect(healthy.status == 0 && healthy.lines.count == 1)
        #expect(healthy.lines.first?.hasPrefix("GODWIT OK - cluster lab: healthy | problems=0 nodes=5 ") == true)
        let degraded = await check(reporting(.siteProblem, "a|b\nc"))
        #expect(degraded.status == 1 && degraded.lines.count == 2 && degraded.lines.last?.contains("|") == false)
        #expect(degraded.lines.first?.hasPrefix("GODWIT WARNING - cluster lab: degraded (siteProblem) | ") == true)
        #expect(await check(Scene.withoutQuorum).status == 2)
        let json = await check(Scene.withoutQuorum, "-o", "json")
        #expect(json.status == 2 && json.lines.first?.hasPrefix("{") == true)
    }

    @Test func anAgentThatDoesNotAnswerIsCriticalAndARefusalUnknown() async {
        let silent = await execute("status", "--check", unreachable: CommandFailure(.unreachable, "no agent answers"))
        #expect(silent.status.rawValue == 2 && silent.output == "GODWIT CRITICAL - no agent answers\n")
        let refused = await execute("status", "--check", unreachable: CommandFailure(.forbidden, "it was revoked"))
        #expect(refused.status.rawValue == 3 && refused.output == "GODWIT UNKNOWN - it was revoked\n")
    }
}
