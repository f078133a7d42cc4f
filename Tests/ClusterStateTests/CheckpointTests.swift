import JobModel
import ClusterState
import Testing

struct CheckpointTests {
    private func generations(_ bench: Bench, _ state: CatalogEntry.State) -> [UInt32] {
        bench.job.checkpoints.catalog.filter { $0.state == state }.map(\.generation.rawValue)
    }

    @Test func theNewestGenerationsAreKept() {
        var bench = Bench.running { $0.checkpoint.generations = 2 }
        for number in 1...4 { bench.checkpoint(at: Double(number * 10)) }
        #expect(generations(bench, .complete) == [3, 4])
        #expect(generations(bench, .retiring) == [1, 2])
        bench.apply(.checkpoint(.checkpointRetired(job: Bench.id(1), generation: CheckpointGeneration(rawValue: 1))))
        #expect(generations(bench, .retiring) == [2])
        #expect(bench.state.retiringCheckpoints.map(\.generation.rawValue) == [2])
        let wanted = Command.checkpoint(
            .checkpointRetired(job: Bench.id(1), generation: CheckpointGeneration(rawValue: 4))
        )
        #expect(bench.refusal(wanted)?.code == .conflict)
    }

    @Test func theIntervalCountsFromTheLastAttempt() {
        var bench = Bench.running { $0.checkpoint.interval = .seconds(30) }
        #expect(bench.job.nextCheckpointDue(now: Bench.at(3)) == Bench.at(32))
        bench.checkpoint(at: 32)
        #expect(bench.job.nextCheckpointDue(now: Bench.at(33)) == Bench.at(62.5))
        bench.apply(
            .checkpoint(.beginCheckpoint(job: Bench.id(1), incarnation: bench.job.incarnation, time: Bench.at(63)))
        )
        #expect(bench.job.nextCheckpointDue(now: Bench.at(64)) == nil)
    }

    @Test func checkpointBackoffDoublesAndASuccessResetsIt() {
        var bench = Bench.running { $0.checkpoint.interval = .seconds(600) }
        func fail(at seconds: Double, isInterrupted: Bool = false) {
            bench.apply(
                .checkpoint(
                    .beginCheckpoint(job: Bench.id(1), incarnation: bench.job.incarnation, time: Bench.at(seconds))
                )
            )
            bench.apply(
                .checkpoint(
                    .checkpointFailed(
                        job: Bench.id(1),
                        generation: bench.job.checkpoints.lastGeneration,
                        reason: "CRIU is missing",
                        isInterrupted: isInterrupted,
                        time: Bench.at(seconds)
                    )
                )
            )
        }
        var pauses: [Int] = []
        for number in 1...5 {
            let moment = Double(number) * 10_000
            fail(at: moment)
            let due = bench.job.nextCheckpointDue(now: Bench.at(moment)) ?? .epoch
            pauses.append(Int((due - Bench.at(moment)).inSeconds))
        }
        #expect(pauses == [1200, 2400, 3600, 3600, 3600])
        bench.checkpoint(at: 60_000)
        #expect(bench.job.nextCheckpointDue(now: Bench.at(60_001)) == Bench.at(60_600.5))
        // An interrupted checkpoint does not count as a failure.
        fail(at: 70_000, isInterrupted: true)
        #expect(bench.job.nextCheckpointDue(now: Bench.at(70_000)) == Bench.at(70_600))
    }

    @Test func aClockSetBackDoesNotDelayACheckpoint() {
        var bench = Bench.running { $0.checkpoint.interval = .seconds(30) }
        bench.checkpoint(at: 3600)
        // The clock was set back: the start is past, the last attempt is to come.
        #expect(bench.job.nextCheckpointDue(now: Bench.at(100)) == Bench.at(32))
        #expect(bench.job.nextCheckpointDue(now: Bench.at(-100)) == Bench.at(-100), "nothing is known: at once")
    }

    @Test func aLostContainerRestoresTheNewestCheckpoint() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.checkpoint(at: 10, consumed: .seconds(8))
        bench.exited(.lost, consumed: .seconds(11), at: 100)
        #expect(bench.job.state == .queued)
        #expect(bench.job.progress.ledger.total == .seconds(8))
        #expect(bench.job.progress.lost == .seconds(3))
        bench.begin(at: 101)
        #expect(bench.job.task == .restore(Incarnation(rawValue: 2), from: CheckpointGeneration(rawValue: 2)))
        bench.started(at: 102)
        #expect(bench.job.state == .running)
        #expect(bench.kinds().suffix(2) == [.restarted, .restored])
        #expect(bench.job.attempts.retriesUsed == 0)
    }

    @Test func aDamagedGenerationFallsBackToThePreviousOne() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.checkpoint(at: 10, consumed: .seconds(8))
        bench.exited(.lost, at: 100)
        bench.begin(at: 101)
        let failure = RestoreFailure(
            job: Bench.id(1),
            incarnation: Incarnation(rawValue: 2),
            generation: CheckpointGeneration(rawValue: 2),
            reason: "pages-1 does not match its checksum.",
            isDamaged: true,
            time: Bench.at(102)
        )
        bench.apply(.checkpoint(.restoreFailed(failure)))
        #expect(bench.job.checkpoints.resumption?.generation == CheckpointGeneration(rawValue: 1))
        #expect(bench.job.progress.ledger.total == .seconds(3))
        #expect(generations(bench, .damaged) == [2])
        #expect(bench.job.message.contains("pages-1 does not match its checksum"))
        bench.begin(at: 103)
        let second = RestoreFailure(
            job: Bench.id(1),
            incarnation: Incarnation(rawValue: 3),
            generation: CheckpointGeneration(rawValue: 1),
            reason: "criu failed.",
            isDamaged: false,
            time: Bench.at(104)
        )
        bench.apply(.checkpoint(.restoreFailed(second)))
        // An undamaged checkpoint may be restorable later, so only the job's owner may give it up.
        #expect(bench.job.checkpoints.resumption?.generation == CheckpointGeneration(rawValue: 1))
        #expect(bench.job.state == .queued && bench.job.attempts.notBefore == Bench.at(106))
        #expect(bench.job.progress.ledger.total == .seconds(3))
        #expect(
            bench.job.message
                == "Waits to resume from checkpoint 1. Checkpoint 1 could not be restored: criu failed. It is retried automatically, at least "
                + "once a minute; `godwit job restore job` retries now, and with --from-beginning restarts the job."
        )
    }

    @Test func undamagedCheckpointsAreRetriedWithBackoff() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.checkpoint(at: 10, consumed: .seconds(8))
        bench.exited(.lost, at: 100)
        var (tried, pauses, moment): ([UInt32], [Double], Double) = ([], [], 101)
        for _ in 1...8 {
            bench.begin(at: moment)
            let generation = bench.job.checkpoints.resumption?.generation ?? .beginning
            tried.append(generation.rawValue)
            let failure = RestoreFailure(
                job: Bench.id(1),
                incarnation: bench.job.incarnation,
                generation: generation,
                reason: "criu failed.",
                isDamaged: false,
                time: Bench.at(moment)
            )
            bench.apply(.checkpoint(.restoreFailed(failure)))
            let next = bench.job.attempts.notBefore.map { ($0 - Bench.start).inSeconds } ?? moment
            pauses.append(next - moment)
            moment = next
        }
        #expect(tried == [2, 1, 2, 1, 2, 1, 2, 1])
        #expect(pauses == [0, 2, 0, 4, 0, 8, 0, 16])
        #expect(bench.job.progress.ledger.total == .seconds(8) && bench.job.progress.lost == .zero)
        #expect(bench.kinds().count { $0 == .warned } == 2, "once for each of them")
    }

    @Test func damageFoundWhileQueuedSelectsAnotherCheckpoint() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.checkpoint(at: 10, consumed: .seconds(8))
        bench.exited(.lost, at: 100)
        bench.apply(
            .checkpoint(
                .checkpointDamaged(
                    job: Bench.id(1),
                    generation: CheckpointGeneration(rawValue: 2),
                    reason: "a bad block.",
                    time: Bench.at(101)
                )
            )
        )
        #expect(bench.job.checkpoints.resumption?.generation == CheckpointGeneration(rawValue: 1))
    }

    @Test func aCheckpointThatStopsSuspendsAndRestoreContinues() {
        var bench = Bench.running()
        bench.apply(.checkpoint(.requestCheckpoint(job: Bench.id(1), stops: true, by: Bench.user, time: Bench.at(5))))
        bench.apply(
            .checkpoint(.beginCheckpoint(job: Bench.id(1), incarnation: bench.job.incarnation, time: Bench.at(5)))
        )
        // The dump ends the container, which its supervisor reports first.
        bench.exited(.signalled(number: 9, isOutOfMemory: false), consumed: .seconds(4), at: 6)
        #expect(bench.job.state == .checkpointing)
        bench.apply(
            .checkpoint(
                .checkpointRecorded(
                    job: Bench.id(1),
                    entry: bench.entry(consumed: .seconds(4), at: 5),
                    time: Bench.at(7)
                )
            )
        )
        #expect(bench.job.state == .suspended)
        #expect(bench.job.progress.ledger.total == .seconds(4))
        #expect(bench.job.progress.lost == .zero)
        #expect(bench.job.task == .none)
        #expect(bench.job.message.contains("godwit job restore job"))
        bench.apply(.checkpoint(.requestRestore(job: Bench.id(1), generation: nil, by: Bench.user, time: Bench.at(20))))
        bench.begin(at: 21)
        bench.started(at: 22)
        #expect(bench.job.state == .running)
        #expect(bench.job.incarnation == Incarnation(rawValue: 2))
    }

    @Test func aStoppingDumpThatFailsLosesTheContainer() {
        var bench = Bench.running()
        bench.checkpoint(at: 3, consumed: .seconds(1))
        bench.apply(.checkpoint(.requestCheckpoint(job: Bench.id(1), stops: true, by: Bench.user, time: Bench.at(5))))
        bench.apply(
            .checkpoint(.beginCheckpoint(job: Bench.id(1), incarnation: bench.job.incarnation, time: Bench.at(5)))
        )
        bench.exited(.signalled(number: 9, isOutOfMemory: false), consumed: .seconds(4), at: 100)
        bench.apply(
            .checkpoint(
                .checkpointFailed(
                    job: Bench.id(1),
                    generation: bench.job.checkpoints.lastGeneration,
                    reason: "no space is left.",
                    isInterrupted: false,
                    time: Bench.at(101)
                )
            )
        )
        #expect(bench.job.state == .queued)
        #expect(bench.job.checkpoints.resumption?.generation == CheckpointGeneration(rawValue: 1))
        #expect(bench.job.request == nil)
    }

    @Test func anExitDuringACheckpointThatKeepsRunningCounts() {
        var bench = Bench.running()
        bench.apply(
            .checkpoint(.beginCheckpoint(job: Bench.id(1), incarnation: bench.job.incarnation, time: Bench.at(5)))
        )
        bench.exited(.exited(code: 0), at: 6)
        #expect(bench.job.state == .completed)
        // The images are complete all the same; nobody needs them.
        bench.apply(.checkpoint(.checkpointRecorded(job: Bench.id(1), entry: bench.entry(at: 5), time: Bench.at(7))))
        #expect(generations(bench, .retiring) == [1])
        #expect(bench.apply(.job(.prune(time: Bench.at(1e7))))?.pruned == [])
        bench.apply(.checkpoint(.checkpointRetired(job: Bench.id(1), generation: CheckpointGeneration(rawValue: 1))))
        #expect(bench.apply(.job(.prune(time: Bench.at(1e7))))?.pruned == [Bench.id(1)])
    }

    @Test func aRunningJobCanBeRestoredToAnEarlierCheckpoint() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.checkpoint(at: 10, consumed: .seconds(8))
        let first = CheckpointGeneration(rawValue: 1)
        bench.apply(
            .checkpoint(.requestRestore(job: Bench.id(1), generation: first, by: Bench.user, time: Bench.at(20)))
        )
        #expect(bench.job.task == .stop(Incarnation(rawValue: 1), grace: .zero))
        bench.exited(.signalled(number: 9, isOutOfMemory: false), consumed: .seconds(12), at: 21)
        #expect(bench.job.state == .queued)
        bench.begin(at: 21)
        #expect(bench.job.task == .restore(Incarnation(rawValue: 2), from: first))
        // A generation that a user named has no fallback.
        let failure = RestoreFailure(
            job: Bench.id(1),
            incarnation: Incarnation(rawValue: 2),
            generation: first,
            reason: "criu failed.",
            isDamaged: false,
            time: Bench.at(22)
        )
        bench.apply(.checkpoint(.restoreFailed(failure)))
        #expect(bench.job.state == .suspended)
        #expect(bench.job.message.contains("Restore another one (2) with `godwit job restore job --generation`."))
    }

    @Test func impossibleRestoresAreRefused() {
        var bench = Bench.running()
        func restore(_ generation: UInt32?) -> Command {
            .checkpoint(
                .requestRestore(
                    job: Bench.id(1),
                    generation: generation.map { CheckpointGeneration(rawValue: $0) },
                    by: Bench.user,
                    time: Bench.at(20)
                )
            )
        }
        #expect(bench.refusal(restore(nil))?.message.contains("no complete checkpoint") == true)
        bench.checkpoint(at: 5)
        bench.checkpoint(at: 10)
        #expect(bench.refusal(restore(9))?.code == .notFound)
        bench.apply(
            .checkpoint(
                .checkpointDamaged(
                    job: Bench.id(1),
                    generation: CheckpointGeneration(rawValue: 1),
                    reason: "bits rotted",
                    time: Bench.at(11)
                )
            )
        )
        #expect(bench.refusal(restore(1))?.message.contains("is damaged: bits rotted. Good ones: 2") == true)
        bench.exited(.exited(code: 0), at: 12)
        #expect(bench.refusal(restore(nil))?.message.contains("has ended") == true)
    }

    @Test func cancellingDuringACheckpointWins() {
        var bench = Bench.running()
        bench.apply(.checkpoint(.requestCheckpoint(job: Bench.id(1), stops: true, by: Bench.user, time: Bench.at(5))))
        bench.apply(
            .checkpoint(.beginCheckpoint(job: Bench.id(1), incarnation: bench.job.incarnation, time: Bench.at(5)))
        )
        let entry = bench.entry(at: 5)
        bench.exited(.signalled(number: 9, isOutOfMemory: false), at: 6)
        bench.apply(.job(.requestCancel(job: Bench.id(1), grace: .zero, by: Bench.user, time: Bench.at(7))))
        #expect(bench.job.state == .cancelled)
        bench.apply(.checkpoint(.checkpointRecorded(job: Bench.id(1), entry: entry, time: Bench.at(8))))
        #expect(bench.job.state == .cancelled)
        #expect(generations(bench, .retiring) == [1])
    }

    @Test func anUnknownOrRepeatedGenerationIsRefused() {
        var bench = Bench.running()
        bench.checkpoint(at: 5)
        let again = Command.checkpoint(
            .checkpointRecorded(job: Bench.id(1), entry: bench.entry(at: 5), time: Bench.at(6))
        )
        #expect(bench.refusal(again)?.code == .stale)
        var future = bench.entry(at: 5)
        future.generation = CheckpointGeneration(rawValue: 9)
        #expect(
            bench.refusal(.checkpoint(.checkpointRecorded(job: Bench.id(1), entry: future, time: Bench.at(6))))?.code
                == .invalid
        )
    }

    // MARK: Blocked restores

    private func obstructed(_ bench: inout Bench, at seconds: Double, _ reason: String = "Port 7 is taken.") {
        let resumption = bench.job.checkpoints.resumption?.generation ?? .beginning
        let failure = RestoreFailure(
            job: Bench.id(1),
            incarnation: bench.job.incarnation,
            generation: resumption,
            reason: reason,
            isDamaged: false,
            hasExternalCause: true,
            time: Bench.at(seconds)
        )
        bench.apply(.checkpoint(.restoreFailed(failure)))
    }

    @Test func aBlockedRestoreLosesNoWorkAndIsRetriedWithBackoff() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.checkpoint(at: 10, consumed: .seconds(8))
        bench.exited(.lost, consumed: .seconds(9), at: 100)
        var pauses: [Double] = []
        var moment = 101.0
        for _ in 1...7 {
            bench.begin(at: moment)
            #expect(bench.job.state == .restoring)
            obstructed(&bench, at: moment)
            #expect(bench.job.state == .queued)
            let next = bench.job.attempts.notBefore ?? .epoch
            #expect(
                bench.refusal(.job(.begin(job: Bench.id(1), node: Bench.node, time: Bench.at(moment))))?.code
                    == .conflict
            )
            pauses.append((next - Bench.at(moment)).inSeconds)
            moment += pauses.last ?? 0
        }
        #expect(pauses == [2, 4, 8, 16, 32, 60, 60])
        #expect(bench.job.checkpoints.resumption?.generation == CheckpointGeneration(rawValue: 2))
        #expect(bench.job.progress.ledger.total == .seconds(8))
        #expect(generations(bench, .complete) == [1, 2])
        #expect(
            bench.job.message
                == "Waits to resume from checkpoint 2. Port 7 is taken. It is retried automatically, at least once a minute; "
                + "`godwit job restore job` retries now, and with --from-beginning restarts the job."
        )
        #expect(bench.kinds().count { $0 == .warned } == 1, "the same cause is told once")
        bench.begin(at: moment)
        obstructed(&bench, at: moment, "The file /out/a is missing.")
        #expect(bench.kinds().count { $0 == .warned } == 2)
        bench.apply(
            .checkpoint(.requestRestore(job: Bench.id(1), generation: nil, by: Bench.user, time: Bench.at(moment + 1)))
        )
        #expect(
            bench.job.attempts.notBefore == nil && bench.job.checkpoints.restoreRetry == nil,
            "who asks does not wait"
        )
        #expect(bench.job.checkpoints.resumption?.origin == .recovery, "if this try fails, others follow as before")
        bench.begin(at: moment + 1)
        // A request during the restore is accepted and changes nothing.
        bench.apply(
            .checkpoint(.requestRestore(job: Bench.id(1), generation: nil, by: Bench.user, time: Bench.at(moment + 1)))
        )
        bench.started(at: moment + 2)
        #expect(bench.job.state == .running && bench.job.progress.ledger.total == .seconds(8))
    }

    @Test func blockersThatDifferOnlyInNumbersAreRecordedOnce() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.exited(.lost, at: 100)
        bench.begin(at: 101)
        obstructed(&bench, at: 101, "It needs 2 GiB, but 1.5 GiB are free.")
        bench.begin(at: 103)
        obstructed(&bench, at: 103, "It needs 2 GiB, but 1.2 GiB are free.")
        #expect(bench.kinds().count { $0 == .warned } == 1)
        #expect(bench.job.message.contains("1.2 GiB"), "the job itself says how it is now")
    }

    @Test func aNamedCheckpointThatIsWaitedForIsNamedInTheRemedy() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.checkpoint(at: 10, consumed: .seconds(8))
        bench.exited(.lost, at: 100)
        let one = CheckpointGeneration(rawValue: 1)
        bench.apply(
            .checkpoint(.requestRestore(job: Bench.id(1), generation: one, by: Bench.user, time: Bench.at(101)))
        )
        bench.begin(at: 102)
        obstructed(&bench, at: 102)
        #expect(bench.job.message.contains("`godwit job restore job --generation 1` retries now"))
    }

    @Test func aSuspendedJobWhoseRestoreIsObstructedWaitsToo() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.exited(.lost, at: 100)
        bench.apply(
            .checkpoint(.requestRestore(job: Bench.id(1), generation: nil, by: Bench.user, time: Bench.at(101)))
        )
        bench.begin(at: 102)
        obstructed(&bench, at: 103)
        bench.apply(.job(.requestCancel(job: Bench.id(1), grace: .zero, by: Bench.user, time: Bench.at(104))))
        #expect(bench.job.state == .cancelled && bench.job.checkpoints.restoreRetry == nil)
    }

    @Test func aNewRestoreRequestRetriesAllCheckpoints() {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        bench.exited(.lost, at: 100)
        let one = CheckpointGeneration(rawValue: 1)
        bench.apply(
            .checkpoint(.requestRestore(job: Bench.id(1), generation: one, by: Bench.user, time: Bench.at(101)))
        )
        bench.begin(at: 102)
        let failure = RestoreFailure(
            job: Bench.id(1),
            incarnation: bench.job.incarnation,
            generation: CheckpointGeneration(rawValue: 1),
            reason: "CRIU failed.",
            isDamaged: false,
            time: Bench.at(103)
        )
        bench.apply(.checkpoint(.restoreFailed(failure)))
        #expect(bench.job.state == .suspended)
        #expect(
            bench.job.message
                == "Checkpoint 1 could not be restored: CRIU failed. `godwit job restore job` tries it again, and with "
                + "--from-beginning restarts the job."
        )
        bench.apply(
            .checkpoint(.requestRestore(job: Bench.id(1), generation: nil, by: Bench.user, time: Bench.at(104)))
        )
        #expect(bench.job.checkpoints.resumption?.generation == CheckpointGeneration(rawValue: 1))
    }

    @Test(arguments: [JobState.running, .queued])
    func aUserCanRestartAJobFromTheBeginning(state: JobState) {
        var bench = Bench.running()
        bench.checkpoint(at: 5, consumed: .seconds(3))
        let anew = Command.checkpoint(
            .requestRestore(
                job: Bench.id(1),
                generation: .beginning,
                by: Bench.user,
                time: Bench.at(200)
            )
        )
        #expect(anew.requiredVersion == 7)
        if state == .queued { bench.exited(.lost, consumed: .seconds(5), at: 100) }
        bench.apply(anew)
        if state == .running {
            bench.exited(.signalled(number: 9, isOutOfMemory: false), consumed: .seconds(5), at: 201)
        }
        #expect(bench.job.state == .queued && bench.job.checkpoints.resumption == nil)
        #expect(bench.job.progress.ledger.total == .zero && bench.job.progress.lost == .seconds(5))
        #expect(generations(bench, .complete).isEmpty, "none of them may come back by itself")
        bench.begin(at: 202)
        #expect(bench.job.task == .start(Incarnation(rawValue: 2)))
    }
}
