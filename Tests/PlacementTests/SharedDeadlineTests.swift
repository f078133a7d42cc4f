import ClusterState
import JobModel
import Placement
import Testing

/// Deadlines of whole arrays and workflows, of scheduled runs, and after `job update`.
struct SharedDeadlineTests {
    var node = ContendedNode()

    private mutating func submitScans(within seconds: Double) {
        let scans = node.submission("scans", tasks: 20, within: seconds)
        node.submit([scans])
    }

    private func update(
        _ name: String,
        frame: Double? = nil,
        cpuTime: Double? = nil,
        runTime: Double? = nil
    ) throws -> ObjectiveChange {
        var change = ObjectiveChange(job: JobID(rawValue: name), by: Bench.user, time: node.time)
        change.frame = frame.map { .seconds($0) }
        change.cpuTime = cpuTime.map { .seconds($0) }
        change.runTime = runTime.map { .seconds($0) }
        change.verdict = try change.admission(in: node.state)
        return change
    }

    @Test(arguments: [(20, 51.25), (3000, 7687.5)])
    func anArrayIsAdmittedOnlyIfAllOfItsTasksFit(tasks: Int, seconds: Double) throws {
        let verdict = try #require(node.verdict(on: [node.submission("a", tasks: tasks, within: 1.2 * seconds)]))
        let end = try #require(verdict.predictedEnd)
        #expect(verdict.verdict == .feasible)
        #expect(abs((end - node.time).inSeconds - seconds) < 0.01)
        #expect(node.verdict(on: [node.submission("a", tasks: tasks, within: seconds)])?.verdict == .infeasible)
    }

    @Test func admissionCountsAtOnce() {
        var array = node.submission("a", tasks: 20, within: 100)
        array.specification.array?.atOnce = 2
        #expect(node.verdict(on: [array])?.verdict == .infeasible)
    }

    @Test(arguments: [(65, 4.0), (500, 1)])
    mutating func anArrayIsOnTimeOnAFullNodeAndTakesOnlyWhatItNeeds(seconds: Int, vcpus: Double) throws {
        node.saturate()
        submitScans(within: Double(seconds))
        node.run(15)
        node.changeLeader()
        node.run(seconds - 15)
        #expect(try node.job("scans").progress.metDeadline == true)
        #expect(node.mostPinned == vcpus)
    }

    @Test mutating func aDistantDeadlineWaitsForItsTurn() throws {
        node.saturate()
        submitScans(within: 86400)
        node.run(20)
        #expect(try node.job("scans").sharedVerdict?.verdict == .feasible)
        #expect(try node.job("scans").firstStarted == nil)
    }

    @Test mutating func laterDeadlinesCannotMakeAnArrayLate() {
        submitScans(within: 65)
        let urgent = node.verdict(on: [node.submission("b", tasks: 8, within: 40)])
        #expect(urgent?.reason.contains("another array") == true)
        #expect(node.verdict(on: [node.submission("b", tasks: 8, within: 100)])?.verdict == .feasible)
        var single = node.submission("single", within: nil).specification
        single.resources.cpus = 4
        single.objective = .cpuTime(amount: .seconds(150), frame: .seconds(50))
        var scheduler = Scheduler()
        scheduler.sync(to: node.state, now: node.time)
        let dryRun = scheduler.dryRun(of: single, by: Bench.user, limit: 100)
        var forecast = SubmissionForecast(AdmissionSummary(verdict: .feasible, reason: ""), dryRun)
        forecast.reviseVerdict(for: single, by: Bench.user, in: node.state, suspects: [], now: node.time)
        #expect(forecast.admission.reason.contains("The admitted deadline of 'scans'"))
    }

    @Test mutating func aBareDeadlineIsAdmittedAfterTheFirstTasks() throws {
        var scans = node.submission("scans", tasks: 20, within: nil)
        scans.specification.setDeadline(after: .seconds(100))
        node.submit([scans])
        #expect(try node.job("scans").sharedVerdict?.verdict == .bestEffort)
        node.run(15)
        #expect(try node.job("scans").sharedVerdict?.verdict == .feasible)
        node.saturate()
        node.run(84)
        #expect(try node.job("scans").progress.metDeadline == true)
    }

    @Test mutating func anArrayThatDeclaresTooLittleIsAtRiskEarly() throws {
        node.work = 20
        submitScans(within: 65)
        node.run(30)
        #expect(try node.job("scans").sharedVerdict?.verdict == .infeasible)
        #expect(!node.state.liveJobs.contains { $0.isGuaranteed })
    }

    @Test mutating func aWorkflowIsAdmittedByItsDependenciesAndIsOnTime() throws {
        node.saturate()
        // Its 100 s of work would take 25 s on four vCPUs, but the three stages take 41 s.
        #expect(node.verdict(on: node.workflow(within: 40))?.verdict == .infeasible)
        let workflow = node.workflow(within: 50)
        node.submit(workflow)
        #expect(throws: Refusal.self) { try update("load", frame: 500) }
        #expect(try update("load", cpuTime: 30).verdict?.verdict == .infeasible)
        node.run(50)
        #expect(try node.job("etl").progress.metDeadline == true)
    }

    @Test(arguments: [nil, 8] as [Int?])
    mutating func aRunIsAdmittedForItsTimeOfDay(tasks: Int?) throws {
        var nightly = node.submission("nightly", tasks: tasks, within: 86400)
        nightly.specification.schedule = .init(when: "0 1 * * *")
        nightly.specification.dailyDeadline = TimeOfDay(text: "07:00")
        nightly.flow?.schedule = ScheduleStatus(due: node.time, zone: ZoneRules(offset: 3600))
        node.submit([nightly])
        node.run(2)
        let run = try node.job("nightly-000001")
        let verdict = try #require(run.sharedVerdict ?? run.admission)
        #expect(verdict.verdict == .feasible)
        #expect(verdict.deadline == Timestamp(text: "2023-11-15T06:00Z"))
    }

    @Test mutating func anEarlierDeadlineSpeedsUpAnArray() throws {
        node.saturate()
        submitScans(within: 86400)
        #expect(try update("scans", frame: 30).verdict?.verdict == .infeasible)
        let change = try update("scans", frame: 65)
        node.bench.apply(.steer(.changeObjective(change)))
        node.run(65)
        #expect(try node.job("scans").progress.metDeadline == true)
    }

    @Test mutating func anUpdateOfARunningJobCountsItsRemainingWork() throws {
        node.work = 1000
        let job = node.submission("one", within: 500)
        node.submit([job])
        node.run(50)
        #expect(try update("one", frame: 130, cpuTime: 100).verdict?.verdict == .feasible)
        #expect(try update("one", frame: 80, cpuTime: 100).verdict?.verdict == .infeasible)
        #expect(throws: Refusal.self) { try update("one", cpuTime: 20) }
    }

    @Test mutating func aDeadlineThatHasPassedIsNotAdmitted() throws {
        let job = node.submission("one", within: 5)
        node.submit([job])
        node.run(5)
        #expect(try update("one", cpuTime: 20).verdict?.reason == "Its deadline has passed.")
    }

    @Test mutating func aRunningJobChangesFromCPUTimeToRunTimeAndBack() throws {
        node.work = 1000
        let job = node.submission("one", within: 500)
        node.submit([job])
        node.run(50)
        #expect(throws: Refusal.self) { try update("one", runTime: 20) }
        #expect(throws: Refusal.self) { try update("one", cpuTime: 100, runTime: 100) }
        #expect(try update("one", runTime: 600).verdict?.verdict == .infeasible)
        let change = try update("one", runTime: 400)
        #expect(change.verdict?.verdict == .feasible)
        node.bench.apply(.steer(.changeObjective(change)))
        #expect(try node.job("one").fixedAllocation == 1)
        let reversal = try update("one", cpuTime: 100)
        node.bench.apply(.steer(.changeObjective(reversal)))
        #expect(try node.job("one").fixedAllocation == nil)
    }

    @Test mutating func aRunTimeTakesNoVCPUsThatOtherJobsHold() throws {
        node.saturate()
        let job = node.submission("one", within: 500)
        node.submit([job])
        node.run(2)
        let refusal = #expect(throws: Refusal.self) { try update("one", runTime: 100) }
        #expect(refusal?.message.contains("vCPUs of its own") == true)
    }

    @Test mutating func aScheduleDoesNotSayThatNoRunsAreLeft() throws {
        var schedule = node.submission("often", within: nil)
        schedule.specification.schedule = .init(when: "* * * * *")
        schedule.flow?.schedule = ScheduleStatus(due: node.time, zone: ZoneRules(offset: 0))
        node.submit([schedule])
        #expect(try node.job("often").message.hasPrefix("No run has started yet. The next is at"))
        node.run(1)
        #expect(try node.job("often").message.hasPrefix("Runs: 0 done, 0 failed, 1 active. The next is at"))
    }
}
