import JobModel
import Testing

@testable import ClusterState

extension Doubt {
    static let rows = Doubt(.files, "Rows may repeat", paths: ["/data/rows"])
}

extension Command {
    static func report(_ doubt: Doubt = .rows, of job: JobID = Bench.id(1), at seconds: Double = 22) -> Command {
        .doubt(.reportDoubt(job: job, doubt: doubt, time: Bench.at(seconds)))
    }
}

extension Bench {
    /// A job whose container was lost after a checkpoint, and whose restore has begun.
    static func restoring(_ change: (inout JobSpecification) -> Void = { _ in }) -> Bench {
        var bench = Bench.running(change)
        bench.checkpoint(at: 10)
        bench.exited(.lost, at: 20)
        bench.begin(at: 21)
        return bench
    }

    /// Reports a doubt, and the end of the restore that it stops.
    mutating func doubtRestore() {
        apply(.report())
        let failure = RestoreFailure(
            job: job.id,
            incarnation: job.incarnation,
            generation: job.checkpoints.resumption?.generation ?? job.checkpoints.lastGeneration,
            reason: "it was being stopped",
            isDamaged: false,
            time: Bench.at(23)
        )
        apply(.checkpoint(.restoreFailed(failure)))
    }
}

struct DoubtTests {
    @Test func aJobInDoubtFailsAlthoughItsProgramSucceeds() {
        var bench = Bench.running()
        bench.apply(.report())
        bench.exited(.exited(code: 0), at: 30)
        #expect(bench.job.state == .failed)
        #expect(bench.decisions.last?.cause.code == .resultInDoubt)
        #expect(bench.job.result.doubts?.end == .succeeded)
        #expect(bench.job.message.contains("Rows may repeat: /data/rows."))
        #expect(bench.job.message.contains("`godwit job accept job` completes it"))
        #expect(bench.job.warnings == ["Rows may repeat: /data/rows."])
    }

    @Test func aDoubtEndsARestoreAndUsesNoRetry() {
        var bench = Bench.restoring { $0.retries.limit = 3 }
        bench.doubtRestore()
        #expect(bench.job.state == .failed)
        #expect(bench.job.result.doubts?.end == .stopped)
        #expect(bench.job.attempts.retriesUsed == 0)
        #expect(bench.job.lastExit == .lost)
    }

    @Test func aRunningJobIsStoppedWithACheckpoint() {
        var bench = Bench.running()
        bench.apply(.report())
        #expect(bench.job.task == .checkpoint(bench.job.incarnation, stops: true))
        bench.checkpoint(at: 23)
        #expect(bench.job.state == .failed)
        #expect(bench.job.result.doubts?.end == .stopped)
    }

    @Test func aJobWithoutCheckpointsRunsToItsEnd() {
        var bench = Bench.running { $0.checkpoint.recovery = .restart }
        bench.apply(.report())
        #expect(bench.job.task == .run(bench.job.incarnation))
    }

    @Test func aCancellationTakesPrecedence() {
        var bench = Bench.running()
        bench.apply(.report())
        bench.apply(.job(.requestCancel(job: bench.job.id, grace: .zero, by: Bench.user, time: Bench.at(23))))
        bench.exited(.exited(code: 0), at: 24)
        #expect(bench.job.state == .cancelled)
    }

    @Test func onConflictContinueAcceptsBeforehand() {
        var bench = Bench.restoring { $0.checkpoint.onConflict = .continue }
        bench.apply(.report())
        bench.started(at: 23)
        bench.exited(.exited(code: 0), at: 30)
        #expect(bench.job.state == .completed)
        #expect(bench.job.warnings == ["Rows may repeat: /data/rows."])
    }

    @Test func `Naming a generation accepts the files only when the job waits for that answer`() {
        var bench = Bench.running()
        bench.state.version = 12
        bench.checkpoint(at: 10)
        let generation = bench.job.checkpoints.lastGeneration
        let restore = Command.checkpoint(
            .requestRestore(job: bench.job.id, generation: generation, by: Bench.user, time: Bench.at(11))
        )
        bench.apply(restore)
        #expect(bench.job.result.doubts?.acceptsFiles != true)
        bench.exited(.lost, at: 12)
        bench.begin(at: 13)
        var failure = RestoreFailure(
            job: bench.job.id,
            incarnation: bench.job.incarnation,
            generation: generation,
            reason: "Decide.",
            isDamaged: false,
            time: Bench.at(14)
        )
        failure.hasExternalCause = true
        failure.code = .filesChanged
        bench.apply(.checkpoint(.restoreFailed(failure)))
        bench.apply(restore)
        #expect(bench.job.result.doubts?.acceptsFiles == true)
    }

    @Test func `Accepting a doubt about an older checkpoint accepts no files for the newest`() {
        var bench = Bench.running()
        bench.state.version = 12
        bench.checkpoint(at: 9)
        let older = bench.job.checkpoints.lastGeneration
        bench.checkpoint(at: 10)
        bench.apply(
            .checkpoint(.requestRestore(job: bench.job.id, generation: older, by: Bench.user, time: Bench.at(11)))
        )
        bench.exited(.lost, at: 12)
        bench.begin(at: 21)
        bench.doubtRestore()
        bench.apply(.accept())
        #expect(bench.job.state == .queued)
        #expect(bench.job.result.doubts?.acceptsFiles != true)
    }

    @Test func namingAGenerationAcceptsTheFilesOfThatRestoreOnly() {
        var bench = Bench.running { $0.checkpoint.onConflict = .wait }
        bench.state.version = 12
        bench.checkpoint(at: 10)
        let generation = bench.job.checkpoints.lastGeneration
        bench.apply(
            .checkpoint(.requestRestore(job: bench.job.id, generation: generation, by: Bench.user, time: Bench.at(11)))
        )
        bench.exited(.lost, at: 12)
        bench.begin(at: 13)
        bench.apply(.report(at: 14))
        bench.started(at: 15)
        #expect(bench.job.state == .running)
        bench.exited(.lost, at: 20)
        bench.begin(at: 21)
        bench.doubtRestore()
        #expect(bench.job.state == .failed)
    }

    @Test func acceptedDoubtsNeverDisplaceAnOpenOne() {
        var bench = Bench.running()
        bench.apply(.report())
        for number in 0..<20 { bench.apply(.report(Doubt(.input, "Input \(number)", isAccepted: true))) }
        #expect(bench.job.result.doubts?.all.count == 8)
        #expect(bench.job.isInDoubt)
    }

    @Test func aDependentDoesNotStartAndAnArrayFails() throws {
        var flow = FlowTests()
        flow.submit(try flow.submission("a") { $0.array = .init(indices: .init(count: 2)) })
        flow.submit(try flow.submission("b", after: [("a", .success)]))
        try flow.run("a[0]", code: nil)
        flow.bench.apply(.report(of: try flow["a[0]"].id, at: 0))
        for index in 0..<2 { try flow.run("a[\(index)]") }
        #expect(try flow["a"].state == .failed)
        #expect(try flow["a"].message.contains("`godwit job accept 'a'`"))
        #expect(try flow["b"].state == .cancelled)
        #expect(try flow["b"].message.contains("That result is in doubt"))
    }

    @Test func oneMembersDoubtEndsTheRestoreOfItsGang() {
        var bench = GangCheckpointBench()
        bench.checkpoint()
        bench.kill(0)
        bench.settle()
        bench.place()
        for number in 0..<3 { bench.step(number) }
        bench.apply(.doubt(.reportDoubt(job: bench.members[1].id, doubt: .rows, time: bench.now)))
        bench.settle()
        #expect(bench.gang.state == .failed)
        #expect(bench.gang.result.doubts?.end == .stopped)
        #expect(bench.gang.attempts.retriesUsed == 0)
        #expect(bench.gang.warnings == ["Rows may repeat: /data/rows."])
    }

    @Test func aGangInDoubtFailsAlthoughAllMembersSucceed() {
        var bench = GangCheckpointBench { $0.checkpoint.recovery = .restart }
        bench.apply(.doubt(.reportDoubt(job: bench.members[1].id, doubt: .rows, time: bench.now)))
        for number in 0..<3 { bench.exit(number, .exited(code: 0)) }
        #expect(bench.gang.state == .failed)
        #expect(bench.members.allSatisfy { $0.state == .failed })
    }

    @Test func namesOfRestrictedFilesStayOutOfTheLog() {
        let bench = Bench.running { $0.allowedSites = [SiteID(rawValue: "coast")] }
        let command = bench.state.command(reporting: .rows, of: bench.job.id, at: Bench.at(3))
        #expect(!"\(command)".contains("/data/rows"))
    }
}
