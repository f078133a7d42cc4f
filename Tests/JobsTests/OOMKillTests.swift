import ClusterState
import JobModel
import Testing

@testable import AgentTestSupport
@testable import Jobs

/// What follows when the kernel kills a process other than a job's main program.
@Suite(.timeLimit(.minutes(5)))
struct OOMKillTests {
    private static let small = Bench.specification { $0.resources.memory = .mebibytes(32) }
    private static let outOfMemory = ContainerExit.signalled(number: 9, isOutOfMemory: true)

    @Test func aJobFailsAlthoughItsProgramSucceeds() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.small)
        bench.host.change(bench.key(id)) { $0.memoryKills = 1 }
        bench.host.end(bench.key(id), .exited(code: 0))
        let record = try await bench.until(id, "it ended") { $0.state.isFinal }
        #expect(record.lastExit == Self.outOfMemory)
        #expect(record.message.hasPrefix("The kernel killed a process of the job"))
        await bench.stop()
    }

    @Test func aJobIsStoppedOnceTheKillIsKnown() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.small)
        await bench.quiet()
        bench.host.change(bench.key(id)) { $0.memoryKills = 1 }
        await bench.advance(3)
        let record = try await bench.until(id, "it ended") { $0.state.isFinal }
        #expect(record.lastExit == Self.outOfMemory)
        await bench.stop()
    }

    @Test func aJobRecoversFromAKillThatItsNodeCaused() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.small)
        await bench.quiet()
        bench.host.change(bench.key(id)) {
            $0.memoryKills = 1
            $0.isMachineOutOfMemory = true
        }
        await bench.advance(3)
        try await bench.until(id, "it runs again") { $0.incarnation.rawValue == 2 && $0.state == .running }
        bench.host.end(bench.key(id, 2), .exited(code: 0))
        let record = try await bench.until(id, "it ended") { $0.state.isFinal }
        #expect(record.state == .completed)
        await bench.stop()
    }

    @Test func noCheckpointContainsAKill() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.small)
        await bench.quiet()
        bench.host.change(bench.key(id)) { $0.memoryKills = 1 }
        try await bench.propose(
            .checkpoint(.requestCheckpoint(job: id, stops: false, by: Bench.user, time: bench.time.now))
        )
        let record = try await bench.until(id, "the checkpoint is over") { $0.checkpoints.lastAttempt != nil }
        #expect(record.checkpoints.catalog.isEmpty)
        await bench.stop()
    }
}
