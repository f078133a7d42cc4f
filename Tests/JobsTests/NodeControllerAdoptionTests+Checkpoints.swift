import Checkpointing
import JobModel
import ClusterState
import Containers
import ImageStore
import QoS
import Replication
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Telemetry

/// Checkpoints and CPU time that the previous agent left behind.
extension NodeControllerAdoptionTests {
    // MARK: Checkpoints and restores that were interrupted

    func recordCheckpoint(
        _ bench: Bench,
        _ id: JobID,
        generation: UInt32,
        consumed: Duration
    ) async throws {
        try await bench.write([
            .checkpoint(.beginCheckpoint(job: id, incarnation: bench.key(id).incarnation, time: bench.time.now))
        ])
        let stored = Self.stored(bench, id, generation, consumed)
        bench.images.put(stored)
        let entry = CatalogEntry(
            generation: stored.generation,
            taken: stored.taken,
            node: Bench.node,
            incarnation: stored.incarnation,
            frozen: stored.frozen,
            total: stored.total,
            raw: stored.rawBytes,
            stored: stored.storedBytes,
            consumed: consumed,
            completedIterations: 0
        )
        try await bench.write([.checkpoint(.checkpointRecorded(job: id, entry: entry, time: bench.time.now))])
    }

    private static func stored(
        _ bench: Bench,
        _ id: JobID,
        _ generation: UInt32,
        _ consumed: Duration
    ) -> CheckpointRecord {
        CheckpointRecord(
            job: id,
            incarnation: bench.key(id).incarnation,
            generation: .init(rawValue: generation),
            taken: bench.time.now,
            frozen: .milliseconds(20),
            total: .milliseconds(90),
            rawBytes: .mebibytes(64),
            storedBytes: .mebibytes(20),
            ledger: consumed
        )
    }

    /// A job in the middle of the checkpoint that a user asked for.
    private func interrupted(stops: Bool) async throws -> (Bench, JobID) {
        let (bench, id) = try await left()
        try await bench.write([
            .checkpoint(.requestCheckpoint(job: id, stops: stops, by: Bench.user, time: bench.time.now)),
            .checkpoint(.beginCheckpoint(job: id, incarnation: bench.key(id).incarnation, time: bench.time.now)),
        ])
        return (bench, id)
    }

    @Test func anInterruptedCheckpointIsTakenAgain() async throws {
        let (bench, id) = try await interrupted(stops: false)
        bench.host.plant(Self.plan(bench.key(id)), isFrozen: true)
        try await bench.start()
        let record = try await bench.until(id, "it is there") {
            $0.checkpoints.newestGood != nil && $0.state == .running
        }
        #expect(record.checkpoints.newestGood?.generation.rawValue == 2, "a generation is never used twice")
        #expect(record.request == nil)
        #expect(
            try await bench.sentences(id, .warned) == [
                "Checkpoint 1 failed: the agent ended while it was being taken"
            ]
        )
        await bench.quiet()
        #expect(bench.host.container(bench.key(id))?.isFrozen == false)
        await bench.stop()
    }

    @Test func `A completed but unreported checkpoint is recorded`() async throws {
        let (bench, id) = try await interrupted(stops: false)
        bench.images.put(Self.stored(bench, id, 1, .seconds(12)))
        bench.host.plant(Self.plan(bench.key(id)), isFrozen: true)
        try await bench.start()
        let record = try await bench.job(id)
        #expect(record.checkpoints.newestGood?.consumed == .seconds(12))
        #expect(record.request == nil)
        #expect(record.state == .running)
        #expect(bench.host.container(bench.key(id))?.isFrozen == false)
        await bench.stop()
    }

    @Test func `A container does not resume after a completed stopping checkpoint`() async throws {
        let (bench, id) = try await interrupted(stops: true)
        bench.images.put(Self.stored(bench, id, 1, .seconds(12)))
        bench.host.plant(Self.plan(bench.key(id)), consumed: .seconds(12), isFrozen: true)
        try await bench.start()
        await bench.gone(id)
        let record = try await bench.job(id)
        #expect(record.state == .suspended)
        #expect(record.progress.ledger.total == .seconds(12))
        #expect(bench.host.running.isEmpty)
        #expect(!bench.host.journal.contains { $0.hasPrefix("thaw") })
        await bench.stop()
    }

    @Test func `A completed stopping checkpoint suspends the job even without its container`() async throws {
        let (bench, id) = try await interrupted(stops: true)
        bench.images.put(Self.stored(bench, id, 1, .seconds(12)))
        try await bench.start()
        await bench.quiet()
        #expect(try await bench.job(id).state == .suspended)
        #expect(bench.host.running.isEmpty)
        await bench.stop()
    }

    @Test func `An incomplete stopping checkpoint without its container counts as a loss`() async throws {
        let (bench, id) = try await interrupted(stops: true)
        try await bench.start()
        let record = try await bench.until(id, "it runs anew") {
            $0.state == .running && $0.incarnation.rawValue == 2
        }
        #expect(record.lastExit == .lost)
        await bench.stop()
    }

    @Test func aJobThatEndedWhileItWasToBeStoppedHasEnded() async throws {
        let (bench, id) = try await interrupted(stops: true)
        bench.host.plant(Self.plan(bench.key(id)), consumed: .seconds(9), exit: .exited(code: 0))
        try await bench.start()
        let record = try await bench.until(id, "it has ended") { $0.state.isFinal }
        #expect(record.state == .completed)
        #expect(record.lastExit == .exited(code: 0))
        await bench.stop()
    }

    @Test func `A deadline is judged by the exit time and not by the adoption time`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification { $0.objective = .cpuTime(amount: .seconds(1), frame: .seconds(30)) }
        )
        await bench.stop()
        bench.time.advance(.seconds(5))
        let end = bench.time.now
        bench.host.end(bench.key(id), .exited(code: 0))
        bench.time.advance(.seconds(600))
        try await bench.start()
        let record = try await bench.until(id, "it has ended") { $0.state.isFinal }
        #expect(record.ended == end && record.finalDeadlineOutcome == true)
        await bench.stop()
    }

    @Test func anInterruptedRestoreIsDoneAgain() async throws {
        let (bench, id) = try await left()
        try await recordCheckpoint(bench, id, generation: 1, consumed: .seconds(20))
        try await bench.write([
            .job(
                .exited(
                    job: id,
                    incarnation: bench.key(id).incarnation,
                    exit: .lost,
                    consumed: nil,
                    time: bench.time.now
                )
            ), .job(.begin(job: id, node: Bench.node, time: bench.time.now)),
        ])
        try await bench.start()
        let record = try await bench.until(id, "it runs on") { $0.state == .running }
        #expect(record.incarnation.rawValue == 2)
        #expect(record.progress.ledger.total == .seconds(20))
        #expect(bench.host.container(bench.key(id, 2))?.images != nil)
        await bench.stop()
    }

    // MARK: Catalog and store

    @Test func `Unknown checkpoints are kept, and entries without files are marked as damaged`() async throws {
        let (bench, id) = try await left()
        try await recordCheckpoint(bench, id, generation: 1, consumed: .seconds(5))
        try await recordCheckpoint(bench, id, generation: 2, consumed: .seconds(9))
        try await bench.images.remove(job: id, generation: .init(rawValue: 1))
        var damaged = Self.stored(bench, id, 2, .seconds(9))
        damaged.damage = "region 3 has a wrong checksum"
        bench.images.put(damaged)
        let stranger = JobID(rawValue: "strangeraaaa")
        bench.images.put(Self.stored(bench, stranger, 4, .zero))
        bench.host.plant(Self.plan(bench.key(id)))
        try await bench.start()
        let record = try await bench.job(id)
        #expect(record.checkpoints.catalog.map(\.state) == [.damaged, .damaged])
        #expect(
            record.checkpoints.catalog.map(\.damage) == [
                "its files are gone from the store.", "region 3 has a wrong checksum",
            ]
        )
        #expect(bench.images.generations(of: stranger) == [4])
        await bench.stop()
    }

    @Test func checkpointsWhoseDiskIsAbsentAreNotCalledDamaged() async throws {
        let (bench, id) = try await left()
        try await recordCheckpoint(bench, id, generation: 1, consumed: .seconds(20))
        bench.images.beAbsent("/checkpoints is empty: mount its disk.")
        try await bench.start()
        let waiting = try await bench.until(id, "its restore waits") { $0.checkpoints.restoreRetry != nil }
        #expect(waiting.message.contains("/checkpoints is empty: mount its disk."))
        #expect(waiting.checkpoints.catalog.map(\.state) == [.complete])
        #expect(await bench.controller.storageProblem == "/checkpoints is empty: mount its disk.")
        bench.images.beAbsent(nil)
        await bench.advance(60)
        let record = try await bench.until(id, "it runs on") { $0.state == .running }
        #expect(record.progress.ledger.total >= .seconds(20))
        #expect(try await !bench.sentences(id, .restored).isEmpty)
        #expect(await bench.controller.storageProblem == nil)
        await bench.stop()
    }

    // MARK: The ledger

    @Test func theLedgerAddsUpOverRestartsOfTheAgent() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        await bench.advance(10)
        for _ in 1...3 {
            await bench.stop()
            bench.time.advance(.seconds(5))
            try await bench.start()
            await bench.advance(5)
        }
        bench.host.end(bench.key(id), .exited(code: 0))
        let record = try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(record.progress.ledger.total == .seconds(40))
        #expect(record.incarnation.rawValue == 1)
        await bench.stop()
    }

    @Test func theLedgerAddsUpOverLossesRestoresAndRestarts() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        var used = Duration.zero
        for incarnation in 1...3 as ClosedRange<UInt32> {
            await bench.advance(60)
            try await bench.checkpoint(id)
            await bench.advance(4)
            used += .seconds(64)
            await bench.stop()
            bench.host.lose(bench.key(id, incarnation))
            try await bench.start()
            try await bench.until(id, "it runs on") {
                $0.state == .running && $0.incarnation.rawValue == incarnation + 1
            }
            await bench.quiet()
            let record = try await bench.job(id)
            #expect(record.progress.ledger.total == .seconds(60 * Int64(incarnation)))
        }
        let record = try await bench.job(id)
        #expect(record.progress.ledger.total + record.progress.lost <= used)
        #expect(
            record.progress.ledger.total + record.progress.lost >= used - .seconds(12),
            "at most a write's period is unknown"
        )
        await bench.stop()
    }
}
