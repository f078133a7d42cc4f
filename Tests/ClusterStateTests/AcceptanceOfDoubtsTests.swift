import ClusterState
import JobModel
import Testing

extension Command {
    static func accept(_ job: JobID = Bench.id(1), at time: Timestamp = Bench.at(40)) -> Command {
        .doubt(.acceptDoubts(Continuation(job: job, by: Bench.user, time: time)))
    }

    static func complete(_ job: JobID = Bench.id(1), at time: Timestamp = Bench.at(41)) -> Command {
        .doubt(.completeAccepted(job: job, time: time))
    }
}

struct AcceptanceOfDoubtsTests {
    private func succeededInDoubt() -> Bench {
        var bench = Bench.running()
        bench.apply(.report())
        bench.exited(.exited(code: 0), at: 30)
        return bench
    }

    @Test func aJobThatHadSucceededCompletes() {
        var bench = succeededInDoubt()
        #expect(bench.job.stateReason?.code == .resultInDoubt)
        _ = bench.refusal(.complete())
        bench.apply(.accept())
        bench.apply(.complete())
        #expect(bench.job.state == .completed)
        #expect(bench.job.stateReason == nil)
        #expect(bench.job.warnings == ["Rows may repeat: /data/rows."])
        _ = bench.refusal(.accept())
    }

    @Test func aStoppedJobContinuesFromItsCheckpointOnce() {
        var bench = Bench.restoring()
        bench.doubtRestore()
        _ = bench.refusal(
            .checkpoint(.continueJob(Continuation(job: bench.job.id, by: Bench.user, time: Bench.at(39))))
        )
        bench.apply(.accept())
        #expect(bench.job.checkpoints.resumption?.generation == bench.job.checkpoints.lastGeneration)
        bench.begin(at: 41)
        bench.apply(.report(at: 42))
        bench.started(at: 43)
        #expect(bench.job.task == .run(bench.job.incarnation))
        #expect(!bench.job.accepts(.rows), "another crash is another doubt")
    }

    @Test func aStoppedJobWithoutACheckpointStartsAgain() {
        let missing = Doubt(.input, "It lacks a submodule", paths: ["theme"])
        var bench = Bench()
        bench.submit()
        bench.begin()
        bench.apply(.report(missing))
        bench.exited(.notStarted(reason: "it was being stopped"), at: 23)
        #expect(bench.job.mayRunAgain, "its file journal must wait for the user's word")
        bench.apply(.accept())
        bench.begin(at: 41)
        bench.apply(.report(missing, at: 42))
        bench.started(at: 43)
        bench.exited(.exited(code: 0), at: 50)
        #expect(bench.job.state == .completed)
    }

    @Test func anOrdinaryFailureCannotBeAccepted() {
        var bench = Bench.running()
        bench.exited(.exited(code: 1), at: 30)
        #expect(bench.refusal(.accept())?.message.contains("is not in doubt") == true)
    }

    @Test func theRecordStaysOutOfTheArchiveForAWeek() {
        var bench = succeededInDoubt()
        #expect(bench.state.count(of: .archivable) == 0)
        bench.apply(.job(.prune(time: Bench.at(30 + 7 * 86400))))
        #expect(bench.state.count(of: .archivable) == 1)
        _ = bench.refusal(.accept(at: Bench.at(31 + 7 * 86400)))
    }

    @Test func anArrayAndAWaitingDependentFollowTheirTask() throws {
        var flow = FlowTests()
        flow.submit(try flow.submission("a") { $0.array = .init(indices: .init(count: 2)) })
        flow.submit(try flow.submission("b", after: [("a", .success)]) { $0.ifNever = .wait })
        try flow.run("a[0]", code: nil)
        let task = try flow["a[0]"]
        flow.bench.apply(.job(.started(job: task.id, incarnation: task.incarnation, time: flow.time)))
        flow.bench.apply(.report(of: task.id, at: 0))
        for index in 0..<2 { try flow.run("a[\(index)]") }
        flow.bench.apply(.job(.archive))
        #expect(try flow["b"].isGated)
        flow.bench.apply(.accept(task.id))
        flow.bench.apply(.complete(task.id))
        #expect(try flow["a"].state == .completed)
        #expect(try !flow["b"].isGated)
    }

    @Test func aGangCompletesWithItsMembers() {
        var bench = GangCheckpointBench { $0.checkpoint.recovery = .restart }
        bench.apply(.doubt(.reportDoubt(job: bench.members[1].id, doubt: .rows, time: bench.now)))
        for number in 0..<3 { bench.exit(number, .exited(code: 0)) }
        bench.apply(.accept(at: bench.now))
        bench.apply(.complete(at: bench.now))
        #expect(bench.gang.state == .completed)
        #expect(bench.members.map(\.state) == [.completed, .completed, .completed])
    }

    @Test func aGangContinuesFromItsCheckpoint() {
        var bench = GangCheckpointBench()
        bench.apply(.doubt(.reportDoubt(job: bench.members[1].id, doubt: .rows, time: bench.now)))
        bench.settle()
        #expect(bench.gang.state == .failed)
        bench.apply(.accept(at: bench.now))
        #expect(bench.resumptions == [1, 1, 1])
        bench.run()
        #expect(bench.gang.state == .running)
    }
}
