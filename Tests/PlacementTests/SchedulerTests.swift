import JobModel
import ClusterState
import Queueing
import Testing

@testable import Placement

extension Bench {
    fileprivate mutating func queued(
        _ number: Int,
        cpus: Double = 4,
        runs: Int? = 100,
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) {
        job(number, at: Double(number) / 1000) {
            $0.resources.cpus = VCPUCount(cpus)
            $0.scheduling.timeLimit = runs.map { .seconds($0) }
            change(&$0)
        }
    }

    fileprivate mutating func reserve(from: Double, each: Amounts? = nil) {
        let reservation = Reservation(
            name: .init(rawValue: "r"),
            start: Self.at(from),
            end: Self.at(from + 500),
            nodes: [Self.node(1)],
            each: each
        )
        apply(.share(.reserve(reservation, by: Self.user, time: Self.at(0))))
    }

    fileprivate mutating func limit(jobs: Int) {
        let account = ShareAccount(name: .init(rawValue: "ada"), quota: Quota(jobs: jobs))
        apply(.share(.setAccountShare(account, by: Self.user, time: Self.at(0))))
    }

    /// Plans, and compares the beginnings of the jobs' messages.
    fileprivate mutating func expect(
        at seconds: Double = 1,
        _ heads: String...,
        location: SourceLocation = #_sourceLocation
    ) {
        plan(at: seconds)
        let said = state.liveJobs.map(\.message)
        #expect(said.elementsEqual(heads) { $0.hasPrefix($1) }, "\(said)", sourceLocation: location)
    }
}

struct SchedulerTests {
    private var bench = Bench()

    init() { bench.node(1) }

    @Test func aNewSchedulerEstimatesBesideAnArrayWhoseTaskWaitsForARetry() throws {
        var bench = Bench()
        bench.node(1)
        var array = JobSpecification(name: "array", kind: .batch, image: .rootFolder(path: "/r"))
        var large = array
        large.resources.memory = .gibibytes(100)
        array.retries.limit = 1
        array.array = .init(indices: TaskIndices(count: 5), atOnce: 1)
        var submission = Submission(id: Bench.id(1), specification: array, submitter: Bench.user, time: Bench.start)
        submission.flow = Flow()
        bench.apply(.flow(.submitTogether(first: submission, others: [])))
        bench.plan()
        let task = try #require(bench.state.activeJobs.first).id
        let first = Incarnation(rawValue: 1)
        bench.apply(.job(.begin(job: task, node: Bench.node(1), time: Bench.at(1))))
        bench.apply(
            .job(.exited(job: task, incarnation: first, exit: .exited(code: 1), consumed: nil, time: Bench.at(1)))
        )
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.at(1))
        #expect(scheduler.dryRun(of: large, by: UserID(rawValue: "bob"), limit: 8).estimate != nil)
    }

    @Test mutating func onlyJobsWithSchedulingOptionsWaitForCPU() {
        for (number, cpus, runs) in [(1, 2.0, 100), (2, 4, 100), (3, 1, 200), (4, 1, 50), (5, 4, nil)] {
            bench.queued(number, cpus: cpus, runs: runs)
        }
        bench.expect(
            "Goes",
            "Waits for vCPUs: it needs 4.00",
            "Waits for a job ahead of it: the free capacity on node1 is kept for 'job-2'",
            "Goes",
            "Goes"
        )
    }

    @Test mutating func aQuotaGoesToTheHigherPriority() {
        bench.limit(jobs: 1)
        bench.job(1)
        bench.queued(2, cpus: 1) { $0.scheduling.priority = 1 }
        bench.expect("Waits for its quota: account 'ada' may have 1 job at once. An administrator can raise", "Goes")
    }

    @Test mutating func aReservationIsKeptForItsJobs() {
        bench.reserve(from: 150)
        bench.queued(1, cpus: 1, runs: 200)
        bench.queued(2, cpus: 1)
        bench.queued(3, cpus: 1, runs: nil)
        bench.queued(4, cpus: 1) { $0.scheduling.reservation = .init(rawValue: "r") }
        let kept = "Waits for the end of reservation 'r'"
        bench.expect(kept, "Goes", kept, "Waits for its reservation")
        bench.expect(at: 150, kept, "Goes", kept, "Goes")
        bench.expect(at: 650, "Goes", "Goes", "Goes", "Goes")
    }

    @Test mutating func aReservationEvictsJobsWithTheLeastLoss() {
        bench.queued(1, runs: nil) { $0.constraints.nodes = [Bench.node(1)] }
        bench.queued(2, runs: nil)
        bench.queued(3, runs: nil) { ($0.checkpoint.recovery, $0.constraints.nodes) = (.restart, [Bench.node(1)]) }
        bench.queued(4, runs: 990)
        bench.plan()
        for number in 1...4 { bench.run(number) }
        bench.node(2)
        bench.reserve(from: 1000)
        for (seconds, expected) in [
            (800.0, []), (980, ["preempted with a checkpoint", "migrates to node node2"]), (1000, ["it is stopped"]),
            (1001, []),
        ] {
            let commands = ReservationPlan.commands(bench.state, now: Bench.at(seconds))
            for command in commands { bench.apply(command) }
            #expect(commands.elementsEqual(expected) { "\($0)".contains($1) }, "\(seconds): \(commands)")
        }
    }

    @Test(arguments: [(200, 0), (2000, 1)])
    mutating func aJobThatEndsInTimeIsNotPreempted(runs: Int, steps: Int) {
        bench.queued(1, runs: runs) { $0.resources.memory = .gibibytes(8) }
        bench.plan()
        bench.run(1)
        bench.job(2) {
            $0.resources.memory = .gibibytes(1)
            $0.objective = .cpuTime(amount: .seconds(10), frame: .seconds(600))
        }
        var plan = RescuePlan(gracePeriod: .zero)
        #expect(plan.steps(bench.state, now: Bench.at(100)).count == steps)
    }

    @Test(arguments: [(nil, 8, 1001.0), (5, 6, nil)] as [(Int?, Int, Double?)])
    mutating func tasksWithoutRecordsKeepTheirQueuePosition(atOnce: Int?, started: Int, start: Double?) throws {
        var array = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/r"))
        array.array = .init(indices: try TaskIndices(text: "1-80"), atOnce: atOnce)
        array.resources.cpus = 0.5
        array.scheduling.timeLimit = .seconds(100)
        var submission = Submission(id: Bench.id(1), specification: array, submitter: Bench.user, time: Bench.at(0))
        submission.flow = Flow()
        bench.apply(.flow(.submitTogether(first: submission, others: [])))
        bench.queued(2, cpus: 0.5)
        bench.plan()
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.at(1))
        let forecast = Forecast(scheduler.makeSimulator())
        let starts = [1, 2].map { forecast[Bench.id($0)]?.start.map { ($0 - Bench.start.seconds).rounded() } }
        #expect(bench.state.activeJobs.count == started && starts == [101, start], "\(starts)")
    }

    /// Some plans are lost, as when a proposal fails.
    @Test(arguments: UInt64(1)...8)
    mutating func aNewLeaderStartsWhatTheOldOneWould(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var scheduler = Scheduler()
        func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        func starts(_ plan: [Command]) -> [Command] {
            plan.filter { if case .job(.assign) = $0 { true } else { false } }
        }
        for number in 2...3 { bench.node(number) }
        bench.reserve(from: 100, each: seed % 2 == 0 ? Amounts(vcpus: 2) : nil)
        for step in 1...60 {
            let now = Bench.at(Double(step * 12))
            let node = Bench.node(1 + below(3))
            bench.queued(step, cpus: Double(1 + below(4)), runs: below(5) == 0 ? nil : 20 + below(90)) {
                $0.resources.memory = .gibibytes(Int64(1 + below(5)))
                $0.scheduling.priority = below(4) / 3
                if below(2) == 0 { $0.scheduling.account = .init(rawValue: "lab") }
            }
            switch below(16) {
            case 0: bench.apply(.node(.cordon(node: node, by: Bench.user, time: now)))
            case 1, 2: bench.apply(.node(.undrain(node: node, by: Bench.user, time: now)))
            case 3: bench.limit(jobs: 1 + below(3))
            default: break
            }
            for job in bench.state.activeJobs where job.latestEnd ?? now + .seconds(below(4)) <= now {
                bench.apply(
                    .job(
                        .exited(
                            job: job.id,
                            incarnation: job.incarnation,
                            exit: .exited(code: 0),
                            consumed: nil,
                            time: now
                        )
                    )
                )
            }
            let suspects: Set = below(8) == 0 ? [node] : []
            scheduler.sync(to: bench.state, suspects: suspects, now: now)
            let plan = scheduler.plan()
            try #require(
                starts(plan) == starts(Placement.plan(bench.state, suspects: suspects, now: now)),
                "step \(step)"
            )
            guard below(6) > 0 else { continue }
            for command in plan { bench.apply(command) }
            for number in 1...step where bench.state.job(Bench.id(number))?.state == .queued {
                bench.run(number, at: Double(step * 12))
            }
        }
    }

    @Test mutating func anUpdatedTaskDoesNotPassItsOptionsToOthers() throws {
        let lab = ShareAccount(name: AccountID(rawValue: "lab"), members: [Bench.user])
        bench.limit(jobs: 1)
        bench.apply(.share(.setAccountShare(lab, by: Bench.user, time: Bench.at(0))))
        var array = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/r"))
        (array.array, array.resources.cpus) = (.init(indices: try TaskIndices(text: "1-80")), 0.5)
        var job = Submission(id: Bench.id(1), specification: array, submitter: Bench.user, time: Bench.at(0))
        job.flow = Flow()
        bench.apply(.flow(.submitTogether(first: job, others: [])))
        var update = JobControl(.update, by: Bench.user, time: Bench.at(0))
        update.account = lab.name
        bench.apply(.steer(.steer(update, jobs: [try bench.state.resolve("a[1]").id])))
        bench.plan()
        #expect(bench.state.activeJobs.count == 2)
    }

    /// The first job has all memory for 100 s, and the second needs it for 50 s before its deadline.
}
