import JobModel
import ClusterState
import Testing

struct KeptOutputTests {
    private func ended(with code: Int32) -> Bench {
        var bench = Bench.running { ($0.retries.limit, $0.files.output) = (1, JobOutput(.folder(path: "/out"))) }
        bench.apply(.flow(keep(bench.job.incarnation)))
        bench.exited(.exited(code: code), at: 10)
        return bench
    }

    private func keep(_ incarnation: Incarnation) -> FlowCommand {
        .keepOutput(job: Bench.id(1), incarnation: incarnation, sentence: "It is kept in /k.", time: Bench.at(9))
    }

    @Test func aJobWhoseOutputWasNotStoredIsNotRetried() {
        var bench = ended(with: 0)
        #expect(bench.job.state == .failed && bench.job.message.contains("kept in /k"))
        #expect(bench.refusal(.flow(keep(bench.job.incarnation))) != nil)
    }

    private func warn(_ bench: inout Bench, _ sentence: String) {
        let incarnation = bench.job.incarnation
        bench.apply(
            .flow(.warnOfOutput(job: Bench.id(1), incarnation: incarnation, sentence: sentence, time: Bench.at(9)))
        )
    }

    @Test(arguments: [Int32(0), 1])
    func theFinalMessageIncludesAnOutputWarning(code: Int32) {
        var bench = Bench.running { $0.retries.limit = 0 }
        warn(&bench, "No /r.")
        bench.exited(.exited(code: code), at: 10)
        #expect(bench.job.state == (code == 0 ? .completed : .failed))
        #expect(bench.job.result.outputWarning == "No /r." && bench.job.message.hasSuffix(" Warning: No /r."))
    }

    @Test(arguments: [Int32(0), 1])
    func onlyAFailureNamesTheCommandForItsKeptFiles(code: Int32) {
        var bench = Bench.running { $0.retries.limit = 0 }
        bench.apply(.flow(.keepFiles(job: Bench.id(1), time: Bench.at(9))))
        bench.exited(.exited(code: code), at: 10)
        #expect(bench.job.message.contains("`godwit job fetch \(Bench.id(1)) --path PATH`") == (code == 1))
        #expect(bench.refusal(.flow(.keepFiles(job: Bench.id(1), time: Bench.at(11)))) != nil)
    }

    @Test func aRetryClearsAnOutputWarning() {
        var bench = Bench.running { $0.retries.limit = 1 }
        warn(&bench, "No /r.")
        bench.exited(.exited(code: 1), at: 10)
        #expect(bench.job.state == .queued && bench.job.result.outputWarning == nil)
    }

    @Test func unstoredOutputOfAFailedAttemptDoesNotFailTheNext() {
        var bench = ended(with: 1)
        bench.begin(at: 100)
        bench.started(at: 101)
        bench.exited(.exited(code: 0), at: 110)
        #expect(bench.job.state == .completed)
    }
}
