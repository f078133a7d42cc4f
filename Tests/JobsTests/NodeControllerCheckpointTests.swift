import Checkpointing
import JobModel
import ClusterState
import ImageStore
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Replication
@testable import Telemetry

/// Checkpoints are taken without harm to the job, and restores bring back what is good, or say why not.
@Suite(.timeLimit(.minutes(5)))
struct NodeControllerCheckpointTests {
    static let limited = Bench.specification { specification in
        specification.resources.cpuLimit = 0.5
        specification.resources.memory = .gibibytes(1)
    }

    // MARK: Taking

    @Test func aCheckpointFreezesLiftsTheQuotaDumpsAndPutsAllBack() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.limited)
        await bench.quiet()
        await bench.advance(10)
        bench.host.forgetJournal()
        try await bench.checkpoint(id)
        let key = bench.key(id)
        #expect(
            bench.host.journal == [
                "prepareCheckpoint \(key)", "freeze \(key)", "setCPULimit \(key) none", "dump \(key)",
                "captureLayer \(key)", "setCPULimit \(key) 0.50", "thaw \(key)", "removeFolders",
            ]
        )
        let record = try await bench.job(id)
        let entry = try #require(record.checkpoints.newestGood)
        #expect(entry.generation.rawValue == 1)
        #expect(entry.consumed == .seconds(5), "half a vCPU for ten seconds")
        #expect(entry.node == Bench.node)
        #expect(record.request == nil)
        #expect(try await bench.sentences(id, .checkpointed).count == 1)
        #expect(bench.registry.render().contains("godwit_checkpoints_total 1.0\n"))
        await bench.stop()
    }

    /// Where a checkpoint can fail.
    enum FailingStep: String, CaseIterable { case prepareCheckpoint, freeze, dump, captureLayer, storing }

    @Test(arguments: FailingStep.allCases, [false, true])
    func aCheckpointThatFailsLeavesTheJobRunningWithItsQuota(step: FailingStep, stops: Bool) async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.limited)
        await bench.quiet()
        if let step = SimulatedContainerHost.Step(rawValue: step.rawValue) {
            bench.host.fail(step, "it went wrong here")
        } else {
            bench.images.failStoring("it went wrong here")
        }
        try await bench.propose(
            .checkpoint(.requestCheckpoint(job: id, stops: stops, by: Bench.user, time: bench.time.now))
        )
        let record = try await bench.until(id, "the failure is told") {
            $0.checkpoints.lastAttempt != nil && $0.state == .running
        }
        await bench.quiet()
        let container = try #require(bench.host.container(bench.key(id)))
        #expect(container.exit == nil)
        #expect(!container.isFrozen)
        #expect(container.quota == 0.5)
        #expect(record.request == nil, "a failed request is not repeated without end")
        #expect(record.checkpoints.catalog.isEmpty)
        #expect(bench.images.generations(of: id).isEmpty)
        let warning = try #require(try await bench.sentences(id, .warned).first)
        #expect(warning.hasPrefix("Checkpoint 1 failed: "))
        #expect(warning.contains("it went wrong here"))
        #expect(bench.registry.render().contains("godwit_checkpoints_failed_total 1.0\n"))
        // The job can be checkpointed and can end as if nothing had been.
        try await bench.checkpoint(id)
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        await bench.stop()
    }

    @Test(arguments: [SimulatedContainerHost.Step.freeze, .dump, .captureLayer])
    func `A hanging step times out`(step: SimulatedContainerHost.Step) async throws {
        let bench = try await Bench.started { settings in
            settings.checkpointLimits.freeze = .milliseconds(20)
            settings.checkpointLimits.dump = .milliseconds(20)
            settings.checkpointLimits.dumpPerGibibyte = .zero
            settings.checkpointLimits.captureLayer = .milliseconds(20)
        }
        let id = try await bench.running(Self.limited)
        await bench.quiet()
        _ = bench.host.hold(step)
        try await bench.propose(
            .checkpoint(.requestCheckpoint(job: id, stops: false, by: Bench.user, time: bench.time.now))
        )
        try await bench.until(id, "it is given up") { $0.checkpoints.lastAttempt != nil && $0.state == .running }
        await bench.quiet()
        #expect(bench.host.container(bench.key(id))?.isFrozen == false)
        #expect(bench.host.container(bench.key(id))?.quota == 0.5)
        #expect(try await bench.sentences(id, .warned).first?.contains("timed out after") == true)
        await bench.stop()
    }

    @Test func `A thaw is retried until it succeeds`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.limited)
        await bench.quiet()
        bench.host.fail(.thaw, "busy", "busy", "busy")
        try await bench.checkpoint(id)
        #expect(bench.host.container(bench.key(id))?.isFrozen == false)
        #expect(bench.host.journal.count { $0.hasPrefix("thaw") } == 4)
        #expect(bench.log.text.contains("could not be thawed"))
        await bench.stop()
    }

    @Test func aContainerThatEndsMeanwhileEndsTheCheckpointToo() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        let gate = bench.host.hold(.dump)
        try await bench.propose(
            .checkpoint(.requestCheckpoint(job: id, stops: false, by: Bench.user, time: bench.time.now))
        )
        await gate.reached()
        bench.host.end(bench.key(id), .exited(code: 0))
        let record = try await bench.until(id, "it completed") { $0.state == .completed }
        await bench.gone(id)
        #expect(record.checkpoints.catalog.isEmpty)
        #expect(bench.images.generations(of: id).isEmpty)
        await bench.stop()
    }

    @Test(arguments: [SimulatedContainerHost.Step.freeze, .dump, .captureLayer], [false, true])
    func anAgentThatStopsLeavesNoContainerFrozen(step: SimulatedContainerHost.Step, stops: Bool) async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.limited)
        await bench.quiet()
        let gate = bench.host.hold(step)
        try await bench.propose(
            .checkpoint(.requestCheckpoint(job: id, stops: stops, by: Bench.user, time: bench.time.now))
        )
        await gate.reached()
        await bench.stop()
        let container = try #require(bench.host.container(bench.key(id)))
        #expect(container.exit == nil)
        #expect(!container.isFrozen)
        #expect(container.quota == 0.5)
        // What the user asked for is done by the next agent.
        gate.open()
        try await bench.start()
        let record = try await bench.until(id, "it is there") {
            $0.checkpoints.newestGood != nil && $0.state == (stops ? .suspended : .running)
        }
        #expect(record.checkpoints.newestGood?.generation.rawValue == 2)
        #expect(try await bench.sentences(id, .warned) == ["Checkpoint 1 failed: the agent stops"])
        await bench.stop()
    }

    @Test func `A stopping agent waits for checkpoints only until its timeout`() async throws {
        let bench = try await Bench.started { $0.checkpointTimeout = .milliseconds(50) }
        let id = try await bench.running(Self.limited)
        await bench.quiet()
        bench.host.failAlways(.thaw, "busy")
        let gate = bench.host.hold(.dump)
        try await bench.propose(
            .checkpoint(.requestCheckpoint(job: id, stops: false, by: Bench.user, time: bench.time.now))
        )
        await gate.reached()
        let replica = bench.replica
        await bench.stop()
        let record = try #require(await replica.state.job(id))
        #expect(record.state == .running)
        #expect(record.request != nil, "the next agent has nothing to do")
        #expect(bench.log.text.contains("checkpoint.abandoned"))
        #expect(bench.log.text.contains("container.thaw.failed"))
        // The operation still tries, and ends when it can.
        bench.host.heal(.thaw)
        while bench.host.container(bench.key(id))?.isFrozen == true {
            try Task.checkCancellation()
            await Task.yield()
        }
    }

    @Test func anAgentThatStopsDuringARestoreLosesNoWork() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        await bench.advance(10)
        try await bench.checkpoint(id)
        await bench.advance(10)
        try await bench.checkpoint(id, stops: true)
        await bench.gone(id)
        bench.host.failAlways(.makeRestoreFolders, "no room in memory")
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        try await bench.untilTold(id, .warned)
        let controller = bench.controller
        await bench.stop()
        while await controller.runners[id]?.operation != nil {
            try Task.checkCancellation()
            await Task.yield()
        }
        bench.host.heal(.makeRestoreFolders)
        // However long it was away, the next try is due.
        bench.time.advance(.seconds(60))
        try await bench.start()
        let record = try await bench.until(id, "it runs on") { $0.state == .running }
        #expect(record.progress.ledger.total == .seconds(20), "it fell back to an older checkpoint")
        await bench.stop()
    }

    @Test func aLimitThatChangesDuringACheckpointHoldsAfterIt() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Self.limited)
        await bench.quiet()
        let gate = bench.host.hold(.prepareCheckpoint)
        try await bench.propose(
            .checkpoint(.requestCheckpoint(job: id, stops: false, by: Bench.user, time: bench.time.now))
        )
        await gate.reached()
        try await bench.propose(
            .job(.requestResize(Resize(job: id, cpuLimit: .limit(0.25), by: Bench.user, time: bench.time.now)))
        )
        _ = await bench.controller.applyNow(id)
        gate.open()
        try await bench.until(id, "it is there") { $0.checkpoints.newestGood != nil && $0.state == .running }
        await bench.quiet()
        #expect(bench.host.container(bench.key(id))?.quota == 0.25)
        await bench.stop()
    }

    @Test func `Checkpoints over the concurrency limit wait`() async throws {
        let bench = try await Bench.started { $0.checkpointLimit = 1 }
        let first = try await bench.running(Bench.specification("first"))
        let second = try await bench.running(Bench.specification("second"))
        await bench.quiet()
        let gate = bench.host.hold(.dump)
        for id in [first, second] {
            try await bench.propose(
                .checkpoint(.requestCheckpoint(job: id, stops: false, by: Bench.user, time: bench.time.now))
            )
        }
        await gate.reached()
        await bench.advance(2)
        #expect(gate.arrivals == 1)
        // Either may have got the slot.
        #expect([first, second].count { bench.host.container(bench.key($0))?.isFrozen == true } == 1)
        gate.open()
        for id in [first, second] {
            try await bench.until(id, "it is there") { $0.checkpoints.newestGood != nil && $0.state == .running }
        }
        await bench.stop()
    }

    @Test func checkpointsAreTakenByIntervalAndOldGenerationsGo() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification { specification in
                specification.checkpoint.interval = .seconds(10)
                specification.checkpoint.generations = 2
            }
        )
        await bench.quiet()
        for generation in 1...4 as ClosedRange<UInt32> {
            await bench.advance(9)
            await bench.quiet()
            #expect(
                try await bench.job(id).checkpoints.lastGeneration.rawValue == generation - 1,
                "taken before it was due"
            )
            await bench.advance(1)
            try await bench.until(id, "generation \(generation)") {
                $0.checkpoints.newestGood?.generation.rawValue == generation && $0.state == .running
            }
            await bench.quiet()
        }
        try await bench.until(id, "the old ones are forgotten") { $0.checkpoints.catalog.count == 2 }
        #expect(bench.images.generations(of: id) == [3, 4])
        await bench.stop()
    }

    @Test func checkpointsThatFailAreTriedAtLongerAndLongerIntervals() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.checkpoint.interval = .seconds(10) })
        await bench.quiet()
        bench.host.failAlways(.prepareCheckpoint, "CRIU is missing")
        bench.host.forgetJournal()
        for _ in 1...15 {
            await bench.advance(10)
            await bench.quiet()
        }
        // Due after 10 s, then after pauses of 20, 40 and 80 s.
        #expect(bench.host.journal.count { $0.hasPrefix("prepareCheckpoint") } == 4)
        #expect(!bench.host.journal.contains { $0.hasPrefix("freeze") })
        bench.host.heal(.prepareCheckpoint)
        await bench.advance(160)
        try await bench.until(id, "it is there") { $0.checkpoints.newestGood != nil && $0.state == .running }
        await bench.quiet()
        await bench.advance(10)
        try await bench.until(id, "the next") { $0.checkpoints.newestGood?.generation.rawValue == 6 }
        await bench.stop()
    }

    @Test func `Setting the clock back delays no checkpoint`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.checkpoint.interval = .seconds(10) })
        await bench.quiet()
        for generation in 1...3 as ClosedRange<UInt32> {
            if generation == 2 { bench.time.set(by: .seconds(-3600)) }
            await bench.advance(10)
            try await bench.until(id, "generation \(generation)") {
                ($0.checkpoints.newestGood?.generation.rawValue ?? 0) >= generation && $0.state == .running
            }
            await bench.quiet()
        }
        #expect(try await bench.job(id).checkpoints.lastGeneration.rawValue <= 4, "it is taken without a pause")
        await bench.stop()
    }

    @Test func aGenerationThatCannotBeDeletedIsTriedAgain() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.checkpoint.generations = 1 })
        let failure = SimulatedContainerHost.PlantedFailure(description: "read-only file system")
        bench.images.failRemoving([failure, failure])
        try await bench.checkpoint(id)
        try await bench.checkpoint(id)
        try await bench.checkpoint(id)
        try await bench.until(id, "only the newest is left") { $0.checkpoints.catalog.count == 1 }
        #expect(bench.images.generations(of: id) == [3])
        #expect(bench.log.text.split(separator: "\n").count { $0.contains("checkpoint.remove.failed") } == 1)
        await bench.stop()
    }

    @Test func aGenerationThatIsBeingReadIsDeletedLaterAndNobodyIsWarned() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.checkpoint.generations = 1 })
        await bench.quiet()
        try await bench.checkpoint(id)
        await bench.quiet()
        // More often than there are changes.
        bench.images.failRemoving(Array(repeating: ImageStoreError(.busy, "it is being read"), count: 100))
        try await bench.checkpoint(id)
        await bench.quiet()
        while !bench.log.text.contains("checkpoint.remove.postponed"), !Task.isCancelled { await Task.yield() }
        #expect(bench.images.generations(of: id) == [1, 2])
        bench.images.failRemoving([])
        await bench.controller.deleteRetiredCheckpoints(await bench.replica.state)
        #expect(bench.images.generations(of: id) == [2])
        #expect(!bench.log.text.contains("checkpoint.remove.failed"))
        await bench.stop()
    }

    @Test func aRemovalThatTakesLongHoldsUpNothingElse() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.checkpoint.generations = 1 })
        let gate = bench.images.holdRemoving()
        try await bench.checkpoint(id)
        try await bench.checkpoint(id)
        await gate.reached()
        _ = try await bench.running(Bench.specification("another"))
        try await bench.checkpoint(id)
        #expect(bench.images.generations(of: id) == [1, 2, 3])
        gate.open()
        try await bench.until(id, "only the newest is left") { $0.checkpoints.catalog.count == 1 }
        #expect(bench.images.generations(of: id) == [3])
        await bench.stop()
    }
}
