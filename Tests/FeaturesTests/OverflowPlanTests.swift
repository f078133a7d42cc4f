import ClusterState
import JobModel
import Placement
import Testing

@testable import AWSOverflow

/// Calls go to AWS when they would be late, within the budget, and never with restricted data.
struct OverflowPlanTests {
    private struct Bench {
        static let start = Timestamp(seconds: 1_700_000_000)
        static let node = NodeID(rawValue: "node1")
        static func at(_ seconds: Double) -> Timestamp { start + .seconds(seconds) }

        var state = ClusterState()

        @discardableResult
        mutating func apply(_ command: Command) -> Acceptance? {
            let outcome = state.apply(command)
            #expect(outcome.refusal == nil)
            return outcome.acceptance
        }

        @discardableResult
        mutating func plan(at seconds: Double) -> [Command] {
            let commands = Placement.plan(state, suspects: [], now: Self.at(seconds))
            for command in commands { apply(command) }
            return commands
        }
    }

    private var bench = Bench()
    private var plan = OverflowPlan()
    private static let function = JobID(rawValue: "job1aaaaaaaa")

    private var calls: [JobRecord] { Array(bench.state.jobs(in: .children(of: Self.function))) }
    private var places: [CallPlace?] { calls.map { $0.specification.function?.remotePlace } }
    private var first: JobRecord? { bench.state.job(Self.function.child(1)) }

    /// One node that runs one call of 10 s at a time.
    ///
    /// A call in Lambda sets aside 2 dollars, and costs 1 a minute.
    private mutating func begin(
        calls count: Int,
        deadline: Int = 600,
        offer changeOffer: (inout AWSOffer) -> Void = { _ in },
        _ change: (inout JobSpecification) -> Void
    ) {
        var offer = AWSOffer()
        offer.places = [.lambda, .batch]
        offer.monthBudget = 100
        offer.lambdaPrice = 60
        changeOffer(&offer)
        var node = NodeRegistration(
            node: Bench.node,
            member: 1,
            site: SiteID(rawValue: "north"),
            address: "10.0.0.1:7420",
            vcpus: 4,
            memory: .gibibytes(8),
            time: Bench.start
        )
        node.labels = [offer.label]
        bench.apply(.node(.registerNode(node)))
        var job = JobSpecification(name: "pose", kind: .batch, image: .rootArchive(path: "/r.tar"))
        job.resources.cpus = 4
        job.scheduling.timeLimit = .seconds(60)
        job.objective = .cpuTime(amount: .seconds(40), frame: .seconds(deadline))
        job.function = FunctionSettings()
        job.function?.runOn = CallPlace.allCases
        change(&job)
        var submission = Submission(
            id: Self.function,
            specification: job,
            submitter: UserID(rawValue: "ada"),
            time: Bench.start
        )
        bench.apply(.function(.applyFunction(submission, skipped: nil)))
        submission.specification = job.call(FunctionCall(inputs: []))
        let origin = FunctionCommand.Origin.trigger(objects: [], names: [], backlog: 0)
        let add = FunctionCommand.addCall(
            function: Self.function,
            version: 1,
            call: submission,
            origin: origin,
            time: Bench.start
        )
        for _ in 0..<count { bench.apply(.function(add)) }
    }

    private mutating func pass(at moments: Double...) {
        for seconds in moments {
            for command in plan.commands(bench.state, now: Bench.at(seconds)) { bench.apply(command) }
        }
    }

    /// Runs the first call between two moments, and returns its usage.
    @discardableResult
    private mutating func runFirst(from start: Double, to end: Double, _ exit: ContainerExit) throws -> [UsageRecord] {
        let call = try #require(first)
        bench.apply(.job(.started(job: call.id, incarnation: call.incarnation, time: Bench.at(start))))
        let exited = JobCommand.exited(
            job: call.id,
            incarnation: call.incarnation,
            exit: exit,
            consumed: nil,
            time: Bench.at(end)
        )
        return bench.apply(.job(exited))?.usage ?? []
    }

    @Test(arguments: [(600, 0), (50, 5)])
    mutating func onlyTheCallsThatWouldBeLateLeave(deadline: Int, leaving: Int) {
        begin(calls: 10, deadline: deadline) { _ in }
        bench.apply(.job(.assign(job: Self.function.child(1), node: Bench.node, reason: "", time: Bench.start)))
        pass(at: 0)
        #expect(places.allSatisfy { $0 == nil }, "the scheduler has not had its turn")
        pass(at: 1, 2)
        #expect(places.count { $0 == .lambda } == leaving)
        #expect(calls.count { !$0.occupiedNodes.isEmpty } == 1)
    }

    @Test mutating func aCallWaitsForAFullClusterWhileAWSCanMakeUpForIt() {
        begin(calls: 1, deadline: 100) { _ in }
        pass(at: 0, 59)
        #expect(places == [nil])
        pass(at: 61)
        #expect(places == [.lambda])
    }

    @Test mutating func aTimeLimitLeadsToTheNextPlaceAndThenFailsTheCall() throws {
        let killed = ContainerExit.signalled(number: 9, isOutOfMemory: false)
        begin(calls: 1) { _ in }
        let id = Self.function.child(1)
        bench.apply(.job(.assign(job: id, node: Bench.node, reason: "", time: Bench.start)))
        bench.apply(.job(.begin(job: id, node: Bench.node, time: Bench.start)))
        try runFirst(from: 0, to: 60, killed)
        bench.plan(at: 61)
        #expect(first?.assignedNode == nil)
        pass(at: 61)
        #expect(places == [.lambda])
        try runFirst(from: 62, to: 122, killed)
        pass(at: 123)
        #expect(places == [.batch])
        try runFirst(from: 130, to: 190, killed)
        #expect(first?.state == .failed)
        #expect(first?.attempts.retriesUsed == 0)
        #expect(first?.callPlace == .batch)
    }

    @Test mutating func aCallFailsIfNoNodeOffersItsNextPlace() throws {
        begin(calls: 1, offer: { $0.places = [.lambda] }, { $0.function?.runOn = [.lambda, .batch] })
        pass(at: 0)
        try runFirst(from: 1, to: 61, .signalled(number: 9, isOutOfMemory: false))
        #expect(first?.state == .failed)
    }

    @Test mutating func aCallThatAWSFailsReturnsToTheCluster() throws {
        begin(calls: 1, deadline: 20) { $0.function?.runOn = [.cluster, .lambda] }
        pass(at: 0, 1)
        try runFirst(from: 2, to: 3, .notStarted(reason: "the key has expired"))
        pass(at: 4, 6)
        bench.plan(at: 6)
        #expect(places == [nil])
        #expect(first?.assignedNode == Bench.node)
    }

    @Test mutating func theBudgetSetsTheTimeLimitAsideAndChargesTheRunTime() throws {
        begin(calls: 3, offer: { $0.monthBudget = 4.6 }, { $0.function?.runOn = [.lambda] })
        pass(at: 0)
        #expect(places == [.lambda, .lambda, nil])
        #expect(calls.last?.reportedWait?.code == .awsUnavailable)
        let usage = try runFirst(from: 1, to: 31, .exited(code: 0))
        #expect(usage.map(\.site) == ["aws"])
        #expect(usage.map(\.amounts.cost) == [0.5])
        pass(at: 32)
        #expect(places == [.lambda, .lambda])
        #expect(bench.state.remoteSpending(at: Bench.at(32)).spent == 0.5)
        #expect(bench.state.remoteSpending(at: Bench.at(31 * 86400)).spent == 0)
    }

    @Test mutating func aLostAttemptIsChargedInFull() throws {
        begin(calls: 1) { $0.function?.runOn = [.lambda] }
        pass(at: 0)
        try runFirst(from: 1, to: 2, .lost)
        #expect(bench.state.remoteSpending(at: Bench.at(2)).spent == 2)
        #expect(first?.awaitsRemotePlace == true)
    }

    @Test mutating func aNodeRelaysOnlySoManyCalls() {
        begin(calls: 3, offer: { $0.atOnce = 2 }, { $0.function?.runOn = [.batch] })
        pass(at: 0, 1)
        #expect(places == [.batch, .batch, nil])
    }

    @Test mutating func otherAccountsSpendNothing() {
        begin(calls: 1, offer: { $0.accounts = ["botany"] }, { $0.function?.runOn = [.lambda] })
        pass(at: 0)
        #expect(places == [nil])
    }

    @Test mutating func restrictedDataStaysEvenIfTheLeaderErrs() throws {
        begin(calls: 1, deadline: 20) { $0.allowedSites = [SiteID(rawValue: "north")] }
        pass(at: 0, 1, 2)
        #expect(places == [nil])
        let call = try #require(first)
        let send = FunctionCommand.sendCall(
            job: call.id,
            place: .lambda,
            node: Bench.node,
            attempt: RemoteAttempt(call.specification, in: .lambda, AWSOffer()),
            reason: "it is late",
            time: Bench.at(3)
        )
        #expect(bench.state.apply(.function(send)).refusal?.code == .conflict)
    }
}
