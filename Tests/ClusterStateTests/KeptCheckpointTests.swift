import JobModel
import Testing

@testable import ClusterState

struct KeptCheckpointTests {
    private static let week = JobRecord.checkpointKeepTime.inSeconds
    private static let killed = ContainerExit.signalled(number: 9, isOutOfMemory: false)
    private var flow = FlowTests()
    private var state: ClusterState { flow.bench.state }

    init() throws {
        flow.bench.state.version = 12
        var limits = StateLimits()
        limits.endedJobs = 0
        flow.bench.apply(.job(.configure(limits)))
    }

    private func continuation(of name: String, _ change: (inout Continuation) -> Void = { _ in }) throws -> Command {
        var request = Continuation(job: try flow[name].id, by: Bench.user, time: Bench.at(100))
        change(&request)
        return .checkpoint(.continueJob(request))
    }

    private mutating func start(_ name: String, at seconds: Double = 0) throws {
        let id = try flow[name].id
        flow.bench.apply(.job(.begin(job: id, node: Bench.node, time: Bench.at(seconds))))
        flow.bench.apply(.job(.started(job: id, incarnation: try flow[name].incarnation, time: Bench.at(seconds))))
    }

    private mutating func checkpoint(_ name: String, at seconds: Double) throws {
        let job = try flow[name]
        let time = Bench.at(seconds)
        flow.bench.apply(.checkpoint(.beginCheckpoint(job: job.id, incarnation: job.incarnation, time: time)))
        var entry = flow.bench.entry(at: seconds)
        entry.generation = job.checkpoints.lastGeneration.next
        flow.bench.apply(.checkpoint(.checkpointRecorded(job: job.id, entry: entry, time: time)))
    }

    private mutating func exit(_ name: String, _ exit: ContainerExit, at seconds: Double = 60) throws {
        let job = try flow[name]
        let time = Bench.at(seconds)
        flow.bench.apply(
            .job(.exited(job: job.id, incarnation: job.incarnation, exit: exit, consumed: nil, time: time))
        )
    }

    /// Starts a job, takes two checkpoints, and ends it at second 60.
    private mutating func run(_ name: String, until end: ContainerExit = .exited(code: 1)) throws {
        try start(name)
        try checkpoint(name, at: 10)
        try checkpoint(name, at: 50)
        try exit(name, end)
    }

    @Test(
        arguments: [
            (killed, "1 --from-checkpoint --time-limit 1m`"), (.exited(code: 0), nil),
        ] as [(ContainerExit, String?)]
    )
    mutating func onlyAJobThatDoesNotCompleteKeepsItsLastCheckpoint(end: ContainerExit, advice: String?) throws {
        flow.submit(try flow.submission("a") { $0.scheduling.timeLimit = .seconds(60) })
        try run("a", until: end)
        #expect(try flow["a"].checkpoints.good.map(\.generation.rawValue) == (advice == nil ? [] : [2]))
        #expect(try flow["a"].message.contains("`godwit job restart \(advice ?? "")") == (advice != nil))
    }

    @Test mutating func aKeptCheckpointIsDeletedAfterSevenDays() throws {
        flow.submit(try flow.submission("a"))
        try run("a")
        flow.bench.apply(.job(.prune(time: Bench.at(Self.week + 59))))
        #expect(try flow["a"].keepsCheckpoint)
        flow.bench.apply(.job(.prune(time: Bench.at(Self.week + 60))))
        #expect(state.retiringCheckpoints.count == 2)
        #expect(flow.bench.refusal(try continuation(of: "a"))?.message.contains("it has no checkpoint") == true)
    }

    @Test mutating func theTimeLimitOfAContinuedJobCountsFromItsCheckpoint() throws {
        flow.submit(try flow.submission("a") { $0.scheduling.timeLimit = .seconds(60) })
        try run("a", until: Self.killed)
        var options = try flow["a"].specification.scheduling
        options.timeLimit = .seconds(30)
        flow.bench.apply(
            try continuation(of: "a") {
                $0.scheduling = options
                $0.memory = .gibibytes(2)
            }
        )
        try flow.expect(ready: "a", "a", says: "Waits to resume from checkpoint 2")
        try start("a", at: 200)
        #expect(try flow["a"].latestEnd == Bench.at(230))
        #expect(try flow["a"].memoryLimit == .gibibytes(2))
        try exit("a", .exited(code: 0), at: 220)
        #expect(try flow["a"].state == .completed)
        #expect(try flow["a"].checkpoints.good.isEmpty)
    }

    @Test mutating func aNewJobOfTheSameNameLeavesTheCheckpoint() throws {
        flow.submit(try flow.submission("a"))
        try run("a")
        let command = try continuation(of: "a")
        flow.submit(try flow.submission("a"))
        #expect(flow.bench.refusal(command)?.reason?.code == .nameTaken)
        try flow.cancel("a")
        flow.bench.apply(command)
    }

    @Test mutating func anEndedArrayTakesItsTasksBackWithinItsLimit() throws {
        flow.submit(try flow.submission("a") { $0.array = .init(indices: .init(count: 2), atOnce: 1) })
        try run("a[0]")
        try run("a[1]")
        flow.bench.apply(.job(.archive))
        for task in ["a[0]", "a[1]"] { flow.bench.apply(try continuation(of: task)) }
        try flow.expect(ready: "a[0]", "a", says: "0 done, 0 failed, 2 left")
        try flow.run("a[0]")
        try flow.expect(ready: "a[1]", "a[1]", says: "Waits to resume from checkpoint 2")
        try flow.run("a[1]")
        #expect(try flow["a"].state == .completed)
        #expect(try flow["a"].tasks?[0].exit == .exited(code: 0))
    }

    @Test mutating func anArrayIsArchivedOnceItsCheckpointsHaveExpired() throws {
        flow.submit(try flow.submission("a") { $0.array = .init(indices: .init(count: 1)) })
        try run("a[0]")
        #expect(state.surplusJobCount == 0)
        flow.bench.apply(.job(.prune(time: Bench.at(Self.week + 60))))
        #expect(state.surplusJobCount == 1)
    }

    @Test mutating func aTaskThatWasRestartedSinceIsNotContinued() throws {
        flow.submit(try flow.submission("a") { $0.array = .init(indices: .init(count: 2)) })
        try run("a[0]")
        let command = try continuation(of: "a[0]")
        flow.bench.apply(
            .flow(.restartTasks(job: Bench.id(1), index: 0, onlyFailed: true, by: Bench.user, time: flow.time))
        )
        #expect(flow.bench.refusal(command)?.message.contains("was restarted after this run") == true)
    }

    @Test mutating func aRunThatHasNotEndedStaysInItsSchedule() throws {
        flow.submit(
            try flow.submission("s") {
                $0.schedule = JobSpecification.Schedule(when: "R//PT10M")
                $0.array = .init(indices: .init(count: 2))
            }
        )
        for command in state.dueRuns(at: Bench.start) { flow.bench.apply(command) }
        let task = try #require(state.liveJobs.first { $0.role.isTask }?.id.rawValue)
        try run(task)
        flow.bench.apply(try continuation(of: task))
        try flow.cancel("s")
        #expect(state.liveJobCount == 0)
    }

    @Test mutating func aWaitingDependentFollowsTheContinuedJob() throws {
        flow.submit(try flow.submission("a"))
        flow.submit(try flow.submission("b", after: [("a", .success)]) { $0.ifNever = .wait })
        try run("a")
        flow.bench.apply(try continuation(of: "a"))
        try flow.run("a")
        try flow.expect(ready: "b", "a", says: "completed")
    }

    @Test func aCancelledGangContinuesWithAllItsParts() {
        var bench = GangCheckpointBench()
        bench.checkpoint()
        bench.checkpoint()
        bench.apply(.job(.requestCancel(job: bench.gang.id, grace: .zero, by: Bench.user, time: bench.now)))
        bench.settle()
        #expect(bench.gang.state == .cancelled)
        #expect(bench.members.map { $0.checkpoints.good.map(\.generation.rawValue) } == [[2], [2], [2]])
        bench.apply(.checkpoint(.continueJob(Continuation(job: bench.gang.id, by: Bench.user, time: bench.now))))
        #expect(bench.resumptions == [2, 2, 2])
        bench.run()
        #expect(bench.gang.state == .running)
    }

    @Test func theCheckpointOfAGangExpiresWithAllItsParts() {
        var bench = GangCheckpointBench()
        bench.checkpoint()
        bench.exit(1, .exited(code: 1))
        bench.settle()
        #expect(bench.gang.keepsCheckpoint)
        bench.apply(.job(.prune(time: bench.now + JobRecord.checkpointKeepTime)))
        #expect(bench.state.count(of: .keepingCheckpoint) == 0)
    }

    @Test func theNodeWithTheOnlyKeptCheckpointCannotLeave() {
        var bench = GangCheckpointBench()
        bench.checkpoint(copying: [])
        bench.exit(1, .exited(code: 1))
        bench.settle()
        let departure = NodeDeparture(node: Bench.nodeID(2), by: Bench.user, time: bench.now)
        #expect(bench.state.apply(.node(.nodeLeft(departure))).refusal?.message.contains("only checkpoints") == true)
    }
}
