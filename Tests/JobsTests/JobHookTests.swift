import JobModel
import ClusterState
import ResourceSamples
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Waiting

/// Hooks are called in order, at each stage of a container's life.
@Suite(.timeLimit(.minutes(5)))
struct JobHookTests {
    @NodeActor private final class Journal {
        var lines: [String] = []
    }

    private struct Hook: JobHook {
        let name: String
        let journal: Journal
        var fails = false
        var gate: Gate?
        var onlyJob: String?

        func applies(to record: JobRecord) -> Bool { onlyJob == nil || onlyJob == record.specification.name }

        func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
            journal.lines.append("prestart \(name)")
            if fails { throw SimulatedContainerHost.PlantedFailure(description: "no port is free") }
            plan.specification.arguments.append(name)
        }

        func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: RunContext) async {
            journal.lines.append("running \(name)")
            try? await gate?.pass()
        }

        func exited(
            _ key: ContainerKey,
            with exit: ContainerExit,
            lastSample: CgroupSample?,
            in context: RunContext
        ) async -> [Command] {
            journal.lines.append("exited \(name)")
            return [.job(.note([Decision(time: context.now(), job: key.job, kind: .transferred, sentence: name)]))]
        }

        func cleanup(_ key: ContainerKey, in context: RunContext) async { journal.lines.append("cleanup \(name)") }
    }

    @Test func `Hooks complete the plan, report before the exit, and clean up in reverse`() async throws {
        let bench = Bench()
        let journal = Journal()
        try await bench.start(hooks: [Hook(name: "a", journal: journal), Hook(name: "b", journal: journal)])
        let id = try await bench.running()
        #expect(bench.host.container(bench.key(id))?.plan.specification.arguments == ["a", "b"])
        bench.host.end(bench.key(id), .exited(code: 0))
        try await Bench.wait { await bench.controller.runners[id] == nil }
        #expect(
            await journal.lines == [
                "prestart a", "prestart b", "running a", "running b", "exited a", "exited b", "cleanup b", "cleanup a",
            ]
        )
        #expect(try await bench.sentences(id, .transferred) == ["a", "b"])
        await bench.stop()
    }

    @Test func `A job runs only the hooks that apply to it`() async throws {
        let bench = Bench()
        let journal = Journal()
        try await bench.start(hooks: [
            Hook(name: "a", journal: journal, onlyJob: "other"), Hook(name: "b", journal: journal, onlyJob: "job"),
        ])
        let id = try await bench.running(Bench.specification { $0.name = "job" })
        bench.host.end(bench.key(id), .exited(code: 0))
        try await Bench.wait { await bench.controller.runners[id] == nil }
        #expect(await journal.lines == ["prestart b", "running b", "exited b", "cleanup b", "cleanup a"])
        await bench.stop()
    }

    @Test func `A program that ends before its start is reported has a start time`() async throws {
        let bench = Bench()
        let journal = Journal()
        let gate = Gate()
        try await bench.start(hooks: [Hook(name: "a", journal: journal, gate: gate)])
        let id = try await bench.submit()
        try await Bench.wait { await journal.lines.contains("running a") }
        bench.host.end(bench.key(id), .exited(code: 0))
        try await Bench.wait { await bench.controller.runners[id]?.startReport.waitingCount == 1 }
        gate.open()
        let record = try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(record.firstStarted != nil)
        await bench.stop()
    }

    @Test func `A prestart hook that fails ends the start, and every hook cleans up`() async throws {
        let bench = Bench()
        let journal = Journal()
        try await bench.start(hooks: [
            Hook(name: "a", journal: journal, fails: true), Hook(name: "b", journal: journal),
        ])
        let id = try await bench.submit()
        let record = try await bench.until(id, "it failed") { $0.state == .failed }
        await bench.gone(id)
        #expect(record.message.contains("no port is free"))
        #expect(await journal.lines == ["prestart a", "cleanup b", "cleanup a"])
        #expect(bench.host.running.isEmpty)
        await bench.stop()
    }
}
