import Checkpointing
import JobModel
import ClusterState
import ImageStore
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Replication
@testable import Telemetry

/// Restores after a stop or a loss, also from damaged images.
extension NodeControllerCheckpointTests {
    // MARK: Stopping with a checkpoint, and going on

    @Test func `A job stops with a checkpoint and resumes from it`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.limited)
        await bench.quiet()
        await bench.advance(10)
        bench.host.forgetJournal()
        try await bench.checkpoint(id, stops: true)
        await bench.gone(id)
        #expect(bench.host.running.isEmpty)
        #expect(!bench.host.journal.contains { $0.hasPrefix("thaw") }, "it ran on after its checkpoint")
        #expect(try await bench.job(id).progress.ledger.total == .seconds(5))
        await bench.advance(100)
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        let record = try await bench.until(id, "it runs on") { $0.state == .running }
        #expect(record.incarnation.rawValue == 2)
        #expect(record.progress.ledger.total == .seconds(5))
        let container = try #require(bench.host.container(bench.key(id, 2)))
        #expect(container.images == "/memory/\(id)-2-restore/images")
        #expect(container.quota == 0.5)
        #expect(bench.host.journal.contains("restore \(id)-2 with layer"))
        #expect(
            try await bench.sentences(id, .restored).first?.contains(
                "resumes with \(Duration.seconds(5).text) of CPU time"
            ) == true
        )
        await bench.quiet()
        await bench.advance(10)
        bench.host.end(bench.key(id, 2), .exited(code: 0))
        let ended = try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(ended.progress.ledger.total == .seconds(10))
        #expect(ended.progress.lost == .zero)
        await bench.stop()
    }

    @Test func `Restores over the concurrency limit wait, and can be cancelled meanwhile`() async throws {
        let bench = try await Bench.started { $0.concurrentRestoreLimit = 1 }
        let gate = bench.host.hold(.restore)
        var jobs: [JobID] = []
        for name in ["first", "cancelled", "last"] {
            let id = try await bench.running(Bench.specification(name))
            try await bench.checkpoint(id, stops: true)
            await bench.gone(id)
            jobs.append(id)
        }
        for id in jobs {
            try await bench.propose(
                .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
            )
            try await Bench.wait { await bench.controller.runners[id]?.operation?.abort != nil }
        }
        await gate.reached()
        try await bench.propose(.job(.requestCancel(job: jobs[1], grace: nil, by: Bench.user, time: bench.time.now)))
        try await bench.until(jobs[1], "it is cancelled") { $0.state == .cancelled }
        #expect(gate.arrivals == 1)
        gate.open()
        for id in [jobs[0], jobs[2]] { try await bench.until(id, "it runs") { $0.state == .running } }
        await bench.stop()
    }

    @Test func anEmptyLayerIsNeitherStoredNorRestored() async throws {
        let bench = try await Bench.started()
        bench.host.leaveLayersEmpty()
        let id = try await bench.running()
        try await bench.checkpoint(id, stops: true)
        await bench.gone(id)
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        try await bench.until(id, "it runs on") { $0.state == .running }
        #expect(bench.host.journal.contains("restore \(id)-2"))
        await bench.stop()
    }

    @Test func aRestoreOfARunningJobStopsItFirst() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        await bench.advance(10)
        try await bench.checkpoint(id)
        await bench.advance(7)
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        let record = try await bench.until(id, "it runs again") {
            $0.state == .running && $0.incarnation.rawValue == 2
        }
        #expect(record.progress.ledger.total == .seconds(10))
        #expect(record.progress.lost == .seconds(7))
        await bench.stop()
    }

    // MARK: Losses

    @Test func aLostContainerIsRestoredFromItsCheckpoint() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        await bench.advance(10)
        try await bench.checkpoint(id)
        await bench.advance(5)
        bench.host.lose(bench.key(id))
        let record = try await bench.until(id, "it runs on") { $0.state == .running && $0.incarnation.rawValue == 2 }
        #expect(record.progress.ledger.total == .seconds(10))
        #expect(record.progress.lost == .seconds(5))
        #expect(
            try await bench.sentences(id, .restarted) == [
                ExitDiagnosis(.lost, of: record).message
                    + " It resumes from checkpoint 1, which is on node knot. 5.0 s of CPU time is lost."
            ]
        )
        #expect(bench.registry.render().contains("godwit_restores_total 1.0\n"))
        await bench.stop()
    }

    @Test(arguments: JobSpecification.CheckpointRules.Recovery.allCases)
    func `A lost container follows the job's recovery rule`(
        rule: JobSpecification.CheckpointRules.Recovery
    ) async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.checkpoint.recovery = rule })
        if rule != .restore { try await bench.checkpoint(id) }
        await bench.quiet()
        bench.host.end(bench.key(id), .signalled(number: 9, isOutOfMemory: false))
        try await bench.until(id, "the loss is known") { $0.lastExit != nil }
        guard rule != .fail else {
            await bench.gone(id)
            let record = try await bench.job(id)
            #expect(record.state == .failed)
            #expect(record.message.contains("The job has `checkpoint.recovery: fail`."))
            return await bench.stop()
        }
        try await bench.until(id, "it runs anew") { $0.state == .running && $0.incarnation.rawValue == 2 }
        #expect(bench.host.container(bench.key(id, 2))?.images == nil, "it was to start from its beginning")
        let sentence = try #require(try await bench.sentences(id, .restarted).first)
        #expect(
            sentence.contains(
                rule == .restart
                    ? "The job has `checkpoint.recovery: restart`, so it starts from the beginning."
                    : "There is no good checkpoint"
            )
        )
        await bench.stop()
    }

    // MARK: Images that cannot be used

    /// A job that is suspended and has checkpoints 1 and 2.
    func suspended(_ bench: Bench) async throws -> JobID {
        let id = try await bench.running()
        await bench.quiet()
        await bench.advance(10)
        try await bench.checkpoint(id)
        await bench.advance(10)
        try await bench.checkpoint(id, stops: true)
        await bench.gone(id)
        return id
    }

    @Test(arguments: ["index", "data"])
    func aDamagedNewestCheckpointIsNamedAndTheOneBeforeIsTaken(part: String) async throws {
        let bench = try await Bench.started()
        let id = try await suspended(bench)
        if part == "index" {
            bench.images.damageIndex(id, 2, "its index has a wrong checksum")
        } else {
            bench.images.damageData(id, 2, "region 7 of pages-1.img has a wrong checksum")
        }
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        let record = try await bench.until(id, "it runs on") { $0.state == .running }
        #expect(record.progress.ledger.total == .seconds(10))
        #expect(record.checkpoints.catalog.map(\.state) == [.complete, .damaged])
        #expect(bench.images.record(id, 2)?.damage?.contains("wrong checksum") == true)
        let warnings = try await bench.sentences(id, .warned)
        #expect(warnings.contains { $0.hasPrefix("Checkpoint 2 is damaged: ") && $0.contains("wrong checksum") })
        #expect(warnings.contains { $0.hasSuffix("Checkpoint 1 is tried next.") })
        // How its memory came is told after that.
        let restored = try await bench.sentences(id, .restored).last { $0.hasPrefix("Restored ") }
        #expect(restored?.contains("from checkpoint 1") == true)
        await bench.stop()
    }

    @Test func aJobWithoutAGoodCheckpointStaysSuspendedAndSaysWhatToDo() async throws {
        let bench = try await Bench.started()
        let id = try await suspended(bench)
        bench.images.damageIndex(id, 1, "its index is empty")
        bench.images.damageIndex(id, 2, "its index is empty")
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        let record = try await bench.until(id, "it is suspended") { $0.state == .suspended }
        #expect(record.message.contains("Checkpoint 1"))
        #expect(
            record.message.hasSuffix(
                "No complete checkpoint is left; `godwit job restore job --from-beginning` restarts it."
            )
        )
        await bench.gone(id)
        #expect(bench.host.running.isEmpty)
        await bench.released(id)
        await bench.stop()
    }

    @Test func aLostJobWithoutAGoodCheckpointStartsFromItsBeginning() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        await bench.advance(10)
        try await bench.checkpoint(id)
        bench.images.damageIndex(id, 1, "its index is empty")
        bench.host.lose(bench.key(id))
        let record = try await bench.until(id, "it runs anew") { $0.state == .running && $0.incarnation.rawValue > 1 }
        #expect(record.progress.ledger.total == .zero)
        #expect(record.progress.lost == .seconds(10))
        #expect(
            try await bench.sentences(id, .restarted).last?.hasSuffix(
                "No older checkpoint is left, so it starts from the beginning. 10 s of CPU time is lost."
            ) == true
        )
        await bench.stop()
    }

    @Test func imagesThatCRIURefusesAreTriedTwiceAndNothingOfTheFirstAttemptIsLeft() async throws {
        let bench = try await Bench.started()
        let id = try await suspended(bench)
        bench.host.fail(.restore, "pid 7 is taken")
        bench.host.forgetJournal()
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        let record = try await bench.until(id, "it runs on") { $0.state == .running }
        #expect(record.progress.ledger.total == .seconds(20))
        let key = bench.key(id, 2)
        #expect(
            bench.host.journal.filter { $0.contains("\(key)") && !$0.hasPrefix("setAllocation") } == [
                "makeRestoreFolders \(key)", "restore \(key) with layer", "remove \(key)",
                "makeRestoreFolders \(key)", "restore \(key) with layer", "setCPULimit \(key) none",
            ]
        )
        await bench.stop()
    }

    @Test func `A restore of a named checkpoint has no fallback`() async throws {
        let bench = try await Bench.started()
        let id = try await suspended(bench)
        bench.host.failAlways(.restore, "this CPU lacks avx512")
        let two = CheckpointGeneration(rawValue: 2)
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: two, by: Bench.user, time: bench.time.now))
        )
        let record = try await bench.until(id, "it is suspended again") {
            $0.state == .suspended && $0.incarnation.rawValue == 2
        }
        #expect(
            record.message
                == "Checkpoint 2 could not be restored: this CPU lacks avx512. Restore another one (1) with "
                + "`godwit job restore job --generation`."
        )
        await bench.quiet()
        #expect(bench.host.running.isEmpty)
        await bench.stop()
    }

    @Test func `A temporary restore failure keeps the checkpoint`() async throws {
        let bench = try await Bench.started()
        let id = try await suspended(bench)
        bench.images.failExtracting(
            .unavailable(reason: "No room in memory."),
            .unavailable(reason: "No room in memory.")
        )
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        let waiting = try await bench.until(id, "it waits") { $0.checkpoints.restoreRetry?.tries == 1 }
        #expect(waiting.state == .queued)
        await bench.released(id)
        await bench.advance(2)
        try await bench.until(id, "it was tried again") { $0.checkpoints.restoreRetry?.tries == 2 }
        await bench.quiet()
        #expect(bench.host.running.isEmpty)
        await bench.advance(4)
        let record = try await bench.until(id, "it runs on") { $0.state == .running }
        #expect(record.progress.ledger.total == .seconds(20), "the newest checkpoint was given up for a lack of room")
        #expect(record.checkpoints.catalog.map(\.state) == [.complete, .complete])
        #expect(record.checkpoints.restoreRetry == nil)
        #expect(
            try await bench.sentences(id, .warned) == [
                "Waits to resume from checkpoint 2. No room in memory. It is retried automatically, at least once a minute; "
                    + "`godwit job restore job` retries now, and with --from-beginning restarts the job."
            ]
        )
        await bench.stop()
    }
}
