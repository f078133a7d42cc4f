import ClusterState
import JobModel
import Testing

import struct Containers.ContainerAlarm

@testable import AgentTestSupport
@testable import Replication
@testable import Jobs

/// A job gets a checkpoint before the first signal of its time limit, and the limit holds whatever becomes of that.
@Suite(.timeLimit(.minutes(5)))
struct LimitCheckpointTests {
    /// A job that runs with a limit of 20 s, and the time at which it reaches that.
    private func running(
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) async throws -> (bench: Bench, id: JobID, end: Timestamp) {
        let bench = try await Bench.started()
        var job = Bench.specification()
        job.scheduling.timeLimit = .seconds(20)
        change(&job)
        let id = try await bench.running(job)
        await bench.quiet()
        return (bench, id, try #require(try await bench.job(id).latestEnd))
    }

    @Test func aJobWithoutAGracePeriodIsStoppedByItsCheckpoint() async throws {
        let (bench, id, _) = try await running { $0.checkpoint.recovery = .fail }
        await bench.advance(20)
        let record = try await bench.until(id, "it has ended") { $0.state.isFinal }
        #expect(record.message.contains("--from-checkpoint --time-limit 20s"))
        #expect(!bench.host.journal.contains("thaw \(bench.key(id))"))
        await bench.stop()
    }

    @Test func theStopSignalWaitsForTheCheckpoint() async throws {
        let (bench, id, end) = try await running { $0.container.stopsAtTimeLimit = true }
        let dump = bench.host.hold(.dump)
        await bench.advance(25)
        #expect(bench.host.container(bench.key(id))?.alarm?.end == bench.time.now + .seconds(30))
        dump.open()
        try await bench.until(id, "it has a checkpoint") { $0.checkpoints.newestGood != nil }
        await bench.quiet()
        await bench.advance(1)
        #expect(bench.host.container(bench.key(id))?.alarm?.end == end)
        await bench.stop()
    }

    @Test func theCheckpointPrecedesTheWarningSignalAndIsTheLast() async throws {
        let (bench, id, end) = try await running {
            $0.scheduling.warning = .init(signal: 10, grace: .seconds(10))
            $0.checkpoint.interval = .seconds(9)
        }
        for _ in 0..<19 {
            await bench.advance(1)
            await bench.quiet()
        }
        let taken = try #require(try await bench.job(id).checkpoints.newestGood?.taken)
        #expect(taken < end - Duration.seconds(10))
        await bench.stop()
    }

    @Test func aFailedCheckpointDoesNotPostponeTheLimit() async throws {
        let (bench, id, _) = try await running()
        bench.host.failAlways(.dump, "it has a socket")
        await bench.advance(20)
        await bench.quiet()
        await bench.advance(2)
        let record = try await bench.until(id, "it has ended") { $0.state.isFinal }
        #expect(record.message.contains("time limit"))
        #expect(!record.keepsCheckpoint)
        await bench.stop()
    }

    @Test func aCheckpointThatHangsIsGivenUp() async throws {
        let (bench, id, end) = try await running()
        let dump = bench.host.hold(.dump)
        await bench.advance(20)
        // In large steps, because the dump's own timeout runs in real time.
        for _ in 0..<20 {
            bench.time.advance(.seconds(19))
            await bench.advance(1)
        }
        #expect(bench.host.container(bench.key(id))?.alarm?.end == end)
        dump.open()
        await bench.stop()
    }

    @Test func theLimitOfAJobWithoutCheckpointsIsNotPostponed() async throws {
        let (bench, id, end) = try await running { $0.container.isAttended = true }
        await bench.advance(19)
        #expect(bench.host.container(bench.key(id))?.alarm?.end == end)
        await bench.stop()
    }
}
