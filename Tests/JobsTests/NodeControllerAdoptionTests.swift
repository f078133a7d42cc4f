import Checkpointing
import JobModel
import ClusterState
import Containers
import ImageStore
import QoS
import Replication
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Telemetry

/// An agent that starts takes over what it finds, whatever the one before it was doing.
@Suite(.timeLimit(.minutes(5)))
struct NodeControllerAdoptionTests {
    static let specification = Bench.specification { specification in
        specification.resources.cpuLimit = 0.5
        specification.resources.memory = .gibibytes(1)
    }

    static func plan(_ key: ContainerKey) -> ContainerPlan {
        ContainerPlan(
            key: key,
            specification: specification,
            allocation: 1,
            cpuLimit: 0.5,
            memoryLimit: .gibibytes(1)
        )
    }

    /// A bench on which an agent has left a job that was starting, or was running when `isRunning`.
    func left(
        isRunning: Bool = true,
        _ specification: JobSpecification = specification
    ) async throws -> (
        Bench, JobID
    ) {
        let bench = Bench()
        let id = bench.newID()
        try await bench.write([
            bench.submission(id, specification), .job(.begin(job: id, node: Bench.node, time: bench.time.now)),
        ])
        if isRunning {
            try await bench.write([
                .job(.started(job: id, incarnation: bench.key(id).incarnation, time: bench.time.now))
            ])
        }
        bench.time.advance(.seconds(60))
        return (bench, id)
    }

    // MARK: Containers

    @Test func aRunningContainerIsTakenOver() async throws {
        let (bench, id) = try await left()
        bench.host.plant(Self.plan(bench.key(id)), consumed: .seconds(30))
        try await bench.start()
        let record = try await bench.job(id)
        #expect(record.state == .running)
        #expect(record.incarnation.rawValue == 1)
        #expect(try await bench.sentences(id, .adopted).count == 1)
        #expect(!bench.host.journal.contains { $0.hasPrefix("start") })
        #expect(await bench.controller.runners[id]?.claim?.memory == .gibibytes(1))
        await bench.advance(6)
        // Every other pass writes it down.
        let total = try await bench.job(id).progress.ledger.total
        #expect(total >= .seconds(32) && total <= .seconds(33), "it is counted on from what it had consumed")
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        await bench.stop()
    }

    @Test func `A frozen container is thawed and gets its limits back`() async throws {
        let (bench, id) = try await left()
        var plan = Self.plan(bench.key(id))
        plan.cpuLimit = nil
        plan.memoryLimit = nil
        bench.host.plant(plan, isFrozen: true)
        try await bench.start()
        let container = try #require(bench.host.container(bench.key(id)))
        #expect(!container.isFrozen)
        #expect(container.quota == 0.5)
        #expect(container.memoryLimit == .gibibytes(1))
        await bench.stop()
    }

    @Test func `Changes between open and run are reconciled`() async throws {
        let (bench, id) = try await left()
        bench.host.plant(Self.plan(bench.key(id)))
        try await bench.start(meanwhile: [
            .job(.requestCancel(job: id, grace: .seconds(3), by: Bench.user, time: bench.time.now))
        ])
        try await bench.until(id, "it was cancelled") { $0.state == .cancelled }
        await bench.stop()
    }

    @Test func aContainerThatEndedMeanwhileIsReported() async throws {
        let (bench, id) = try await left()
        bench.host.plant(Self.plan(bench.key(id)), consumed: .seconds(42), exit: .exited(code: 0))
        try await bench.start()
        let record = try await bench.until(id, "it completed") { $0.state == .completed }
        #expect(record.progress.ledger.total == .seconds(42))
        await bench.gone(id)
        #expect(bench.host.container(bench.key(id)) == nil)
        await bench.stop()
    }

    @Test func aContainerThatFailedMeanwhileIsTriedAgain() async throws {
        var specification = Self.specification
        specification.retries.limit = 1
        let (bench, id) = try await left(specification)
        bench.host.plant(Self.plan(bench.key(id)), exit: .exited(code: 9))
        try await bench.start()
        try await bench.until(id, "it waits for its retry") { $0.state == .queued && $0.attempts.retriesUsed == 1 }
        await bench.gone(id)
        await bench.advance(1)
        try await bench.until(id, "it runs again") { $0.state == .running && $0.incarnation.rawValue == 2 }
        await bench.stop()
    }

    @Test(arguments: [true, false])
    func `A slow removal does not delay other adoptions`(areOwn: Bool) async throws {
        let bench = Bench()
        for number in 0..<3 {
            let id = bench.newID()
            let now = bench.time.now
            bench.host.plant(Self.plan(bench.key(id)), exit: .exited(code: 0))
            guard areOwn else { continue }
            try await bench.write([
                bench.submission(id, Bench.specification("job-\(number)")),
                .job(.begin(job: id, node: Bench.node, time: now)),
                .job(.started(job: id, incarnation: bench.key(id).incarnation, time: now)),
            ])
        }
        let removals = bench.host.hold(.remove)
        async let started: Void = bench.start()
        await removals.reached(3)
        removals.open()
        try await started
        #expect(await bench.replica.state.jobCount(in: .completed) == (areOwn ? 3 : 0))
        #expect(try await bench.host.adopt().isEmpty)
        await bench.stop()
    }

    @Test func aContainerThatIsGoneIsStartedAnew() async throws {
        let (bench, id) = try await left()
        try await bench.start()
        let record = try await bench.until(id, "it runs again") {
            $0.state == .running && $0.incarnation.rawValue == 2
        }
        #expect(record.lastExit == .lost)
        await bench.stop()
    }

    @Test func `A missing container is restored from its checkpoint`() async throws {
        let (bench, id) = try await left()
        try await recordCheckpoint(bench, id, generation: 1, consumed: .seconds(20))
        try await bench.start()
        let record = try await bench.until(id, "it runs on") { $0.state == .running && $0.incarnation.rawValue == 2 }
        #expect(record.progress.ledger.total == .seconds(20))
        #expect(bench.host.container(bench.key(id, 2))?.images != nil)
        await bench.stop()
    }

    @Test func `A job that goes to another node leaves no gauges here`() async throws {
        let (bench, _) = try await beforeArrival()
        try await bench.start()
        // It waits without a node for as long as the only one that it may run on is cordoned.
        let far = NodeID(rawValue: "far")
        try await bench.propose(.node(.cordon(node: far, by: Bench.user, time: bench.time.now)))
        var specification = Bench.iterative("leaves", count: 3)
        specification.constraints.nodes = [far]
        let id = try await bench.submit(specification)
        await bench.advance(5)
        #expect(bench.registry.render().contains(#"job="leaves""#))
        try await bench.replica.propose([
            .node(.undrain(node: far, by: Bench.user, time: bench.time.now)),
            .job(.assign(job: id, node: far, reason: "It fits.", time: bench.time.now)),
        ])
        // The controller hears of it in a task of its own.
        try await Bench.wait { await bench.controller.runtimeStatus(of: id) == nil }
        await bench.advance(5)
        #expect(!bench.registry.render().contains(#"job="leaves""#))
        await bench.stop()
    }

    /// A bench whose agent is to take a job that runs on another node.
    private func beforeArrival() async throws -> (Bench, JobID) {
        let bench = Bench()
        let id = bench.newID()
        let far = NodeID(rawValue: "far")
        let now = bench.time.now
        func registered(_ node: NodeID, _ member: UInt64) -> Command {
            .node(
                .registerNode(
                    NodeRegistration(
                        node: node,
                        member: member,
                        site: SiteID(rawValue: "here"),
                        address: "\(node):7420",
                        vcpus: 2,
                        memory: .gibibytes(4),
                        time: now
                    )
                )
            )
        }
        try await bench.write([
            registered(Bench.node, 1), registered(far, 2),
            bench.submission(id, Self.specification), .job(.assign(job: id, node: far, reason: "It fits.", time: now)),
            .job(.begin(job: id, node: far, time: now)),
            .job(.started(job: id, incarnation: bench.key(id).incarnation, time: now)),
            .migration(
                .beginMigration(MigrationOrder(job: id, to: Bench.node, by: nil, reason: "It is drained.", time: now))
            ),
        ])
        return (bench, id)
    }

    /// A bench whose agent was killed while it restored a job that another node had handed over to it.
    private func cutShort(mayHaveRun: Bool) async throws -> (Bench, JobID) {
        let (bench, id) = try await beforeArrival()
        let now = bench.time.now
        try await bench.write([
            .migration(.migrationPrepared(job: id, number: 1, time: now)),
            .migration(
                .handOver(
                    job: id,
                    number: 1,
                    handover: Migration.Handover(frozen: now, downtime: .milliseconds(200), bytes: .mebibytes(64)),
                    time: now
                )
            ),
        ])
        bench.host.plantCutShort(Self.plan(bench.key(id, 2)), mayHaveRun: mayHaveRun)
        return (bench, id)
    }

    /// A source that knows what its job can use.
    private struct Source: MigrationLink {
        func fetchMigration(
            _ request: MigrationRequest,
            from node: NodeID,
            receiving receive: @escaping @Sendable (MigrationPart) async throws -> Void
        ) async throws {
            try await receive(MigrationPart(facts: MigrationFacts(usableVCPUs: 0.25)))
        }

        func fetchFrames(
            _ request: MigrationRequest,
            from node: NodeID,
            receiving receive: @escaping @Sendable (BufferedFrames) async throws -> Void
        ) async throws {}

        func fetchPages(_ request: PagesRequest, from node: NodeID) async throws -> [DumpPiece] { [] }
    }

    @Test func `The destination knows a job's usable vCPUs before it arrives`() async throws {
        let (bench, id) = try await beforeArrival()
        try await bench.start(link: Source())
        try await bench.until(id, "its move is prepared") { $0.migrations.current?.phase == .prepared }
        #expect(await bench.controller.policyView(try await bench.job(id), in: ClusterState()).width == 0.25)
        await bench.stop()
    }

    @Test func `A host without live migration declines a job, which stays where it is`() async throws {
        let (bench, id) = try await beforeArrival()
        try await bench.start(link: Source(), host: BareHost(bench.host))
        let record = try await bench.until(id, "its migration is declined") { $0.migrations.current == nil }
        #expect(record.state == .running && record.node != Bench.node)
        #expect(record.migrations.failed?.reason == "\(UnsupportedHostFeature.migration)")
        await bench.stop()
    }

    @Test func `A migration continues after an interrupted restore`() async throws {
        let (bench, id) = try await cutShort(mayHaveRun: false)
        try await bench.start()
        let record = try await bench.job(id)
        #expect(record.state == .migrating)
        #expect(record.migrationTask(on: Bench.node) == .receive(bench.key(id, 2).incarnation))
        #expect(bench.host.container(bench.key(id, 2)) == nil, "it is in the way of the next attempt")
        await bench.stop()
    }

    @Test func `A migration does not continue if its container may have run`() async throws {
        let (bench, id) = try await cutShort(mayHaveRun: true)
        try await bench.start()
        // What it did in that moment cannot be taken back.
        try await bench.until(id, "it begins anew") { $0.incarnation.rawValue == 3 || $0.state == .queued }
        await bench.stop()
    }

    @Test func `An interrupted start is repeated`() async throws {
        let (bench, id) = try await left(isRunning: false)
        try await bench.start()
        let record = try await bench.until(id, "it runs") { $0.state == .running }
        #expect(record.incarnation.rawValue == 1, "nothing of it existed, so it is the same start")
        #expect(bench.host.running == [bench.key(id)])
        await bench.stop()
    }

    @Test func `A container whose start was not reported is adopted`() async throws {
        let (bench, id) = try await left(isRunning: false)
        bench.host.plant(Self.plan(bench.key(id)))
        try await bench.start()
        let record = try await bench.until(id, "it runs") { $0.state == .running }
        #expect(record.incarnation.rawValue == 1)
        #expect(!bench.host.journal.contains { $0.hasPrefix("start") })
        await bench.stop()
    }

    @Test func `Stray containers are killed and removed`() async throws {
        let (bench, id) = try await left()
        bench.host.plant(Self.plan(bench.key(id)))
        let stranger = bench.key(JobID(rawValue: "strangeraaaa"))
        bench.host.plant(Self.plan(stranger))
        bench.host.plant(Self.plan(bench.key(bench.newID())), exit: .exited(code: 0))
        try await bench.start()
        #expect(bench.host.running == [bench.key(id)])
        #expect(bench.host.container(stranger) == nil)
        #expect(bench.host.journal.contains("stop \(stranger) \(Duration.zero.text)"))
        await bench.stop()
    }

    @Test func `A container of an older incarnation is not adopted`() async throws {
        let (bench, id) = try await left()
        try await bench.write([
            .job(
                .exited(
                    job: id,
                    incarnation: bench.key(id).incarnation,
                    exit: .lost,
                    consumed: nil,
                    time: bench.time.now
                )
            ), .job(.begin(job: id, node: Bench.node, time: bench.time.now)),
        ])
        bench.host.plant(Self.plan(bench.key(id)))
        try await bench.start()
        try await bench.until(id, "the second runs") { $0.state == .running && $0.incarnation.rawValue == 2 }
        #expect(bench.host.running == [bench.key(id, 2)])
        await bench.stop()
    }

    @Test func aJobThatWasToBeStoppedIsStopped() async throws {
        let (bench, id) = try await left()
        try await bench.write([
            .job(.requestCancel(job: id, grace: .seconds(3), by: Bench.user, time: bench.time.now))
        ])
        bench.host.plant(Self.plan(bench.key(id)), isFrozen: true)
        try await bench.start()
        try await bench.until(id, "it is cancelled") { $0.state == .cancelled }
        #expect(bench.host.journal.contains("stop \(bench.key(id)) \(Duration.seconds(3).text)"))
        await bench.stop()
    }
}
