import JobModel
import ClusterState
import Replication
import Testing

@testable import AgentTestSupport
@testable import Jobs

/// Allocations take effect at once, and reach the log later and in order.
@Suite(.timeLimit(.minutes(5)))
struct StateWriterTests {
    private static func change(_ job: JobID, _ bench: Bench, _ text: String?) -> AllocationChange {
        let decision = text.map { Decision(time: bench.time.now, job: job, kind: .warned, sentence: $0) }
        return AllocationChange(job: job, allocation: 1, decision: decision)
    }

    @Test func `Containers are resized while the log commits nothing, and an exit follows its readings`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.deadline("urgent", cpuTime: 20, within: 100))
        let other = try await bench.running(Bench.deadline("other", cpuTime: 100, within: 100))
        await bench.quiet()
        let gate = bench.disk.hold()
        func tick(_ seconds: Int) async {
            for _ in 0..<seconds {
                bench.time.advance(.seconds(1))
                await bench.controller.tick()
            }
        }
        await tick(5)
        await gate.reached()
        bench.host.forgetJournal()
        await tick(25)
        #expect(bench.host.journal.contains { $0.hasPrefix("setAllocation") })
        #expect(try await bench.job(other).progress.ledger.total == .zero)

        bench.host.end(bench.key(id), .exited(code: 0))
        try await Bench.wait { await bench.controller.runners[id]?.isRunning == false }
        gate.open()
        try await bench.until(id, "it completed") { $0.state == .completed }
        await bench.quiet()
        // Only the reading of the twentieth second knows that moment; the exit came ten seconds later.
        #expect(try await bench.sentences(id, .deadlineMet).first?.contains(Duration.seconds(80).text) == true)
        #expect(try await bench.job(other).progress.ledger.total == .seconds(30))
        await bench.stop()
    }

    @Test func `A write that failed is repeated before newer entries and before the job's end`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        let writer = await bench.controller.writer
        try await bench.store.failNextWrite(of: bench.replica)
        await writer.add([Self.change(id, bench, "first")], at: bench.time.now)
        await writer.flushAndWait()
        #expect(await writer.hasBacklog)
        await writer.add([Self.change(id, bench, "second")], at: bench.time.now)
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(try await bench.sentences(id, .warned) == ["first", "second"])
        await bench.stop()
    }

    @Test func `A full backlog drops bare numbers first, then the oldest decisions`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        let writer = StateWriter(
            replica: bench.replica,
            retry: bench.settings.writeRetry,
            backlogLimit: 2,
            logger: bench.logger
        )
        await writer.add(["a", "b", nil, "c", nil].map { Self.change(id, bench, $0) }, at: bench.time.now)
        await writer.flushAndWait()
        #expect(try await bench.sentences(id, .warned) == ["b", "c"])
        await bench.stop()
    }
}
