import ClusterState
import JobModel
import Testing

struct StepTests {
    private var bench: Bench

    /// A job whose second step is starting, after an ignored error of the first.
    init() {
        var first = JobStep(image: .rootArchive(path: "/first"))
        first.ignoresError = true
        bench = Bench.running { $0.steps = [first, JobStep(image: .rootArchive(path: "/second"))] }
        bench.checkpoint(at: 3)
        bench.exited(.exited(code: 3), at: 10)
    }

    @Test func theNextStepHasItsOwnImageAndNoEarlierCheckpoint() {
        #expect(bench.job.specification.image == .rootArchive(path: "/second"))
        #expect(bench.job.progress.stepRuns.map(\.exitCode) == [3, nil])
        #expect(bench.job.checkpoints.good.isEmpty)
    }

    @Test mutating func aLossWithoutACheckpointRepeatsAllSteps() {
        bench.started(at: 11)
        bench.exited(.lost, at: 12)
        bench.begin(at: 13)
        #expect(bench.job.specification.image == .rootArchive(path: "/first"))
        #expect(bench.job.progress.stepRuns.count == 1)
    }

    @Test mutating func aStepThatCannotStartFailsTheJob() {
        bench.exited(.notStarted(reason: "no image"), at: 11)
        #expect(bench.job.state == .failed)
    }
}
