import JobModel
import ClusterState
import Storage
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Replication
@testable import Telemetry

/// What a job may expect of the node that runs it, from its start to its end.
@Suite(.timeLimit(.minutes(5)))
struct NodeControllerTests {
    // MARK: The usual life

    @Test func aJobIsStartedAndCompletes() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification { specification in
                specification.resources.memory = .gibibytes(1)
                specification.resources.cpuLimit = 1.5
            }
        )
        let container = try #require(bench.host.container(bench.key(id)))
        #expect(container.plan.specification.command == ["work"])
        #expect(container.memoryLimit == .gibibytes(1))
        #expect(container.quota == 1.5)
        await bench.advance(10)
        bench.host.end(bench.key(id), .exited(code: 0))
        let record = try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(record.progress.ledger.total == .seconds(10))
        #expect(record.message == "Completed after 10 s with 10 s of CPU time.")
        await bench.gone(id)
        #expect(bench.host.container(bench.key(id)) == nil)
        try await bench.unclaimed()
        #expect(bench.registry.render().contains("godwit_jobs_completed_total 1.0\n"))
        await bench.stop()
    }

    @Test func `A failing job is retried after its backoff and then fails with a message`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification { specification in
                specification.retries.limit = 1
                specification.retries.backoff = .seconds(10)
            }
        )
        bench.host.end(bench.key(id), .exited(code: 3))
        let waiting = try await bench.until(id, "it waits for its retry") { $0.state == .queued }
        #expect(waiting.message.contains("'work' ended with exit code 3"))
        #expect(waiting.message.hasSuffix("Retry 1 of 1 in 10 s."))
        await bench.gone(id)
        await bench.advance(9)
        await bench.quiet()
        #expect(try await bench.job(id).state == .queued, "it was started before its back-off was over")
        await bench.advance(1)
        try await bench.until(id, "the retry runs") { $0.state == .running && $0.incarnation.rawValue == 2 }
        bench.host.end(bench.key(id, 2), .exited(code: 3))
        let record = try await bench.until(id, "it failed") { $0.state == .failed }
        #expect(record.message.contains("'work' ended with exit code 3"))
        #expect(record.message.hasSuffix("All 1 retries are used."))
        await bench.gone(id)
        #expect(bench.registry.render().contains("godwit_jobs_failed_total 1.0\n"))
        await bench.stop()
    }

    @Test func aJobOverItsMemoryIsToldWhatToRaise() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.resources.memory = .gibibytes(1) })
        bench.host.end(bench.key(id), .signalled(number: 9, isOutOfMemory: true))
        let record = try await bench.until(id, "it failed") { $0.state == .failed }
        #expect(
            record.message
                == "The kernel killed it with SIGKILL (OOM) because it needed more than its memory limit of 1 GiB. Raise `resources.memory`, "
                + "or make the program use less."
        )
        await bench.stop()
    }

    @Test func `A job that survives an OOM kill is warned`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification {
                $0.resources.memory = .mebibytes(32)
                $0.givenFailOnOOM = false
            }
        )
        bench.host.change(bench.key(id)) { $0.memoryKills = 1 }
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(
            try await bench.sentences(id, .warned) == [
                "One of its processes was killed because the job needed more than its memory limit of 32 MiB, so its result may be "
                    + "incomplete. Raise `resources.memory`, or make the program use less."
            ]
        )
        await bench.stop()
    }

    @Test func `An OOM kill is reported once while the job runs`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification {
                $0.resources.memory = .mebibytes(32)
                $0.givenFailOnOOM = false
            }
        )
        bench.host.change(bench.key(id)) { $0.memoryKills = 1 }
        await bench.advance(3)
        try await bench.untilTold(id, .warned)
        let told = try await bench.sentences(id, .warned)
        #expect(told.count == 1 && told[0].hasPrefix("One of its processes was killed"))
        #expect(await bench.replica.state.job(id)?.state == .running)
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(try await bench.sentences(id, .warned) == told)
        await bench.stop()
    }

    @Test func `An old OOM kill is not blamed for a later exit`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification {
                $0.resources.memory = .mebibytes(32)
                $0.givenFailOnOOM = false
            }
        )
        bench.host.change(bench.key(id)) { $0.memoryKills = 1 }
        await bench.advance(3)
        try await bench.untilTold(id, .warned)
        await bench.advance(60)
        // As the runtime says it, which counts the processes of the container together.
        bench.host.end(bench.key(id), .signalled(number: 9, isOutOfMemory: true))
        let record = try await bench.until(id, "it runs again") { $0.incarnation.rawValue == 2 && $0.state == .running }
        #expect(record.lastExit == .signalled(number: 9, isOutOfMemory: false))
        bench.host.end(bench.key(id, 2), .signalled(number: 6, isOutOfMemory: true))
        let end = try await bench.until(id, "it failed") { $0.state == .failed }
        #expect(end.lastExit == .signalled(number: 6, isOutOfMemory: false), "it gave up by itself")
        await bench.stop()
    }

    @Test func `A shell whose child was OOM-killed counts as out of memory`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification {
                $0.resources.memory = .mebibytes(32)
                $0.givenFailOnOOM = false
            }
        )
        bench.host.change(bench.key(id)) { $0.memoryKills = 1 }
        await bench.advance(5)
        try await bench.untilTold(id, .warned)
        bench.host.end(bench.key(id), .exited(code: 137))
        let record = try await bench.until(id, "it failed") { $0.state == .failed }
        #expect(record.lastExit == .signalled(number: 9, isOutOfMemory: true))
        await bench.stop()
    }

    @Test func aNodeWithoutMemoryIsToBlameAndNotTheJob() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.resources.memory = .gibibytes(1) })
        bench.host.change(bench.key(id)) { ($0.memoryKills, $0.isMachineOutOfMemory) = (2, true) }
        bench.host.end(bench.key(id), .signalled(number: 9, isOutOfMemory: false))
        let record = try await bench.until(id, "it runs again") { $0.incarnation.rawValue == 2 && $0.state == .running }
        #expect(record.attempts.retriesUsed == 0)
        #expect(
            try await bench.sentences(id, .warned) == [
                "Node knot ran out of memory, so the kernel killed 2 of the job's processes. Run fewer jobs there, or give them "
                    + "limits with `resources.memory`."
            ]
        )
        await bench.stop()
    }

    @Test(arguments: [false, true])
    func aJobWithoutAFixedLimitThatFillsItsNodeIsNotStartedForEver(grows: Bool) async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification {
                $0.resources.memory = grows ? .gibibytes(3) : nil
                $0.resources.maxMemory = grows ? .gibibytes(64) : nil
            }
        )
        bench.host.change(bench.key(id)) {
            $0.memory = .gibibytes(3)
            $0.memoryKills = 1
            $0.isMachineOutOfMemory = true
        }
        bench.host.end(bench.key(id), .signalled(number: 9, isOutOfMemory: false))
        let record = try await bench.until(id, "it failed") { $0.state == .failed }
        let cause = grows ? "more than its node had" : "because it needed more than the memory of the node"
        #expect(record.message.contains(cause))
        await bench.stop()
    }

    @Test func aSmallJobWithoutALimitIsNotToBlameForAFullNode() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.resources.memory = nil })
        bench.host.change(bench.key(id)) { ($0.memoryKills, $0.isMachineOutOfMemory) = (1, true) }
        bench.host.end(bench.key(id), .signalled(number: 9, isOutOfMemory: false))
        let record = try await bench.until(id, "it runs again") { $0.incarnation.rawValue == 2 && $0.state == .running }
        #expect(record.attempts.retriesUsed == 0)
        await bench.stop()
    }

    @Test func aJobThatOnceReadLargeFilesIsNotToBlameForAFullNode() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.resources.memory = nil })
        bench.host.change(bench.key(id)) { $0.memoryPeak = .gibibytes(3) }
        await bench.advance(2)
        bench.host.change(bench.key(id)) { ($0.memoryKills, $0.isMachineOutOfMemory) = (1, true) }
        bench.host.end(bench.key(id), .signalled(number: 9, isOutOfMemory: false))
        let record = try await bench.until(id, "it runs again") { $0.incarnation.rawValue == 2 && $0.state == .running }
        #expect(record.attempts.retriesUsed == 0)
        await bench.stop()
    }

    @Test func aContainerThatCannotBeMadeFailsWithTheReason() async throws {
        let bench = try await Bench.started()
        bench.host.fail(.start, "the image /r is missing")
        let id = try await bench.submit()
        let record = try await bench.until(id, "it failed") { $0.state == .failed }
        #expect(record.message == "It could not be started: the image /r is missing.")
        await bench.quiet()
        #expect(bench.host.running.isEmpty)
        try await bench.unclaimed()
        await bench.stop()
    }

    @Test func aContainerThatCannotBeMadeOnceIsMadeByTheRetry() async throws {
        let bench = try await Bench.started()
        bench.host.fail(.start, "no inodes are left")
        let id = try await bench.submit(
            Bench.specification { specification in
                specification.retries.limit = 1
                specification.retries.backoff = .seconds(1)
            }
        )
        try await bench.until(id, "it waits") { $0.state == .queued && $0.attempts.retriesUsed == 1 }
        await bench.quiet()
        await bench.advance(1)
        try await bench.until(id, "it runs") { $0.state == .running }
        await bench.stop()
    }

    @Test func aForgottenJobLeavesNothing() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        await bench.gone(id)
        bench.time.advance(.seconds(30 * 86400))
        let acceptance = try await bench.propose(.job(.prune(time: bench.time.now)))
        #expect(acceptance.pruned == [id])
        #expect(await bench.replica.state.job(id) == nil)
        await bench.quiet()
        #expect(try await bench.sentences(id) == [])
        await bench.stop()
    }

    // MARK: Iterations

    @Test func eachIterationHasAContainerOfItsOwnAndIsMeasured() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.iterative(count: 3))
        for iteration in 1...3 {
            try await bench.until(id, "iteration \(iteration) runs") {
                $0.state == .running && $0.incarnation.rawValue == UInt32(iteration)
            }
            await bench.quiet()
            #expect(bench.host.running == [bench.key(id, UInt32(iteration))])
            await bench.advance(10)
            bench.host.end(bench.key(id, UInt32(iteration)), .exited(code: 0))
        }
        let record = try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(record.message == "Completed all 3 iterations with 30 s of CPU time.")
        #expect(record.progress.completedIterations == 3)
        #expect(record.progress.measuredIterations.map(\.duration) == [.seconds(10), .seconds(10), .seconds(10)])
        #expect(record.progress.measuredIterations.map(\.consumed) == [.seconds(10), .seconds(10), .seconds(10)])
        // One vCPU was used, another one was idle: two it could have run on.
        for measurement in record.progress.measuredIterations { #expect(abs(measurement.vcpus.rawValue - 2) < 0.01) }
        await bench.gone(id)
        #expect(bench.host.running.isEmpty)
        await bench.stop()
    }

    @Test func aFailedIterationIsRepeatedAndTheOthersCount() async throws {
        let bench = try await Bench.started()
        var specification = Bench.iterative(count: 2)
        specification.retries.limit = 1
        specification.retries.backoff = .seconds(1)
        let id = try await bench.running(specification)
        await bench.advance(4)
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "the second runs") { $0.state == .running && $0.incarnation.rawValue == 2 }
        await bench.quiet()
        await bench.advance(3)
        bench.host.end(bench.key(id, 2), .exited(code: 1))
        let waiting = try await bench.until(id, "it waits") { $0.state == .queued }
        #expect(waiting.progress.completedIterations == 1)
        #expect(waiting.progress.ledger.total == .seconds(4))
        #expect(waiting.progress.lost == .seconds(3))
        await bench.gone(id)
        await bench.advance(1)
        try await bench.until(id, "it runs again") { $0.state == .running && $0.incarnation.rawValue == 3 }
        await bench.quiet()
        await bench.advance(4)
        bench.host.end(bench.key(id, 3), .exited(code: 0))
        let record = try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(record.progress.ledger.total == .seconds(8))
        await bench.stop()
    }

    // MARK: Cancelling

    /// Where a job can be when somebody cancels it.
    enum Place: String, CaseIterable {
        case waitingForRoom, waitingForItsRetry, starting, pulling, running, freezing, dumping, storing,
            stoppingWithACheckpoint
        case suspended, restoring, waitingForRestoreSpace, stubborn
    }

    @Test(arguments: Place.allCases)
    func aJobIsCancelledWhereverItIs(place: Place) async throws {
        let bench = try await Bench.started()
        let id = try await bring(to: place, bench)
        bench.time.advance(.seconds(1))
        // That one was cancelled before its start went on.
        if place != .starting {
            let cancel = Command.job(.requestCancel(job: id, grace: .seconds(5), by: Bench.user, time: bench.time.now))
            try await bench.propose(cancel)
        }
        let record = try await bench.until(id, "it is cancelled") { $0.state == .cancelled }
        #expect(record.message.hasPrefix("Cancelled by ada."))
        await bench.gone(id)
        #expect(!bench.host.running.contains { $0.job == id })
        await bench.released(id)
        let keptCount = record.keepsCheckpoint ? 1 : 0
        try await bench.until(id, "its other checkpoints are deleted") { $0.checkpoints.catalog.count == keptCount }
        #expect(bench.images.generations(of: id).count == keptCount, "checkpoints of an ended job stayed")
        await bench.stop()
    }

    private func bring(to place: Place, _ bench: Bench) async throws -> JobID {
        switch place {
        case .waitingForRoom:
            _ = try await bench.running(Bench.specification("big") { $0.resources.memory = .gibibytes(4) })
            let id = try await bench.submit(Bench.specification { $0.resources.memory = .gibibytes(1) })
            try await bench.until(id, "it waits") { $0.message.hasPrefix("Waits for memory") }
            return id
        case .waitingForItsRetry:
            let id = try await bench.running(Bench.specification { $0.retries.limit = 1 })
            bench.host.end(bench.key(id), .exited(code: 1))
            try await bench.until(id, "it waits") { $0.state == .queued }
            return id
        case .starting:
            let gate = bench.host.hold(.start)
            let id = try await bench.submit()
            await gate.reached()
            defer { gate.open() }
            try await bench.propose(.job(.requestCancel(job: id, grace: .zero, by: Bench.user, time: bench.time.now)))
            return id
        case .pulling:
            // Nobody opens this gate: the start ends because it is given up.
            let gate = bench.host.hold(.start)
            let id = try await bench.submit()
            await gate.reached()
            return id
        case .running: return try await bench.running()
        case .stubborn:
            let id = try await bench.running()
            bench.host.fail(.stop, "runc does not answer", "runc does not answer")
            return id
        case .freezing, .dumping, .storing, .stoppingWithACheckpoint:
            let id = try await bench.running()
            let gate =
                switch place {
                case .freezing: bench.host.hold(.freeze)
                case .dumping: bench.host.hold(.dump)
                default: bench.images.holdStoring()
                }
            let stops = place == .stoppingWithACheckpoint
            try await bench.propose(
                .checkpoint(.requestCheckpoint(job: id, stops: stops, by: Bench.user, time: bench.time.now))
            )
            await gate.reached()
            return id
        case .suspended, .restoring, .waitingForRestoreSpace:
            let id = try await bench.running()
            try await bench.checkpoint(id, stops: true)
            await bench.gone(id)
            if place == .suspended { return id }
            var gate: Gate?
            if place == .restoring {
                gate = bench.host.hold(.restore)
            } else {
                bench.host.failAlways(.makeRestoreFolders, "no room in memory")
            }
            try await bench.propose(
                .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
            )
            if let gate {
                await gate.reached()
            } else {
                try await bench.untilTold(id, .warned)
            }
            return id
        }
    }

    // MARK: The disk

    @Test func `A report is retried until it is durable`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        let full = StorageError(.full, "no space left on the disk")
        bench.store.fail(with: [full, full, full])
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        await bench.gone(id)
        #expect(await bench.controller.storageProblem == nil, "the problem is over and still told")
        #expect(bench.log.text.contains("state.write.failed"))
        await bench.stop()
    }

    @Test func anEndThatWasNotWrittenIsLeftForTheNextAgent() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        let watch = try #require(await bench.controller.runners[id]?.container?.exitWatcher)
        bench.store.fail(with: Array(repeating: StorageError(.full, "no space left on the disk"), count: 100_000))
        bench.host.end(bench.key(id), .exited(code: 0))
        try await Bench.wait { await bench.controller.runners[id]?.container?.exit != nil }
        await bench.stop()
        await watch.value
        #expect(bench.host.container(bench.key(id)) != nil)
    }

    @Test func `A failing disk is reported and no write is lost`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        await bench.advance(5)
        let before = try await bench.store.samples(of: id, from: .epoch, limit: 100).count
        try await bench.store.failNextWrite(of: bench.replica)
        await bench.advance(5)
        #expect(await bench.controller.storageProblem == "State cannot be written: no space left on the disk")
        await bench.advance(5)
        #expect(await bench.controller.storageProblem == nil)
        let after = try await bench.store.samples(of: id, from: .epoch, limit: 100).count
        #expect(after == before + 10, "\(before) points before, \(after) after")
        #expect(try await bench.job(id).progress.ledger.total >= .seconds(15))
        await bench.stop()
    }

    @Test func nothingSecretIsLogged() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification { specification in
                specification.environment = [.init(name: "TOKEN", value: "hunter2")]
                specification.command = ["work", "--password", "swordfish"]
                specification.labels = [.init(key: "note", value: "opensesame")]
                specification.retries.limit = 1
            }
        )
        try await bench.checkpoint(id)
        bench.host.fail(.dump, "CRIU failed")
        try await bench.propose(
            .checkpoint(.requestCheckpoint(job: id, stops: false, by: Bench.user, time: bench.time.now))
        )
        try await bench.until(id, "the checkpoint failed") { $0.request == nil && $0.state == .running }
        await bench.advance(6)
        bench.host.end(bench.key(id), .exited(code: 2))
        try await bench.until(id, "it waits") { $0.state == .queued }
        await bench.stop()
        #expect(bench.log.text.contains("checkpoint.failed"))
        for secret in ["hunter2", "swordfish", "opensesame"] {
            #expect(!bench.log.text.contains(secret))
            #expect(!bench.registry.render().contains(secret))
        }
    }
}
