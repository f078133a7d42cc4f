import JobModel
import ClusterState
import Placement
import Testing

extension Bench {
    /// A job that runs on a node since second 2, with so much work to do by a deadline.
    fileprivate mutating func dueJob(
        _ number: Int,
        on node: Int,
        work: Double,
        within frame: Double,
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) {
        runningJob(number, on: node) {
            $0.resources.cpus = 4
            $0.resources.memory = .mebibytes(100)
            $0.objective = .cpuTime(amount: .seconds(work), frame: .seconds(frame))
            change(&$0)
        }
    }

    /// A job without a deadline that holds memory.
    fileprivate mutating func holder(
        _ number: Int,
        on node: Int,
        _ memory: ByteCount,
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) {
        runningJob(number, on: node) {
            $0.resources.memory = memory
            change(&$0)
        }
    }

    /// A job with a deadline that waits for 6 GiB.
    fileprivate mutating func waitingJob(_ number: Int, weight: Double = 1) {
        job(number, at: 100) {
            $0.weight = weight
            $0.resources.memory = .gibibytes(6)
            $0.objective = .cpuTime(amount: .seconds(60), frame: .seconds(600))
        }
    }

    /// The plan's steps after the grace period.
    fileprivate func rescue(suspects: Set<NodeID> = [], at seconds: Double = 100) -> [RescuePlan.Step] {
        var plan = RescuePlan()
        _ = plan.steps(state, suspects: suspects, now: Self.at(seconds))
        return plan.steps(state, suspects: suspects, now: Self.at(seconds + 6))
    }

    fileprivate static func with(nodes count: Int) -> Bench {
        var bench = Bench()
        for number in 1...count { bench.node(number) }
        return bench
    }
}

struct RescuePlanTests {
    @Test func `The largest memory request takes nothing from an overcommitted node`() {
        var bench = Bench()
        bench.node(1)
        bench.holder(1, on: 1, .gibibytes(6))
        bench.node(1) { $0.memory = .gibibytes(1) }
        bench.job(2, at: 100) {
            $0.resources.memory = ByteCount(rawValue: .max)
            $0.objective = .cpuTime(amount: .seconds(60), frame: .seconds(600))
        }
        #expect(bench.rescue().isEmpty)
    }

    @Test("an overloaded node migrates a job after the grace period")
    func overload() {
        var bench = Bench.with(nodes: 2)
        bench.dueJob(1, on: 1, work: 1000, within: 400)
        bench.dueJob(2, on: 1, work: 1000, within: 400) { $0.resources.memory = .gibibytes(4) }
        var plan = RescuePlan()
        #expect(plan.steps(bench.state, now: Bench.at(100)).isEmpty)
        #expect(plan.steps(bench.state, now: Bench.at(104)).isEmpty)
        let steps = plan.steps(bench.state, now: Bench.at(105))
        // The smaller one has the shorter pause.
        #expect(steps.map(\.job) == [Bench.id(1)])
        #expect(steps.map(\.action) == [.migrate(to: Bench.node(2))])
        #expect(
            steps.first?.reason
                == "Node node1 cannot meet all its deadlines: it lacks 828 s of CPU time. This job is the cheapest to migrate."
                + " It meets its deadline on node node2, after a pause of about 2.0 s for 100 MiB."
        )
    }

    @Test("a job crosses the fastest link, and none that is too slow for its deadline")
    func links() {
        var bench = Bench.with(nodes: 1)
        for number in 2...3 { bench.node(number) { $0.site = SiteID(rawValue: "s\(number)") } }
        for number in 1...2 { bench.dueJob(number, on: 1, work: 1000, within: 400) }
        bench.limit("s2", 10)
        bench.limit("s3", 100)
        #expect(bench.rescue().map(\.action) == [.migrate(to: Bench.node(3))])
        #expect(bench.rescue().first?.reason.contains("9.4 s, at the 100 Mbit/s between the sites,") == true)
        bench.limit("s3", 10)
        #expect(bench.rescue().isEmpty)
        bench.limit("s2", 0)
        #expect(bench.rescue().map(\.action) == [.migrate(to: Bench.node(2))])
        bench.node(4)
        #expect(bench.rescue().map(\.action) == [.migrate(to: Bench.node(4))])
    }

    @Test("a transient overload is forgotten")
    func passing() {
        var bench = Bench.with(nodes: 2)
        bench.dueJob(1, on: 1, work: 1000, within: 400)
        var idleBackoff = bench
        bench.dueJob(2, on: 1, work: 1000, within: 400)
        idleBackoff.apply(.job(.requestCancel(job: Bench.id(1), grace: .zero, by: Bench.user, time: Bench.at(3))))
        var plan = RescuePlan()
        #expect(plan.steps(bench.state, now: Bench.at(100)).isEmpty)
        #expect(plan.steps(idleBackoff.state, now: Bench.at(103)).isEmpty)
        #expect(plan.steps(bench.state, now: Bench.at(106)).isEmpty)
        #expect(!plan.steps(bench.state, now: Bench.at(111)).isEmpty)
    }

    @Test("a node that keeps its deadlines is left alone, however full it is")
    func idleBackoff() {
        var bench = Bench.with(nodes: 2)
        bench.dueJob(1, on: 1, work: 700, within: 400)
        bench.dueJob(2, on: 1, work: 700, within: 400)
        for number in 3...8 { bench.holder(number, on: 1, .gibibytes(1)) }
        #expect(bench.rescue(at: 10).isEmpty)
    }

    @Test("no job migrates unless the destination meets its deadline, including the downtime")
    func noDestination() {
        var full = Bench.with(nodes: 2)
        full.dueJob(1, on: 1, work: 1000, within: 400)
        full.dueJob(2, on: 1, work: 1000, within: 400)
        full.dueJob(3, on: 2, work: 1200, within: 400)
        #expect(full.rescue(at: 70).isEmpty)
        // 3 s of pause are more than is left beside the work.
        var tight = Bench.with(nodes: 2)
        tight.dueJob(1, on: 1, work: 1194, within: 400)
        tight.dueJob(2, on: 1, work: 1194, within: 400)
        #expect(tight.rescue(at: 95).isEmpty)
        #expect(!tight.rescue(at: 90).isEmpty)
        // Suspect nodes are excluded.
        #expect(tight.rescue(suspects: [Bench.node(2)], at: 90).isEmpty)
    }

    @Test("a deadline that is infeasible even alone causes no migration")
    func outOfReach() {
        var bench = Bench.with(nodes: 2)
        bench.dueJob(1, on: 1, work: 4000, within: 400)
        bench.dueJob(2, on: 1, work: 400, within: 400)
        #expect(bench.rescue().isEmpty)
    }

    @Test("a job that has just begun stays, and so does one that cannot be moved")
    func undisturbed() {
        var bench = Bench.with(nodes: 2)
        bench.dueJob(1, on: 1, work: 1000, within: 400)
        bench.dueJob(2, on: 1, work: 1000, within: 400)
        #expect(bench.rescue(at: 40).isEmpty)
        var rules = Bench.with(nodes: 2)
        for number in 1...2 {
            rules.dueJob(number, on: 1, work: 1000, within: 400) { $0.checkpoint.recovery = .fail }
        }
        #expect(rules.rescue().isEmpty)
        var alone = Bench.with(nodes: 1)
        for number in 1...2 { alone.dueJob(number, on: 1, work: 1000, within: 400) }
        #expect(alone.rescue().isEmpty)
    }

    @Test("a failed migration is not retried at once, nor to the node that declined it")
    func declined() {
        var bench = Bench.with(nodes: 3)
        bench.dueJob(1, on: 1, work: 1000, within: 400)
        bench.dueJob(2, on: 1, work: 1000, within: 400) { $0.checkpoint.recovery = .fail }
        guard case .migrate(let first) = bench.rescue().first?.action else {
            Issue.record("nothing moves")
            return
        }
        for command in RescuePlan.commands(bench.rescue(), now: Bench.at(106)) { bench.apply(command) }
        #expect(bench.rescue(at: 107).isEmpty, "it is on its way")
        bench.apply(
            .migration(
                .abortMigration(job: Bench.id(1), number: 1, reason: "No.", declinedBy: first, time: Bench.at(108))
            )
        )
        #expect(bench.rescue(at: 105).isEmpty)
        let again = bench.rescue(at: 114).first?.action
        #expect(again != nil && again != .migrate(to: first))
    }

    @Test("a best-effort job migrates to free capacity for a deadline")
    func moveAside() {
        var bench = Bench.with(nodes: 2)
        bench.holder(1, on: 1, .gibibytes(3))
        bench.holder(2, on: 2, .gibibytes(4))
        bench.waitingJob(3)
        let steps = bench.rescue()
        #expect(steps.map(\.job) == [Bench.id(1)])
        #expect(steps.map(\.action) == [.migrate(to: Bench.node(2))])
        #expect(
            steps.first?.reason
                == "job-3 (job3aaaaaaaa) has a deadline and needs the capacity that this job, which has none, uses on node node1. It migrates to"
                + " node node2, with a pause of about 32 s."
        )
    }

    @Test("without capacity elsewhere, the jobs of least weight are preempted")
    func preemption() {
        var bench = Bench.with(nodes: 2)
        bench.dueJob(1, on: 2, work: 100, within: 4000) { $0.resources.memory = .gibibytes(8) }
        bench.holder(2, on: 1, .gibibytes(3)) { $0.weight = 0.5 }
        bench.holder(3, on: 1, .gibibytes(4)) { $0.weight = 0.1 }
        bench.holder(4, on: 1, .gibibytes(1)) { $0.weight = 1 }
        bench.waitingJob(5)
        let steps = bench.rescue()
        #expect(steps.map(\.job) == [Bench.id(3), Bench.id(2)])
        #expect(steps.allSatisfy { $0.action == .preempt(for: Bench.id(5)) })
        #expect(
            steps.last?.reason.hasSuffix("It is preempted with a checkpoint and resumes when capacity is free.")
                == true
        )
    }

    @Test("no job is preempted for one of less weight, and never a job with a deadline")
    func weights() {
        var bench = Bench.with(nodes: 2)
        bench.holder(1, on: 1, .gibibytes(8)) { $0.weight = 2 }
        bench.dueJob(2, on: 2, work: 100, within: 4000) { $0.resources.memory = .gibibytes(8) }
        bench.waitingJob(3)
        #expect(bench.rescue().isEmpty)
        bench.waitingJob(4, weight: 2)
        #expect(bench.rescue().map(\.job) == [Bench.id(1)])
    }

    @Test("a job that fits somewhere causes no preemption")
    func placed() {
        var bench = Bench.with(nodes: 3)
        bench.holder(1, on: 1, .gibibytes(8))
        bench.holder(2, on: 2, .gibibytes(8))
        bench.waitingJob(3)
        #expect(bench.rescue().isEmpty)
    }

    @Test("the size that counts is the last checkpoint's, once there is one")
    func measured() {
        var bench = Bench.with(nodes: 2)
        bench.dueJob(1, on: 1, work: 1000, within: 400)
        bench.dueJob(2, on: 1, work: 1000, within: 400) { $0.resources.memory = .gibibytes(4) }
        bench.sealed(2, at: 50)
        let steps = bench.rescue()
        #expect(steps.map(\.job) == [Bench.id(2)])
        #expect(steps.first?.reason.hasSuffix("after a pause of about 1.6 s for 64 MiB.") == true)
    }
}
