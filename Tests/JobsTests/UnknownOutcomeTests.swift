import ClusterState
import JobModel
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Replication

/// A write that times out may still be applied, and its repetition is then refused.
@Suite(.timeLimit(.minutes(5)))
struct UnknownOutcomeTests {
    private struct StartHook: JobHook {
        let gate: Gate

        func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: RunContext) async {
            try? await gate.pass()
        }
    }

    private let bench = Bench()
    private let delay = VirtualTime()

    private func start(hooks: [any JobHook] = []) async throws {
        let began = delay.steady
        try await bench.start(hooks: hooks, replicaClock: { [delay] in .now + began.duration(to: delay.steady) })
    }

    /// Lets the report that `cause` leads to time out on a slow disk, and then reach the log.
    private func timeOutReport(_ cause: () async -> Void) async throws {
        await bench.controller.writer.drain()
        let disk = bench.disk.hold()
        await cause()
        try await Bench.wait { await bench.replica.hasOpenProposals }
        delay.advance(.seconds(20))
        try await Bench.wait { bench.log.text.contains("state.write.failed") }
        disk.open()
        await bench.quiet()
    }

    @Test func aCheckpointWhoseBeginningTimedOutIsTaken() async throws {
        try await start()
        let id = try await bench.running()
        await bench.quiet()
        let record = try await bench.job(id)
        try await timeOutReport { await bench.controller.runner(for: id).checkpoint(record, bench.key(id)) }
        let after = try await bench.job(id)
        #expect(after.state == .running && after.checkpoints.good.map(\.generation.rawValue) == [1])
        await bench.stop()
    }

    @Test func aContainerWhoseStartTimedOutKeepsRunning() async throws {
        let hook = StartHook(gate: Gate())
        try await start(hooks: [hook])
        let id = try await bench.submit()
        await hook.gate.reached()
        try await timeOutReport { hook.gate.open() }
        let after = try await bench.job(id)
        #expect(after.state == .running && after.incarnation.rawValue == 1)
        #expect(!bench.log.text.contains("job.start.stale"))
        await bench.stop()
    }

    @Test func aCheckpointThatBeganUnnoticedIsClosedAndItsRequestServed() async throws {
        try await start()
        let id = try await bench.running()
        await bench.quiet()
        try await bench.replica.propose([
            .checkpoint(.requestCheckpoint(job: id, stops: true, by: Bench.user, time: bench.time.now)),
            .checkpoint(.beginCheckpoint(job: id, incarnation: bench.key(id).incarnation, time: bench.time.now)),
        ])
        try await bench.until(id, "it is stopped with a checkpoint") { $0.state == .suspended }
        await bench.stop()
    }
}

extension Replica {
    fileprivate var hasOpenProposals: Bool { !proposals.isEmpty }
}
