import ClusterState
import JobModel
import Testing

struct JobWarningTests {
    private func warning(_ text: String, for job: JobID = Bench.id(1)) -> Command {
        .checkpoint(.warnAboutFiles(job: job, text: text, time: Bench.at(22)))
    }

    @Test func aWarningOutlastsARestartThatUsesNoRetry() {
        var bench = Bench.running()
        for second in [10.0, 15] { bench.checkpoint(at: second) }
        bench.exited(.lost, at: 20)
        bench.begin(at: 21)
        for _ in 1...2 { bench.apply(warning("In doubt: /a.")) }
        let failure = RestoreFailure(
            job: bench.job.id,
            incarnation: bench.job.incarnation,
            generation: bench.job.checkpoints.lastGeneration,
            reason: "Files have changed.",
            isDamaged: false,
            hasExternalCause: true,
            code: .checkpointOutdated,
            time: Bench.at(23)
        )
        bench.apply(.checkpoint(.restoreFailed(failure)))
        #expect(
            bench.job.checkpoints.resumption == nil && bench.job.checkpoints.good.isEmpty
                && bench.job.attempts.retriesUsed == 0
        )
        #expect(bench.decisions.last?.cause.code == .checkpointOutdated)
        bench.begin(at: 24)
        bench.started(at: 25)
        bench.exited(.exited(code: 0), at: 30)
        #expect(bench.job.state == .completed && bench.job.warnings == ["In doubt: /a."])
        #expect(bench.job.message.hasSuffix(" Warning: In doubt: /a."))
        #expect(bench.decisions.filter { $0.cause.code.rawValue == "filesInDoubt" }.count == 1)
    }

    @Test func onlyTheNewestAreKeptAndLongOnesAreCut() {
        var bench = Bench.running()
        for number in 0...9 { bench.apply(warning(String(repeating: "\(number)", count: 5000))) }
        #expect(String(bench.job.warnings.compactMap(\.first)) == "23456789")
        #expect(bench.job.warnings.allSatisfy { $0.count == 1000 })
    }

    @Test func anArrayHasTheWarningsOfItsTasksAndLaterTasksDoNot() throws {
        var flow = FlowTests()
        flow.submit(try flow.submission("a") { $0.array = .init(indices: .init(count: 8)) })
        try flow.run("a[0]", code: nil)
        let first = try flow["a[0]"].id
        flow.bench.apply(warning("In doubt: /a.", for: first))
        #expect(flow.bench.job.warnings == ["a[0]: In doubt: /a."])
        for index in 0..<8 { try flow.run("a[\(index)]") }
        #expect(flow.bench.job.state == .completed && flow.bench.job.warnings == ["a[0]: In doubt: /a."])
    }

    @Test func oneMemberWarnsAndRestartsItsGang() {
        var bench = GangCheckpointBench()
        for _ in 1...2 { bench.checkpoint() }
        bench.kill(0)
        bench.settle()
        bench.place()
        for number in [0, 1, 2, 0, 1, 2, 0] { bench.step(number) }
        bench.apply(warning("In doubt: /a.", for: bench.members[1].id))
        bench.failRestore(1, hasExternalCause: true, code: .checkpointOutdated)
        bench.settle()
        #expect(bench.resumptions == [nil, nil, nil] && bench.generations.isEmpty)
        bench.run()
        #expect(bench.gang.state == .running && bench.gang.attempts.retriesUsed == 0)
        #expect(bench.gang.warnings == ["In doubt: /a."])
    }

    @Test func failingCheckpointsAreAWarningUntilOneSucceeds() {
        var bench = GangCheckpointBench()
        for expected in [[], ["Its last 2 checkpoints failed, so a crash would lose all its work."]] as [[String]] {
            bench.requestCheckpoint()
            bench.failDump(1)
            #expect(bench.gang.warnings == expected)
        }
        bench.checkpoint()
        #expect(bench.gang.warnings.isEmpty)
    }
}
