import ClusterState
import JobModel
import Testing

struct DeclinedStartTests {
    @Test func aRestoreKeepsItsCheckpointAndIsNotTriedForEver() {
        var bench = Bench.running()
        bench.checkpoint(at: 5)
        bench.exited(.lost, at: 100)
        bench.begin(at: 101)
        let job = bench.job
        bench.apply(
            .job(
                .startDeclined(
                    job: job.id,
                    incarnation: job.incarnation,
                    reason: "x",
                    code: .mountUnavailable,
                    time: Bench.at(102)
                )
            )
        )
        #expect(bench.job.checkpoints.resumption?.generation == job.checkpoints.lastGeneration)
        var seconds = 200.0
        while bench.job.state == .queued, seconds < 2 * 86400 {
            bench.begin(at: seconds)
            let failure = RestoreFailure(
                job: job.id,
                incarnation: bench.job.incarnation,
                generation: job.checkpoints.lastGeneration,
                reason: "Port 7 is taken.",
                isDamaged: false,
                hasExternalCause: true,
                time: Bench.at(seconds)
            )
            bench.apply(.checkpoint(.restoreFailed(failure)))
            seconds += 60
        }
        #expect(seconds > 86400)
        #expect(bench.job.state == .suspended)
        #expect(bench.job.checkpoints.good.count == 1)
    }
}
