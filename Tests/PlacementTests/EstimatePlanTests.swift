import JobModel
import ClusterState
import Placement
import Testing

/// One node with 4 vCPUs; all jobs have the same command, and so share their history.
struct EstimatePlanTests {
    private var bench = Bench()

    init() { bench.node(1) }

    private static func specification(_ number: Int, due seconds: Int?) -> JobSpecification {
        var job = JobSpecification(name: "fit-\(number)", kind: .batch, image: .rootFolder(path: "/r"))
        job.resources.cpus = 4
        job.scheduling.timeLimit = .seconds(2000)
        job.objective = seconds.map { .deadline(frame: .seconds($0)) }
        return job
    }

    /// Submits a job, and starts it if the scheduler places it.
    private mutating func submit(_ number: Int, due: Int? = nil, by user: UserID = Bench.user, at seconds: Double) {
        let job = Self.specification(number, due: due)
        let submission = Submission(id: Bench.id(number), specification: job, submitter: user, time: Bench.at(seconds))
        bench.apply(.job(.submit(submission)))
        bench.plan(at: seconds)
        bench.run(number, at: seconds)
    }

    private func job(_ number: Int) throws -> JobRecord { try #require(bench.state.job(Bench.id(number))) }

    private mutating func end(_ id: JobID, fails: Bool = false, at seconds: Double) throws {
        let incarnation = try #require(bench.state.job(id)).incarnation
        let exit = ContainerExit.exited(code: fails ? 1 : 0)
        let time = Bench.at(seconds)
        bench.apply(.job(.exited(job: id, incarnation: incarnation, exit: exit, consumed: .seconds(400), time: time)))
    }

    /// Gives the history one run of 400 s of CPU time.
    private mutating func completeFirstRun() throws {
        submit(1, at: 0)
        try end(Bench.id(1), at: 100)
    }

    private mutating func report(_ fraction: Double, of number: Int, after used: Int, at seconds: Double) throws {
        let progress = ReportedProgress(
            first: .init(fraction: 0, cpuTime: .zero, runTime: .zero),
            latest: .init(fraction: fraction, cpuTime: .seconds(used), runTime: .seconds(used) / 4)
        )
        let record = try job(number)
        var reading = LedgerReading(job: record.id, incarnation: record.incarnation, consumed: .seconds(used))
        reading.progress = progress
        bench.apply(.job(.ledger(readings: [reading], time: Bench.at(seconds))))
    }

    /// Runs the first pass of a new leader, and returns the number of its commands.
    @discardableResult
    private mutating func estimate(at seconds: Double) -> Int {
        var plan = EstimatePlan()
        let commands = plan.commands(bench.state, now: Bench.at(seconds))
        for command in commands { bench.apply(command) }
        return commands.count
    }

    private var submittedEstimate: WorkEstimate? {
        bench.state.estimated(Self.specification(9, due: 600), of: Bench.user, at: Bench.at(110)).estimate
    }

    @Test mutating func `The history outlives records, and is removed with its user`() throws {
        try completeFirstRun()
        let later = Bench.at(30 * 86400)
        bench.apply(.job(.prune(time: later)))
        #expect(bench.state.job(Bench.id(1)) == nil)
        #expect(submittedEstimate?.cpuTime.expected == .seconds(400))
        let root = UserID(rawValue: "root")
        bench.apply(.user(.disableUser(Bench.user, isDisabled: true, by: root, time: later)))
        bench.apply(.user(.removeUser(UserRemoval(of: Bench.user, by: root, time: later))))
        #expect(bench.state.runHistory == RunHistory())
    }

    @Test mutating func `Runs from before state format 11 count`() throws {
        bench = Bench()
        bench.node(1) { $0.speaks = 10 }
        try completeFirstRun()
        #expect(!bench.state.has(.workEstimates))
        #expect(submittedEstimate?.runs == 1)
        bench.node(1)
        #expect(bench.state.has(.workEstimates))
        #expect(submittedEstimate?.runs == 1)
    }

    @Test mutating func `A failed run gives no estimate`() throws {
        submit(1, at: 0)
        try end(Bench.id(1), fails: true, at: 100)
        #expect(submittedEstimate == nil)
    }

    @Test mutating func `Without an estimate a deadline overtakes nobody`() throws {
        submit(1, at: 0)
        submit(2, at: 1)
        submit(3, due: 600, at: 2)
        try end(Bench.id(1), fails: true, at: 10)
        bench.plan(at: 10)
        #expect(bench.place(of: 2) != nil)
        #expect(bench.place(of: 3) == nil)
    }

    @Test mutating func `Progress admits a running job once`() throws {
        submit(1, due: 600, at: 0)
        let before = estimate(at: 1)
        #expect(before == 0)
        try report(0.1, of: 1, after: 40, at: 10)
        estimate(at: 10)
        #expect(try job(1).hasAdmittedDeadline)
        #expect(try job(1).specification.estimate?.cpuTime.expected == .seconds(400))
        let after = estimate(at: 11)
        #expect(after == 0)
    }

    @Test mutating func `A growing estimate cannot take what another job was guaranteed`() throws {
        try completeFirstRun()
        for number in [2, 3] {
            submit(number, due: 300, at: 100)
            estimate(at: 100)
            #expect(try job(number).hasAdmittedDeadline)
        }
        // 1,000 s would fit on the node alone.
        try report(0.1, of: 3, after: 100, at: 125)
        estimate(at: 125)
        #expect(try job(2).hasAdmittedDeadline)
        #expect(try job(3).admission?.verdict == .infeasible)
    }

    @Test mutating func `An account that has used less goes first`() throws {
        try completeFirstRun()
        submit(2, at: 100)
        submit(3, due: 5000, at: 101)
        submit(4, by: UserID(rawValue: "bob"), at: 102)
        #expect(submittedEstimate == nil)
        estimate(at: 110)
        try end(Bench.id(2), at: 200)
        bench.plan(at: 200)
        #expect(bench.place(of: 3) == nil)
        #expect(bench.place(of: 4) != nil)
        estimate(at: 201)
        #expect(try job(3).hasAdmittedDeadline)
    }

    @Test mutating func `A quota applies to an estimated deadline`() throws {
        try completeFirstRun()
        let account = ShareAccount(name: AccountID(rawValue: "ada"), quota: Quota(jobs: 1))
        bench.apply(.share(.setAccountShare(account, by: Bench.user, time: Bench.at(100))))
        submit(2, at: 100)
        submit(3, due: 600, at: 101)
        estimate(at: 102)
        bench.plan(at: 102)
        #expect(try job(3).admission?.verdict == .infeasible)
        #expect(bench.place(of: 3) == nil)
    }
}
