import ClusterModel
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

    @Test func workThatIsDoneIsNotDoneAgain() {
        var bench = ended(with: 0)
        #expect(bench.job.state == .failed && bench.job.message.contains("kept in /k"))
        #expect(bench.refusal(.flow(keep(bench.job.incarnation))) != nil)
    }

    @Test func aTryThatFailedDoesNotSpoilTheNext() {
        var bench = ended(with: 1)
        bench.begin(at: 100)
        bench.started(at: 101)
        bench.exited(.exited(code: 0), at: 110)
        #expect(bench.job.state == .completed)
    }
}
