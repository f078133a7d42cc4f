import ClusterState
import JobModel
import Testing

@testable import AgentTestSupport
@testable import Jobs

/// A file server can block a thread, which then ignores its cancellation.
@Suite(.timeLimit(.minutes(5)))
struct BlockedWorkTests {
    private static let specification = Bench.specification { $0.image = .rootFolder(path: "/") }

    @Test func `A blocked start is cancelled, and leaves no container when it returns`() async throws {
        let bench = try await Bench.started()
        let gate = bench.host.hold(.start, ignoringCancellation: true)
        try await cancel(try await bench.submit(Self.specification), at: gate, on: bench)
    }

    @Test func `A blocked restore is cancelled, and leaves no container when it returns`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.specification)
        try await bench.checkpoint(id, stops: true)
        await bench.gone(id)
        let gate = bench.host.hold(.restore, ignoringCancellation: true)
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        try await cancel(id, at: gate, on: bench)
    }

    @Test func `Cancelled work that returns in time keeps its result`() async throws {
        let work = Task<Int, any Error> {
            try? await Gate().pass()
            return 7
        }
        let waiting = Task { try await work.valueUnlessAbandoned(after: .seconds(120)) }
        waiting.cancel()
        #expect(try await waiting.value == 7)
    }

    private func cancel(_ id: JobID, at gate: Gate, on bench: Bench) async throws {
        await gate.reached()
        try await bench.propose(.job(.requestCancel(job: id, grace: nil, by: Bench.user, time: bench.time.now)))
        try await bench.until(id, "it is cancelled") { $0.state == .cancelled }
        try await Bench.wait { await bench.controller.runners[id]?.operation == nil }
        bench.host.forgetJournal()
        gate.open()
        try await Bench.wait { bench.host.journal.contains { $0.hasPrefix("remove") } && bench.host.running.isEmpty }
        await bench.stop()
    }
}
