import ClusterState
import JobModel
import Testing

/// The job has checkpoint 1 in a backup, and took checkpoint 2 afterwards.
struct UnknownCheckpointTests {
    private var bench = Bench.running()
    private let newer: CatalogEntry

    init() {
        bench.register(1)
        bench.checkpoint(at: 10)
        var later = bench
        later.checkpoint(at: 20, consumed: .seconds(15))
        newer = later.job.checkpoints.catalog[later.job.checkpoints.catalog.count - 1]
        bench.state.begin(Recovery(lineage: 7, node: Bench.node, time: Bench.at(30)), member: 9)
    }

    private var adoption: Command {
        .checkpoint(.adoptCheckpoints(.init(job: Bench.id(1), entries: [newer], by: Bench.user, time: Bench.at(500))))
    }

    private func verdict(of job: Int = 1, taken: Double = 20, wasKnown: Bool = true) -> DataVerdict {
        bench.state.verdict(
            onCheckpoint: newer.generation,
            of: Bench.id(job),
            taken: Bench.at(taken),
            on: Bench.node,
            wasKnown: wasKnown
        )
    }

    @Test mutating func `Only what the state has dropped counts as deleted`() {
        #expect(verdict() == .unknown)
        #expect(verdict(of: 2, wasKnown: false) == .unknown)
        #expect(verdict(of: 2) == .deleted)
        let job = bench.job
        bench.apply(.checkpoint(.beginCheckpoint(job: job.id, incarnation: job.incarnation, time: Bench.at(200))))
        bench.apply(
            .checkpoint(
                .checkpointFailed(
                    job: job.id,
                    generation: newer.generation,
                    reason: "",
                    isInterrupted: true,
                    time: Bench.at(201)
                )
            )
        )
        #expect(verdict() == .unknown, "its number was given out again")
        #expect(verdict(taken: 200) == .deleted)
    }

    @Test mutating func `A job whose listed checkpoint is gone waits for the adoption, and resumes`() {
        bench.exited(.lost, at: 40)
        let first = bench.job.checkpoints.catalog[0].generation
        bench.apply(
            .checkpoint(.checkpointDamaged(job: Bench.id(1), generation: first, reason: "gone", time: Bench.at(41)))
        )
        #expect(bench.job.state == .suspended)
        bench.apply(adoption)
        #expect(bench.job.checkpoints.resumption?.generation == newer.generation)
        #expect(bench.job.progress.ledger.total == .seconds(15))
        #expect(verdict() == .wanted)
        _ = bench.refusal(adoption)
    }

    @Test func `Job numbers skip ahead`() { #expect(bench.state.lastJobNumber >= 1_000_000) }
}
