import JobModel
import ClusterState
import Placement
import Testing

/// Job 9 has an admitted deadline; nodes have 4 vCPUs and 8 GiB.
struct AdmittedDeadlineTests {
    typealias Recovery = JobSpecification.CheckpointRules.Recovery

    var bench = Bench()
    let due = Bench.id(9)

    private mutating func start(_ number: Int, _ change: (inout JobSpecification) -> Void = { _ in }) {
        bench.job(number, change)
        bench.plan()
        bench.run(number)
    }

    /// Three vCPUs on average, for 400 s.
    private mutating func promise(_ number: Int = 9, memory: Int64, as verdict: AdmissionSummary.Verdict = .feasible) {
        var job = JobSpecification(name: "due-\(number)", kind: .batch, image: .rootFolder(path: "/r"))
        job.resources.cpus = 4
        job.resources.memory = .gibibytes(memory)
        job.objective = .cpuTime(amount: .seconds(1200), frame: .seconds(400))
        let admission = AdmissionSummary(verdict: verdict, reason: "")
        let submission =
            Submission(
                id: Bench.id(number),
                specification: job,
                submitter: Bench.user,
                time: Bench.at(3),
                admission: admission
            )
        bench.apply(.job(.submit(submission)))
        bench.plan(at: 3)
        bench.run(number, at: 3)
    }

    private func resize(_ number: Int, pin: Double? = nil, memory: Int64? = nil) -> Command {
        var resize = Resize(job: Bench.id(number), by: Bench.user, time: Bench.at(4))
        resize.allocation = pin.map { .pin(VCPUCount($0)) }
        resize.memory = memory.map { .gibibytes($0) }
        return .job(.requestResize(resize))
    }

    private func steer(_ verb: JobControl.Verb, _ number: Int, timeLimit: Double? = nil) -> Command {
        var steering = JobControl(verb, by: Bench.user, isAdministrator: true, time: Bench.at(4))
        steering.timeLimit = timeLimit.map { .seconds($0) }
        return .steer(.steer(steering, jobs: [Bench.id(number)]))
    }

    /// The job that is blamed for making job 9 late.
    private func cause(_ command: Command) -> JobID? {
        var scheduler = Scheduler()
        var tried = bench
        tried.apply(command)
        scheduler.sync(to: bench.state, now: Bench.at(4))
        guard let broken = scheduler.admittedJob(brokenBy: [command]) else { return nil }
        #expect(broken.admittedJob.id == due)
        return broken.cause.id
    }

    @Test mutating func changesCannotBreakARunningAdmittedDeadline() {
        bench.node(1)
        start(1) { $0.resources.memory = .gibibytes(1) }
        promise(memory: 4)
        #expect(cause(resize(1, pin: 0.5)) == nil)
        #expect(cause(resize(1, pin: 2)) == Bench.id(1))
        #expect(cause(resize(1, memory: 4)) == nil)
        #expect(cause(resize(1, memory: 5)) == Bench.id(1))
        #expect(cause(resize(9, pin: 0.1)) == nil)
    }

    @Test mutating func anUnadmittedDeadlineBlocksNoChange() {
        bench.node(1)
        start(1)
        promise(memory: 4, as: .infeasible)
        #expect(cause(resize(1, pin: 4, memory: 8)) == nil)
    }

    @Test mutating func changesCannotBreakAWaitingAdmittedDeadline() {
        bench.node(1)
        start(1) {
            $0.resources.memory = .gibibytes(4)
            $0.scheduling.timeLimit = .seconds(60)
            $0.checkpoint.recovery = .fail
        }
        start(2) { ($0.resources.memory, $0.checkpoint.recovery) = (.gibibytes(1), .fail) }
        promise(memory: 6)
        #expect(bench.state.job(due)?.state == .queued)
        #expect(cause(steer(.update, 1, timeLimit: 80)) == nil)
        #expect(cause(steer(.update, 1, timeLimit: 200)) == Bench.id(1))
        #expect(cause(steer(.update, 1, timeLimit: 0)) == Bench.id(1))
        #expect(cause(resize(2, memory: 2)) == nil)
        #expect(cause(resize(2, memory: 3)) == Bench.id(2))
        // The first has ended by then.
        #expect(cause(resize(1, pin: 3)) == nil)
        #expect(cause(resize(2, pin: 2)) == Bench.id(2))
    }

    @Test(arguments: [
        (Recovery.fail, 1, false, true), (.restore, 1, false, false), (.fail, 2, false, false), (.fail, 1, true, false),
    ])
    mutating func aPauseMayNotBlockAnAdmittedDeadline(recovery: Recovery, nodes: Int, isHeld: Bool, isRefused: Bool) {
        for node in 1...nodes {
            bench.node(node)
            start(node) {
                ($0.resources.memory, $0.scheduling.timeLimit, $0.checkpoint.recovery) = (
                    .gibibytes(8), .seconds(60), recovery
                )
            }
        }
        promise(memory: 8)
        if isHeld { bench.apply(steer(.hold, 9)) }
        #expect(cause(steer(.pause, 1)) == (isRefused ? Bench.id(1) : nil))
    }

    @Test(arguments: [(0.5, true), (2, false)])
    mutating func aPinnedJobNeitherStartsNorMigratesAtADeadlinesExpense(pin: Double, fits: Bool) {
        bench.node(1)
        promise(memory: 1)
        bench.job(1)
        bench.apply(resize(1, pin: pin))
        bench.plan(at: 4)
        #expect(bench.place(of: 1) == (fits ? Bench.node(1) : nil))
        guard !fits else { return }
        #expect(bench.state.job(Bench.id(1))?.message.contains("admitted deadlines need") == true)
        bench.node(2)
        bench.plan(at: 4)
        bench.run(1, at: 4)
        let order = MigrationOrder(job: Bench.id(1), to: Bench.node(1), by: Bench.user, reason: "", time: Bench.at(4))
        #expect(cause(.migration(.beginMigration(order))) == Bench.id(1))
    }

    @Test mutating func aPinnedJobLeavesAWaitingDeadlineItsVCPUs() {
        bench.node(1)
        start(1) { ($0.resources.memory, $0.scheduling.timeLimit) = (.gibibytes(8), .seconds(60)) }
        promise(memory: 6)
        bench.job(2)
        bench.apply(resize(2, pin: 2))
        bench.plan(at: 4)
        #expect(bench.place(of: 2) == nil)
    }

    @Test mutating func aResumedJobKeepsItsGuaranteeOnlyIfThereIsNoOther() {
        bench.node(1)
        promise(memory: 1)
        #expect(bench.state.guaranteeWithdrawals(forResumed: [due], now: Bench.at(4)).isEmpty)
        promise(8, memory: 1)
        for command in bench.state.guaranteeWithdrawals(forResumed: [due], now: Bench.at(4)) { bench.apply(command) }
        #expect([due, Bench.id(8)].map { bench.state.job($0)?.hasAdmittedDeadline } == [false, true])
    }
}
