import ControlMessages
import SwiftProtobuf
import Synchronization
import Testing

@testable import godwit

/// What `godwit run` and `srun` say before their job starts.
struct ForegroundJobTests {
    /// The diagnostics of a job that is queued for some seconds, with the reason that its submission gives.
    private func diagnostics(reason: String, seconds: Double) async -> String {
        func job(_ state: String) -> WireJobSummary {
            .with { ($0.id, $0.name, $0.state, $0.message) = ("j", "solver", state, "Waits for memory.") }
        }
        func update(_ state: String) -> WireJobWatchReply { .with { $0.jobs = [job(state)] } }
        let agent = ScriptedAgent()
            .answer(WireJobSubmitReply.with { ($0.id, $0.name, $0.waitsFor) = ("j", "solver", reason) })
            .answer(WireJobShowReply.with { $0.job = job("completed") })
        let updates = [[update("queued"), update("queued"), update("running")], [update("completed")]]
        agent.state.withLock { $0.watch = updates }
        let now: @Sendable () -> Double = { noon + seconds * Double(agent.requests(WireJobWatchRequest.self).count) }
        let run = await execute(["run", "docker://solver:1"], agent: agent, now: now)
        #expect(run.status == .success)
        return run.diagnostics
    }

    @Test func `The moment before placement is not reported`() async {
        let said = await diagnostics(reason: "", seconds: 0.2)
        #expect(said.isEmpty)
    }

    @Test func `A known reason is printed at once`() async {
        let said = await diagnostics(reason: "Waits for GPUs.", seconds: 0)
        #expect(said == "godwit: solver waits: Waits for GPUs.\n")
    }

    @Test func `A wait that lasts is explained once`() async {
        let said = await diagnostics(reason: "", seconds: 5)
        #expect(said == "godwit: solver waits: Waits for memory.\n")
    }
}
