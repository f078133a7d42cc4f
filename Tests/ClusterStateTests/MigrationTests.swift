import JobModel
import ClusterState
import Testing

extension Bench {
    /// Three nodes; job 1 runs on the first since second 2.
    static func onThreeNodes(_ change: (inout JobSpecification) -> Void = { _ in }) -> Bench {
        var bench = Bench()
        for number in 1...3 { bench.apply(.node(.registerNode(registration(number) { _ in }))) }
        bench.submit(specification("job", change))
        bench.apply(.job(.assign(job: id(1), node: nodeID(1), reason: "It fits.", time: at(0.5))))
        bench.apply(.job(.begin(job: id(1), node: nodeID(1), time: at(1))))
        bench.started()
        return bench
    }

    func order(to node: Int, by user: UserID? = user, at seconds: Double = 10) -> Command {
        .migration(
            .beginMigration(
                MigrationOrder(
                    job: Self.id(1),
                    to: Self.nodeID(node),
                    by: user,
                    reason: "ada asked.",
                    time: Self.at(seconds)
                )
            )
        )
    }

    var number: UInt64 { job.migrations.lastNumber ?? 0 }

    func prepared(at seconds: Double = 11) -> Command {
        .migration(.migrationPrepared(job: Self.id(1), number: number, time: Self.at(seconds)))
    }

    func handOver(consumed: Duration? = .seconds(7), isLazy: Bool = false, at seconds: Double = 12) -> Command {
        .migration(
            .handOver(
                job: Self.id(1),
                number: number,
                handover: Migration.Handover(
                    frozen: Self.at(seconds - 0.2),
                    downtime: .milliseconds(200),
                    bytes: .mebibytes(64),
                    isLazy: isLazy,
                    consumed: consumed
                ),
                time: Self.at(seconds)
            )
        )
    }

    func failed(_ reason: String = "CRIU failed.", at seconds: Double = 13) -> Command {
        .migration(.migrationFailed(job: Self.id(1), number: number, reason: reason, time: Self.at(seconds)))
    }

    func releaseLocks() -> Command { .migration(.releaseLocks(job: Self.id(1), number: number, time: Self.at(12.1))) }

    func task(_ node: Int) -> MigrationTask? { job.migrationTask(on: Self.nodeID(node)) }
}

/// Live migration, in which two nodes never own a job at once.
struct MigrationTests {
    private static let (one, two) = (Incarnation(rawValue: 1), Incarnation(rawValue: 2))

    @Test func aMigrationPassesThroughAllPhases() {
        var bench = Bench.onThreeNodes()
        bench.apply(bench.order(to: 2))
        #expect(bench.task(2) == .prepare && bench.task(1) == nil && bench.task(3) == nil)
        #expect(bench.job.occupiedNodes == [Bench.nodeID(1), Bench.nodeID(2)])
        bench.apply(bench.prepared())
        #expect(bench.task(1) == .handOver(Self.one) && bench.task(2) == .await && bench.job.state == .running)
        bench.apply(bench.handOver())
        #expect(bench.job.state == .migrating && bench.job.node == Bench.nodeID(2))
        #expect(bench.task(1) == .hold(Self.one) && bench.task(2) == .receive(Self.two))
        #expect(bench.job.verdict(on: Self.one, at: Bench.nodeID(1), migration: bench.number) == .handedOver)
        #expect(bench.state.jobsLeft(on: Bench.nodeID(1)).count == 1)
        bench.apply(.job(.started(job: Bench.id(1), incarnation: Self.two, time: Bench.at(12.3))))
        #expect(bench.job.state == .running && bench.task(1) == .hold(Self.one) && bench.task(2) == .drain(Self.two))
        bench.apply(
            .migration(
                .migrationDrained(job: Bench.id(1), number: bench.number, sent: .mebibytes(20), time: Bench.at(12.4))
            )
        )
        #expect(bench.job.migrations.current == nil && bench.state.jobsLeft(on: Bench.nodeID(1)).isEmpty)
        #expect(bench.job.progress.ledger.total == .seconds(7))
        #expect(bench.job.verdict(on: Self.one, at: Bench.nodeID(1), migration: bench.number) == .released)
        let told = bench.decisions.filter { $0.kind == .migrated }.map(\.sentence)
        #expect(told.first == "Migrated from node n1 to node n2; the downtime was 0.50 s.")
        #expect(told.last?.contains("64 MiB of memory and files were sent as 20 MiB") == true)
    }

    @Test func theDowntimeIncludesTheWaitForPages() {
        var bench = Bench.onThreeNodes()
        bench.apply(bench.order(to: 2))
        bench.apply(bench.prepared())
        bench.apply(bench.handOver(isLazy: true))
        #expect(bench.refusal(bench.releaseLocks()) != nil, "the source still has the memory")
        bench.apply(.job(.started(job: Bench.id(1), incarnation: Self.two, time: Bench.at(12.3))))
        let drained = MigrationCommand.migrationDrained(
            job: Bench.id(1),
            number: 1,
            sent: .zero,
            pageWait: .seconds(3),
            time: Bench.at(20)
        )
        #expect(drained.requiredVersion == 11)
        bench.apply(.migration(drained))
        #expect(abs((bench.job.migrations.lastMeasured?.downtime.inSeconds ?? 0) - 3.5) < 0.001)
        #expect(bench.decisions.last?.sentence.contains("total downtime was 3.5") == true)
    }

    @Test(arguments: [true, false])
    func afterItsLocksAreReleasedTheSourceRestoresItsDump(succeeds: Bool) {
        let three = Incarnation(rawValue: 3)
        var bench = Bench.onThreeNodes()
        bench.apply(bench.order(to: 2))
        bench.apply(bench.prepared())
        #expect(bench.refusal(bench.releaseLocks())?.code == .stale)
        bench.apply(bench.handOver())
        bench.apply(bench.releaseLocks())
        let failure = bench.failed()
        bench.apply(failure)
        #expect(bench.task(1) == .receive(three) && bench.task(2) == nil)
        #expect(bench.job.verdict(on: Self.one, at: Bench.nodeID(1), migration: 1) == .released)
        #expect(bench.refusal(failure)?.code == .stale)
        if succeeds {
            bench.apply(.job(.started(job: Bench.id(1), incarnation: three, time: Bench.at(14))))
            #expect(bench.job.state == .running && bench.job.node == Bench.nodeID(1))
            #expect(
                bench.job.progress.ledger.total == .seconds(7)
                    && bench.job.migrations.failed?.nodes == [Bench.nodeID(2)]
            )
        } else {
            bench.apply(bench.failed(at: 14))
            #expect(bench.job.state == .queued)
        }
        #expect(bench.job.migrations.current == nil)
    }

    @Test func aMigrationCanBeAbortedBeforeTheHandover() {
        var bench = Bench.onThreeNodes()
        for isPrepared in [false, true] {
            bench.apply(bench.order(to: 2))
            if isPrepared { bench.apply(bench.prepared()) }
            bench.apply(
                .migration(
                    .abortMigration(
                        job: Bench.id(1),
                        number: bench.number,
                        reason: "it has no room",
                        declinedBy: Bench.nodeID(2),
                        time: Bench.at(12)
                    )
                )
            )
            #expect(
                bench.job.state == .running && bench.job.migrations.current == nil && bench.job.incarnation == Self.one
            )
            // A late command of an aborted migration is refused, even during the next migration.
            let late = bench.handOver()
            #expect(bench.refusal(late)?.code == .stale)
            bench.apply(bench.order(to: 3))
            bench.apply(bench.prepared())
            #expect(bench.refusal(late)?.code == .stale)
            bench.apply(.job(.adopted(job: Bench.id(1), incarnation: Self.one, time: Bench.at(13))))
            #expect(bench.job.migrations.current == nil, "an agent that was restarted hands nothing over")
        }
        #expect(bench.job.migrations.failed?.nodes == [Bench.nodeID(2)])
        #expect(!bench.job.mayMigrate(at: Bench.at(13)) && bench.job.mayMigrate(at: Bench.at(400)))
    }

    @Test func aFailedDestinationReturnsTheJobAndItsIncarnationIsNotReused() {
        var bench = Bench.onThreeNodes()
        bench.apply(bench.order(to: 2))
        bench.apply(bench.prepared())
        bench.apply(bench.handOver())
        let abort = Command.migration(
            .abortMigration(
                job: Bench.id(1),
                number: bench.number,
                reason: "too late",
                declinedBy: nil,
                time: Bench.at(12)
            )
        )
        #expect(bench.refusal(abort)?.code == .conflict)
        bench.apply(bench.failed())
        #expect(bench.job.state == .running && bench.job.node == Bench.nodeID(1) && bench.job.incarnation == Self.one)
        #expect(bench.job.progress.ledger.total == .seconds(7) && bench.job.progress.ledger.current == .seconds(7))
        #expect(bench.job.verdict(on: Self.one, at: Bench.nodeID(1), migration: bench.number) == .isOurs)
        let stale = Command.job(.started(job: Bench.id(1), incarnation: Self.two, time: Bench.at(14)))
        #expect(bench.refusal(stale)?.code == .stale)
        bench.apply(bench.order(to: 3, at: 20))
        bench.apply(bench.prepared(at: 21))
        bench.apply(bench.handOver(at: 22))
        #expect(bench.job.incarnation == Incarnation(rawValue: 3))
    }

    @Test func aLostDestinationGivesTheJobBack() {
        var bench = Bench.onThreeNodes()
        bench.apply(bench.order(to: 2))
        bench.apply(bench.prepared())
        bench.apply(bench.handOver())
        bench.apply(.node(.nodeLost(node: Bench.nodeID(2), reason: "silent", time: Bench.at(60))))
        #expect(bench.job.state == .running && bench.job.node == Bench.nodeID(1) && bench.job.incarnation == Self.one)
    }

    @Test func theDestinationKeepsTheJobIfTheSourceIsLost() {
        var bench = Bench.onThreeNodes()
        bench.apply(bench.order(to: 2))
        bench.apply(bench.prepared())
        bench.apply(bench.handOver())
        bench.apply(.node(.nodeLost(node: Bench.nodeID(1), reason: "silent", time: Bench.at(60))))
        #expect(bench.job.state == .migrating && bench.job.migrations.current?.isSourceLost == true)
        var other = bench
        bench.apply(.job(.started(job: Bench.id(1), incarnation: Self.two, time: Bench.at(61))))
        #expect(bench.job.state == .running && bench.job.node == Bench.nodeID(2))
        other.apply(other.failed(at: 61))
        #expect(other.job.state == .queued && other.decisions.last?.kind == .restarted)
    }

    @Test func aCancelledJobRunsNowhere() {
        var bench = Bench.onThreeNodes()
        bench.apply(bench.order(to: 2))
        bench.apply(bench.prepared())
        bench.apply(bench.handOver())
        bench.apply(.job(.requestCancel(job: Bench.id(1), grace: .seconds(5), by: Bench.user, time: Bench.at(13))))
        #expect(bench.job.state == .stopping && bench.job.migrations.current == nil)
        #expect(bench.job.verdict(on: Self.one, at: Bench.nodeID(1), migration: 1) == .released)
        bench.exited(.lost, at: 14)
        #expect(bench.job.state == .cancelled)
    }

    @Test func impossibleMigrationsAreRefused() {
        var bench = Bench.onThreeNodes()
        #expect(bench.refusal(bench.order(to: 1))?.message.contains("runs on node n1 already") == true)
        #expect(bench.refusal(bench.order(to: 9))?.code == .notFound)
        bench.apply(.node(.cordon(node: Bench.nodeID(2), by: Bench.user, time: Bench.at(3))))
        #expect(bench.refusal(bench.order(to: 2))?.message.contains("cordoned") == true)
        bench.apply(bench.order(to: 3))
        #expect(bench.refusal(bench.order(to: 3))?.message.contains("migrating from n1 to n3") == true)
    }

    @Test func undrainingAbortsTheMigrationsOfTheDrain() {
        var bench = Bench.onThreeNodes()
        bench.apply(.node(.drain(node: Bench.nodeID(1), restartsJobs: false, by: Bench.user, time: Bench.at(9))))
        bench.apply(bench.order(to: 2, by: nil))
        bench.apply(.node(.undrain(node: Bench.nodeID(1), by: Bench.user, time: Bench.at(11))))
        #expect(bench.job.migrations.current == nil && bench.job.state == .running)
    }
}
