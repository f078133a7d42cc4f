import JobModel
import ClusterState
import Logging
import Placement
import Raft
import Storage
import Synchronization
import Testing
import Transport

@testable import AgentTestSupport
@testable import SubsystemCore
@testable import Cluster
@testable import Gossip
@testable import Jobs
@testable import Replication
@testable import Telemetry

/// What the leader does for all, with a clock that the test moves.
@Suite(.timeLimit(.minutes(5)))
struct LeaderLoopTests {
    private final class Clocks: Sendable {
        private let state = Mutex((now: Timestamp(seconds: 1_700_000_000), steady: ContinuousClock.now))
        var now: Timestamp { state.withLock(\.now) }
        var steady: ContinuousClock.Instant { state.withLock(\.steady) }
        func advance(_ duration: Duration) { state.withLock { $0 = ($0.now + duration, $0.steady + duration) } }
    }

    private struct Rig {
        let clocks: Clocks
        let replica: Replica
        let leadership: Leadership
        let leader: LeaderLoop
    }

    /// A group of one whose list of nodes has others too.
    private static func rig(
        _ others: [String],
        suspects: Set<NodeID> = [],
        controllers: [any LeaderController] = [
            AnnouncementController(), NodeLossController(), PlacementController(), KeyringController(),
        ]
    ) async throws -> Rig {
        let (bench, clocks) = (Bench(), Clocks())
        let replica = try await Replica(
            store: InMemoryStateStore(),
            metrics: AgentMetrics(registry: MetricsRegistry()),
            logger: bench.logger,
            clock: { clocks.steady }
        )
        for (number, name) in (["a"] + others).enumerated() {
            let registration = NodeRegistration(
                node: NodeID(rawValue: name),
                member: name == "a" ? replica.member.rawValue : UInt64(number + 1),
                site: SiteID(rawValue: "coast"),
                address: "\(name):7420",
                vcpus: 4,
                memory: .gibibytes(4),
                time: clocks.now
            )
            #expect(try await replica.propose(.node(.registerNode(registration))).acceptance != nil)
        }
        let leadership = Leadership(
            node: NodeID(rawValue: "a"),
            replica: replica,
            fencing: FencingConfiguration(),
            suspects: { suspects },
            logger: bench.logger,
            now: { clocks.now }
        )
        let leader = LeaderLoop(
            controllers,
            leadership: leadership,
            replica: replica,
            hub: ChangeHub(),
            logger: bench.logger
        )
        return Rig(clocks: clocks, replica: replica, leadership: leadership, leader: leader)
    }

    private static let (b, c) = (NodeID(rawValue: "b"), NodeID(rawValue: "c"))

    @Test func nodeIsLostOnlyAfterItsLeaseExpires() async throws {
        let rig = try await Self.rig(["b", "c"])
        await rig.leader.runAllControllers()
        let delay = FencingConfiguration().lossDelay
        rig.clocks.advance(delay - .seconds(1))
        #expect(await rig.leadership.renew(Self.b) != nil)
        await rig.leader.runAllControllers()
        #expect(await rig.replica.state.nodes.allSatisfy { $0.state == .active })
        rig.clocks.advance(.seconds(2))
        await rig.leader.runAllControllers()
        #expect(await rig.replica.state.node(Self.c)?.state == .lost)
        #expect(await rig.replica.state.node(Self.b)?.state == .active, "counted from its last request")
        #expect(await rig.replica.state.node(NodeID(rawValue: "a"))?.state == .active, "a leader does not lose itself")
    }

    @Test func `Jobs are assigned only as fast as their nodes begin them`() async throws {
        let rig = try await Self.rig(["b", "c"], controllers: [PlacementController()])
        let (bench, size) = (Bench(), AssignmentWindow.size)
        try await rig.replica.propose(
            (0..<2 * size + 10).map { number in
                let job = Bench.specification("job\(number)")
                return .job(
                    .submit(.init(id: bench.newID(), specification: job, submitter: Bench.user, time: rig.clocks.now))
                )
            }
        )
        func assignedAfterPasses() async -> [JobRecord] {
            for _ in 0..<3 { await rig.leader.runAllControllers() }
            return await rig.replica.state.jobs(in: .live).filter { $0.assignedNode != nil }
        }
        let first = await assignedAfterPasses()
        #expect(first.count == size)

        for job in first.prefix(5) {
            let node = try #require(job.assignedNode)
            try await rig.replica.propose(.job(.begin(job: job.id, node: node, time: rig.clocks.now)))
        }
        #expect(await assignedAfterPasses().count == size + 5)

        rig.clocks.advance(AssignmentWindow.timeout)
        for node in [Self.b, Self.c] { _ = await rig.leadership.renew(node) }
        #expect(await assignedAfterPasses().count == 2 * size + 5, "jobs that are never begun block no others")
    }

    @Test(arguments: [false, true])
    func `Alone, the leader's looks may become rare while nothing is to begin`(isScheduled: Bool) async throws {
        let bench = try await Bench.started()
        let leadership = Leadership(
            node: Bench.node,
            replica: bench.replica,
            fencing: FencingConfiguration(),
            suspects: { [] },
            logger: bench.logger,
            now: { bench.time.now }
        )
        let leader = LeaderLoop(
            [],
            leadership: leadership,
            replica: bench.replica,
            hub: bench.hub,
            logger: bench.logger
        )
        _ = try await bench.running(Bench.specification("first") { $0.resources.memory = .gibibytes(3) })
        #expect(await leader.idleWakeScope() == .jobs)
        let second = Bench.specification("second") { job in
            if isScheduled { job.schedule = .init(when: "R//PT1H") } else { job.resources.memory = .gibibytes(3) }
        }
        var submission = Submission(
            id: bench.newID(),
            specification: second,
            submitter: Bench.user,
            time: bench.time.now
        )
        if isScheduled {
            submission.flow = Flow()
            submission.flow?.schedule = ScheduleStatus(due: bench.time.now, zone: nil)
        }
        try await bench.propose(.job(.submit(submission)))
        #expect(await leader.idleWakeScope() == nil)
        #expect(try await Self.rig(["b"]).leader.idleWakeScope() == nil)
        await bench.stop()
    }

    @Test func `A node that has announced a pause is doubted so much later`() async throws {
        let rig = try await Self.rig(["b", "c"])
        #expect(await rig.leadership.renew(Self.b, pause: .seconds(4)) != nil)
        #expect(await rig.leadership.renew(Self.c) != nil)
        rig.clocks.advance(.seconds(7))
        #expect(await rig.leadership.unresponsiveNodes(rig.replica.state) == [Self.c])
        #expect(
            await [rig.leadership.isRenewingLease(Self.b), rig.leadership.isRenewingLease(Self.c)] == [true, false]
        )
        rig.clocks.advance(.seconds(2))
        #expect(await rig.leadership.unresponsiveNodes(rig.replica.state) == [Self.b, Self.c])
    }

    @Test func `A node whose view stands still asks for an update, and then stops renewing until it gets one`() {
        var watch = ViewStreamWatch()
        let fencing = FencingConfiguration()
        var checks: [Bool] = []
        var renewals: [Bool] = []
        for applied: LogIndex in [0, 0, 0, 1, 1] {
            watch.recordGrant(lasting: .seconds(50))
            checks.append(watch.needsCheck(applied: applied, fencing: fencing))
            renewals.append(watch.mayRenew(fencing: fencing))
        }
        #expect(checks == [false, true, true, false, false])
        #expect(renewals == [true, true, false, true, true])
    }

    @Test func aLossIsNotDeclaredAfterARenewalNorInAnotherTerm() async throws {
        let rig = try await Self.rig(["b", "c"])
        let term = try #require(await rig.leadership.syncWithReplica())
        rig.clocks.advance(FencingConfiguration().lossDelay)
        #expect(NodeLossController().steps(try #require(await rig.leadership.view(in: term))).count == 2)
        #expect(await rig.leadership.renew(Self.b) != nil)
        try await rig.leadership.declareLost(Self.b, in: term)
        try await rig.leadership.declareLost(Self.c, in: Term(rawValue: term.rawValue - 1))
        #expect(await rig.replica.state.nodes.allSatisfy { $0.state == .active })
        try await rig.leadership.declareLost(Self.c, in: term)
        #expect(await rig.replica.state.node(Self.c)?.state == .lost)
    }

    /// Writes into the audit how often it has looked; fails while there is no keyring.
    private struct Counting: LeaderController {
        let name = "counting"
        var count = 0

        mutating func steps(_ view: LeaderView) throws -> [LeaderStep] {
            count += 1
            guard view.state.keyring != nil else { throw CancellationError() }
            return [.propose(.trust(.auditEntry(by: name, what: "\(count)", time: view.now)))]
        }
    }

    @Test(arguments: [(0, ["1", "2"]), (1, ["1", "2", "3"])])
    func controllerSeesEarlierStepsAndDiscardsAFailedPass(place: Int, told: [String]) async throws {
        var controllers: [any LeaderController] = [KeyringController()]
        controllers.insert(Counting(), at: place)
        let rig = try await Self.rig(["b"], controllers: controllers)
        for _ in 0..<3 { await rig.leader.runAllControllers() }
        #expect(await rig.replica.state.audit.filter { $0.by == "counting" }.map(\.what) == told)
    }

    @Test func theAnswerNamesTheEndOfTheLogSoThatNothingDecidedBeforeIsMissed() async throws {
        let rig = try await Self.rig(["b"])
        await rig.leader.runAllControllers()
        rig.clocks.advance(FencingConfiguration().lossDelay + .seconds(1))
        await rig.leader.runAllControllers()
        let lost = await rig.replica.status.applied
        let index = try #require(await rig.leadership.renew(Self.b))
        #expect(index >= lost)
    }

    @Test func nothingIsPlacedOnASuspectOrSilentNode() async throws {
        for isDoubted in [true, false] {
            let rig = try await Self.rig(["b"], suspects: isDoubted ? [Self.b] : [])
            await rig.leader.runAllControllers()
            if !isDoubted { rig.clocks.advance(.seconds(5)) }
            for number in 0..<4 {
                let submission = Submission(
                    id: JobID(rawValue: "job\(number)aaaaaaaa"),
                    specification: Bench.specification("job-\(number)"),
                    submitter: Bench.user,
                    time: rig.clocks.now
                )
                try await rig.replica.propose(.job(.submit(submission)))
            }
            await rig.leader.runAllControllers()
            let places = await rig.replica.state.liveJobs.compactMap(\.assignedNode)
            #expect(!places.isEmpty)
            #expect(!places.contains(Self.b), "doubted: \(isDoubted)")
        }
    }

    @Test func aRotationGoesStepByStepSoThatNobodyIsLeftOut() async throws {
        let rig = try await Self.rig(["b"])
        func keyring() async throws -> GossipKeyring {
            let bytes = try #require(await rig.replica.state.keyring).secret.bytes
            return try GossipKeyring.decode(bytes.span)
        }
        await rig.leader.runAllControllers()
        let first = try await keyring()
        #expect(first.keyNumbers.count == 1)
        var next = first
        let number = try next.addRandomKey()
        let stored = StoredKeyring(version: 2, secret: SecretBytes(next.encoded()), time: rig.clocks.now)
        #expect(try await rig.replica.propose(.trust(.setKeyring(stored))).acceptance != nil)
        await rig.leader.runAllControllers()
        #expect(try await keyring().sendingNumber == first.sendingNumber, "not used before all have it")
        rig.clocks.advance(.seconds(10))
        await rig.leader.runAllControllers()
        #expect(try await keyring().sendingNumber == number)
        #expect(try await keyring().keyNumbers.count == 2, "the older one is still understood")
        await rig.leader.runAllControllers()
        #expect(try await keyring().keyNumbers.count == 2)
        rig.clocks.advance(.seconds(10))
        await rig.leader.runAllControllers()
        #expect(try await keyring().keyNumbers == [number])
        rig.clocks.advance(.seconds(60))
        await rig.leader.runAllControllers()
        #expect(await rig.replica.state.keyring?.version == 4)
    }
}
