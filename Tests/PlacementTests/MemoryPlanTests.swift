import JobModel
import ClusterState
import Placement
import Testing

/// Job 1 starts with 2 GiB on a node of 8 GiB, and may grow to 16 GiB.
struct MemoryPlanTests {
    private var bench = Bench()
    private var job: JobRecord? { bench.state.job(Bench.id(1)) }

    init() {
        bench.node(1)
        let secret = SecretBytes([UInt8](repeating: 1, count: 32))
        bench.apply(.trust(.addCheckpointKey(.init(number: 1, secret: secret, gossipKey: 1, time: Bench.at(0)))))
    }

    private mutating func start(
        _ number: Int = 1,
        gibibytes: Int64 = 2,
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) {
        bench.job(number) {
            $0.resources.memory = .gibibytes(gibibytes)
            $0.resources.maxMemory = .gibibytes(16)
            change(&$0)
        }
        bench.plan()
        bench.run(number)
    }

    private func shortage(of number: Int = 1, mebibytes: Int64 = 2100) -> Command {
        .memory(
            .reportMemoryShortage(
                job: Bench.id(number),
                incarnation: Incarnation(rawValue: 1),
                used: .mebibytes(mebibytes),
                time: Bench.at(10)
            )
        )
    }

    private mutating func exceed(_ number: Int = 1, mebibytes: Int64 = 2100) {
        bench.apply(shortage(of: number, mebibytes: mebibytes))
        grow(at: 10)
    }

    private mutating func grow(at seconds: Double) {
        for command in MemoryPlan.commands(bench.state, now: Bench.at(seconds)) { bench.apply(command) }
    }

    private mutating func end(_ number: Int = 1, _ exit: ContainerExit = .signalled(number: 9, isOutOfMemory: false)) {
        let first = Incarnation(rawValue: 1)
        bench.apply(
            .job(.exited(job: Bench.id(number), incarnation: first, exit: exit, consumed: nil, time: Bench.at(100)))
        )
    }

    private mutating func setQuota(gibibytes: Int64) {
        let account = ShareAccount(name: AccountID(rawValue: "ada"), quota: Quota(memory: .gibibytes(gibibytes)))
        bench.apply(.share(.setAccountShare(account, by: Bench.user, time: Bench.at(0))))
    }

    @Test mutating func aJobGrowsInPlaceAndARepeatedReportIsStale() {
        start()
        exceed()
        #expect(job?.memoryLimit == .mebibytes(3150))
        #expect(job?.resources.memoryShortage == nil)
        #expect(job?.message == "Runs.")
        let repeated = bench.state.apply(shortage())
        #expect(repeated.refusal != nil)
    }

    @Test mutating func aJobGetsNoMoreThanItsMaximum() {
        start { $0.resources.maxMemory = .mebibytes(2200) }
        exceed()
        #expect(job?.memoryLimit == .mebibytes(2200))
    }

    @Test mutating func aJobTakesWhatIsLeftOfItsQuota() {
        setQuota(gibibytes: 4)
        start()
        start(2, gibibytes: 1)
        exceed()
        #expect(job?.memoryLimit == .gibibytes(3))
    }

    @Test mutating func memoryThatWasAssignedMeanwhileIsNotGivenTwice() throws {
        start()
        bench.apply(shortage())
        let planned = try #require(MemoryPlan.commands(bench.state, now: Bench.at(10)).first)
        start(2, gibibytes: 6)
        let outcome = bench.state.apply(planned)
        #expect(outcome.refusal != nil)
    }

    @Test mutating func aJobMigratesFromAFullNodeAndStaysHeldThere() {
        start()
        start(2, gibibytes: 6)
        bench.node(2)
        exceed()
        #expect(job?.migrations.current?.destination == Bench.node(2))
        #expect(job?.memoryLimit == .mebibytes(3150))
        #expect(job?.memoryLimit(of: Incarnation(rawValue: 1)) == .gibibytes(2))
        let time = Bench.at(11)
        bench.apply(.migration(.abortMigration(job: Bench.id(1), number: 1, reason: "no", declinedBy: nil, time: time)))
        #expect(job?.memoryLimit == .gibibytes(2))
        grow(at: 12)
        #expect(job?.request?.isEviction == true)
    }

    @Test mutating func aJobMigratesBeforeItsNodeRunsOutOfMemory() {
        start(gibibytes: 7)
        bench.node(2) { $0.memory = .gibibytes(32) }
        exceed(mebibytes: 7200)
        #expect(job?.migrations.current?.destination == Bench.node(2))
    }

    @Test mutating func oneJobWaitsWithACheckpointAndTheOtherGetsItsMemory() {
        start()
        start(2, gibibytes: 6)
        exceed()
        exceed(2, mebibytes: 6200)
        #expect(bench.state.job(Bench.id(2))?.request == nil)
        bench.sealed(1, at: 11)
        #expect(job?.state == .queued)
        #expect(job?.checkpoints.resumption != nil)
        #expect(job?.memoryLimit == .mebibytes(3150))
        grow(at: 12)
        #expect(bench.state.job(Bench.id(2))?.memoryLimit == .mebibytes(8192 - 819))
    }

    @Test mutating func aJobWithoutCheckpointsWaitsAndThenRestartsWithoutUsingARetry() {
        start { $0.checkpoint.recovery = .restart }
        start(2, gibibytes: 6)
        exceed()
        #expect(job?.state == .running)
        grow(at: 70)
        #expect(job?.state == .stopping)
        end()
        #expect(job?.state == .queued)
        #expect(job?.attempts.retriesUsed == 0)
        #expect(job?.memoryLimit == .gibibytes(4))
    }

    @Test mutating func aJobThatMustNotRunTwiceFails() {
        start { $0.checkpoint.recovery = .fail }
        start(2, gibibytes: 6)
        exceed()
        grow(at: 70)
        end()
        #expect(job?.state == .failed)
    }

    @Test(arguments: [false, true])
    mutating func aJobThatCanNeverGetEnoughFailsWithTheReason(hasQuota: Bool) {
        if hasQuota { setQuota(gibibytes: 2) }
        start()
        exceed(mebibytes: 9000)
        end()
        #expect(job?.state == .failed)
        #expect(job?.lastExit == .signalled(number: 9, isOutOfMemory: true))
        #expect(job?.message.contains(hasQuota ? "quota of account 'ada'" : "largest node") == true)
    }

    @Test mutating func aResizeEndsTheShortage() {
        start()
        bench.apply(shortage())
        let resize = Resize(job: Bench.id(1), memory: .gibibytes(5), by: Bench.user, time: Bench.at(11))
        bench.apply(.job(.requestResize(resize)))
        #expect(job?.resources.memoryShortage == nil)
        #expect(job?.memoryLimit == .gibibytes(5))
    }

    @Test(arguments: [false, true])
    mutating func aLostJobThatCanNeverGetEnoughFailsWithTheReason(hasQuota: Bool) {
        if hasQuota { setQuota(gibibytes: 2) }
        start()
        bench.apply(shortage(mebibytes: hasQuota ? 2100 : 9000))
        end(1, .fenced)
        #expect(job?.state == .failed)
        #expect(job?.message.contains(hasQuota ? "quota of account 'ada'" : "largest node") == true)
    }

    @Test(arguments: [(2, 2048), (3, 2100)] as [(Int64, Int64)])
    mutating func aLostJobIsQueuedWithNoMoreThanItsQuota(quota: Int64, limit: Int64) {
        setQuota(gibibytes: quota)
        start { $0.retries.limit = 1 }
        bench.apply(shortage())
        end(1, .fenced)
        #expect(job?.state == .queued)
        #expect(job?.memoryLimit == .mebibytes(limit))
    }
}
