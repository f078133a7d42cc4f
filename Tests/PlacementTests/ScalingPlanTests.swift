import JobModel
import ClusterState
import Placement
import Testing

struct ScalingPlanTests {
    private var cloud = Cloud()
    private let first = NodeID(rawValue: "a-1")

    init() { cloud.set() }

    private func check(_ text: String?, has words: String, location: SourceLocation = #_sourceLocation) {
        #expect(text?.contains(words) == true, "\(text ?? "nothing")", sourceLocation: location)
    }

    private func check(_ words: String, isSaid count: Int, location: SourceLocation = #_sourceLocation) {
        #expect(cloud.count(words) == count, "\(cloud.decisions)", sourceLocation: location)
    }

    private func check(_ job: JobID, isOn node: String?, location: SourceLocation = #_sourceLocation) {
        #expect(cloud.state.job(job)?.assignedNode?.rawValue == node, "\(cloud.decisions)", sourceLocation: location)
    }

    private mutating func own(_ names: String...) {
        cloud = Cloud()
        cloud.set { ($0.nodes, $0.suspends, $0.maximum) = (names.map(NodeID.init), true, names.count) }
        for name in names { cloud.join(NodeID(rawValue: name)) }
    }

    // MARK: What a waiting job is told

    @Test mutating func aJobIsToldWhichClassItWaitsFor() {
        cloud.fault = .hangs
        let job = cloud.submit()
        cloud.run(20, "a-1 booting")
        check(cloud.state.job(job)?.message, has: "it needs a machine of class a. Machine a-1 is booting.")
        let impossible = cloud.submit { $0.resources.memory = .gibibytes(100) }
        cloud.run(20, "a-1 booting")
        #expect(cloud.state.job(impossible)?.message.contains("class") == false)
    }

    @Test mutating func aJobIsToldThatItsProviderRefuses() {
        cloud.fault = .refuses
        let job = cloud.submit()
        cloud.run(4, step: 1, "")
        check(cloud.state.job(job)?.message, has: "Class a tries again after a pause. The provider refuses a-1")
    }

    @Test mutating func aBudgetThatPaysForNoStartIsReported() {
        cloud.set { ($0.price, $0.dayBudget) = (360, 8) }
        let job = cloud.submit()
        cloud.run(20, "")
        for text in [cloud.state.job(job)?.message, cloud.estimator, cloud.state.budgetShortfalls(at: cloud.time)["a"]]
        {
            check(text, has: "Class a starts no machine: 8.00")
            check(text, has: "a start needs 12.00")
        }
        cloud.set { $0.dayBudget = 12.5 }
        cloud.run(20, "a-1 booting")
        #expect(cloud.state.budgetShortfalls(at: cloud.time).isEmpty)
    }

    // MARK: Growing and shrinking

    @Test mutating func anArrayGetsTheCheapMachinesAtOnceAndTheyGoAfterIt() {
        cloud.set { ($0.price, $0.maximum) = (2, 5) }
        cloud.set("b") { $0.price = 1 }
        cloud.submit { $0.array = .init(indices: .init(count: 4)) }
        cloud.run(10, "a-1 booting, b-1 booting, b-2 booting, b-3 booting")
        cloud.run(140, "a-1 on, b-1 on, b-2 on, b-3 on")
        cloud.run(100, "")
        #expect(cloud.state.nodes.count { $0.state == .left } == 4 && cloud.state.revocations.count == 4)
    }

    @Test(arguments: [(20.0, ""), (200, "a-1 booting")])
    mutating func onlyAJobThatWouldStillWaitGetsAMachine(runs: Double, powers: String) {
        cloud = Cloud(vcpus: 4)
        cloud.set()
        for _ in 1...2 { cloud.submit(runs: runs) }
        cloud.run(10, powers)
    }

    @Test mutating func aMachineIsReadyForTheTurnOfASchedule() {
        cloud.submit { $0.schedule = .init(when: "R//PT1H") }
        cloud.run(260, "")
        cloud.run(40, "a-1 on")
    }

    @Test mutating func aJobCallsOffTheGoingOfAMachine() {
        cloud.submit(runs: 10)
        cloud.run(110, "a-1 draining")
        let job = cloud.submit()
        cloud.run(20, "a-1 on")
        check(job, isOn: "a-1")
    }

    @Test mutating func jobsFillTheNodesThatStayAndThenOneMachineAfterTheOther() {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.minimum = 3 }
        cloud.run(40)
        let jobs = (1...4).map { _ in cloud.submit { ($0.resources.cpus, $0.terms) = (2, SchedulingOptions()) } }
        cloud.run()
        for (job, node) in zip(jobs, ["node1", "node1", "a-1", "a-1"]) { check(job, isOn: node) }
    }

    @Test mutating func aSiteThatIsCutOffKeepsItsMachinesAndGetsNoMore() {
        let south = SiteID(rawValue: "south")
        cloud.set { ($0.site, $0.join) = (south, ["gate:7420"]) }
        cloud.submit()
        cloud.run(50, "a-1 on")
        cloud.bench.apply(.site(.setCutOff(site: south, since: cloud.time, time: cloud.time)))
        cloud.kill(first)
        cloud.submit()
        cloud.run(30, "a-1 on")
    }

    @Test mutating func machinesThatAreOfNoUseAreNotStartedForEver() {
        cloud.build = { $0.takesJobs = false }
        cloud.submit()
        cloud.run(300, "")
        cloud.build = { _ in }
        cloud.set()
        cloud.run(10, "a-1 booting")
    }

    @Test mutating func aBudgetWarnsOnceAndThenEndsWhatRuns() {
        cloud.set { ($0.price, $0.dayBudget, $0.maximum) = (36, 3, 1) }
        cloud.submit(runs: 350)
        cloud.submit()
        cloud.run(330, "a-1 draining")
        cloud.run(150, "")
        check("of its budget of 3.00", isSaid: 1)
        // The day ends 6,400 s after the start.
        cloud.run(6000, step: 6000, "a-1 booting")
        let spent = cloud.state.spendings(at: cloud.time)["a"]
        #expect(spent?.day == 0 && (3.9...4.3).contains(spent?.month ?? 0))
    }

    // MARK: Going

    @Test mutating func theOnlyCheckpointKeepsAMachine() {
        let job = cloud.submit(runs: 1000)
        cloud.run(50)
        cloud.bench.apply(.checkpoint(.requestCheckpoint(job: job, stops: true, by: Bench.user, time: cloud.time)))
        cloud.bench.sealed(1, at: cloud.now)
        cloud.run(150, "a-1 draining")
        check(cloud.estimator, has: "a copy of the checkpoint of 'job-1'")
        cloud.bench.apply(
            .copy(.placeCopies(job: job, generation: .init(rawValue: 1), nodes: [Bench.node(1)], time: cloud.time))
        )
        cloud.bench.fetchAll(at: cloud.now)
        cloud.run(20, "")
    }

    @Test mutating func theJobOfAMachineThatIsTakenBackSavesItsWork() {
        let secret = SecretBytes([UInt8](repeating: 7, count: 32))
        cloud.bench.apply(.trust(.addCheckpointKey(.init(number: 1, secret: secret, gossipKey: 1, time: cloud.time))))
        let job = cloud.submit(runs: 1000)
        cloud.run(50)
        cloud.ask(.reclaim(first, time: cloud.time))
        cloud.run(20, "a-1 draining")
        #expect(cloud.state.job(job)?.request?.isMovingAway == true)
    }

    @Test mutating func aMachineGoesWithItsNode() {
        cloud.scale(.start, "a")
        cloud.run(40)
        cloud.scale(.resume, "a")
        cloud.bench.apply(.node(.cordon(node: first, by: Bench.user, time: cloud.time)))
        cloud.run(100, "a-1 on")
        cloud.bench.apply(.node(.nodeLeft(NodeDeparture(node: first, by: Bench.user, time: cloud.time))))
        cloud.run(20, "")
    }

    @Test mutating func theNextMachineOfANameHasItsOwnTokenAndKey() {
        cloud.scale(.start, "a")
        cloud.run(40)
        cloud.scale(.stop, "a-1")
        cloud.run(20, "a-1 stopping")
        cloud.scale(.start, "a-1")
        cloud.run(40, "a-1 on")
    }

    @Test mutating func aRenewalThatFailsIsNotTriedAgainAtOnce() {
        cloud.build = { $0.labels = [NodeRecord.label(renewal: Bench.at(300))] }
        cloud.set { ($0.suspends, $0.bootLimit) = (true, .seconds(60)) }
        cloud.submit(runs: 10)
        cloud.run(500, "a-1 suspended")
        check("is to be renewed", isSaid: 1)
    }

    // MARK: By hand

    @Test mutating func whatIsDoneByHandStays() {
        cloud.scale(.start, "a", count: 3)
        cloud.scale(.stop, "a-2")
        cloud.run(150, "a-1 on, a-3 on")
        cloud.set { $0.maximum = 2 }
        cloud.submit { $0.array = .init(indices: .init(count: 3)) }
        cloud.run(50, "a-1 on")
        cloud.scale(.start, "a")
        cloud.run(10, "a-1 on, a-2 booting")
    }

    @Test mutating func theRemedyLetsAClassGo() {
        cloud.set { ($0.suspends, $0.minimum) = (true, 1) }
        cloud.run(40)
        cloud.scale(.stop, "a-1")
        cloud.run(30, "a-1 suspended")
        let removal = MachineCommand.removeClass("a", by: Bench.user, time: cloud.time)
        for refusal in [cloud.ask(removal), cloud.set { $0.provider = "other" }] {
            check(refusal, has: "`godwit scale set a --minimum 0 --maximum 0` first")
        }
        cloud.set { ($0.minimum, $0.maximum) = (0, 0) }
        cloud.run(20, "")
        cloud.ask(removal)
        #expect(cloud.state.machines.classes.isEmpty)
    }

    @Test mutating func settingsThatCannotWorkAreRefused() {
        cloud.bench.node(2) { $0.node = NodeID(rawValue: "b-1") }
        let refusals = [
            (cloud.set { $0.price = .nan }, "give prices"), (cloud.set { $0.dayBudget = 1 }, "needs a --price"),
            (cloud.set { $0.minimum = 4 }, "to the maximum, 3"), (cloud.set("b"), "Node b-1 has the name"),
            (cloud.set("c") { $0.maximum = 998 }, "997 are left"), (cloud.scale(.start, "a", count: 4), "room for 3"),
        ]
        for (refusal, words) in refusals { check(refusal, has: words) }
    }

    @Test mutating func ownNodesAreTakenOverAndWokenByName() {
        own("x", "y")
        cloud.run(10, "x on, y on")
        cloud.run(90, "x suspended, y suspended")
        cloud.submit { $0.constraints.nodes = [NodeID(rawValue: "y")] }
        cloud.run(50, "x suspended, y on")
    }

    @Test mutating func ownNodesKeepToALoweredMaximum() {
        own("x", "y")
        cloud.submit(runs: 20) { $0.array = .init(indices: .init(count: 20)) }
        cloud.run(20)
        cloud.set { $0.maximum = 1 }
        cloud.run(60, "x on, y suspended")
    }

    // MARK: Deadlines

    @Test(arguments: [false, true]) mutating func aDeadlineIsKeptWithOneMachine(wasSuspended: Bool) {
        cloud = Cloud(vcpus: 1)
        cloud.set { ($0.price, $0.currency, $0.suspends, $0.minimum) = (36, "EUR", true, wasSuspended ? 1 : 0) }
        cloud.run(40)
        cloud.set { $0.minimum = 0 }
        cloud.run(100)
        let job = cloud.submit(due: (400, 220))
        check(cloud.state.job(job)?.admission?.reason, has: "On time with one more `a`, about 1.30 EUR; without it 3")
        cloud.run(50, "a-1 on")
        check(job, isOn: "a-1")
    }

    @Test(arguments: [1, 1e-9]) mutating func aPromiseIsWithdrawnWhenNoMachineComes(vcpus: Double) {
        cloud = Cloud(vcpus: vcpus)
        cloud.set()
        cloud.fault = .refuses
        let job = cloud.submit(due: (400, 160))
        cloud.run(30)
        check(cloud.state.job(job)?.admission?.reason, has: "refuses a-1: quota. No machine can come in time.")
        check(job, isOn: "node1")
    }

    @Test mutating func aJobDoesNotWaitForAMachineWhoseMoneyIsSpent() {
        cloud.submit(runs: 10)
        cloud.run(110, "a-1 draining")
        let job = cloud.submit(due: (400, 5000))
        cloud.set { ($0.price, $0.dayBudget) = (1, 0) }
        cloud.run(20, "")
        check(cloud.state.job(job)?.admission?.reason, has: "No machine can come in time.")
    }

    @Test mutating func aJobWithAReservationIsPromisedNoMachine() {
        let name = ReservationID(rawValue: "r")
        let held = Reservation(name: name, start: cloud.time, end: Bench.at(9000), nodes: [Bench.node(1)], each: nil)
        cloud.bench.apply(.share(.reserve(held, by: Bench.user, time: cloud.time)))
        let job = cloud.submit(due: (400, 220)) { $0.terms.reservation = name }
        #expect(cloud.state.job(job)?.awaitsMachine == false)
    }

    @Test mutating func aMachineThatHasAJobBeforeItIsHeardIsNotStopped() throws {
        let job = cloud.submit()
        cloud.run(20)
        var record = try #require(cloud.state.machines[first])
        cloud.ask(.enrol(first, token: record.token, key: "k", time: cloud.time))
        cloud.join(first)
        cloud.bench.plan(at: cloud.now)
        var decision = MachineDecision(revision: cloud.state.machines.revision, time: cloud.time)
        record.power = .stopping
        decision.machines = [record]
        check(cloud.ask(.decideMachines(decision)), has: "has a job again")
        check(job, isOn: "a-1")
    }

    @Test mutating func aNodeWithTooManyDeadlinesGetsAMachine() {
        cloud = Cloud(vcpus: 4)
        cloud.set()
        for number in 1...2 {
            cloud.bench.runningJob(number, on: 1) {
                ($0.resources.cpus, $0.objective) = (4, .cpuTime(amount: .seconds(1000), frame: .seconds(400)))
            }
        }
        cloud.run(10, "")
        cloud.run(20, "a-1 booting")
    }

    // MARK: Anything

    @Test(arguments: 1...12 as ClosedRange<UInt64>) mutating func nothingIsLeftWhateverFails(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        func below(_ bound: UInt64) -> Int { Int(random.next() % bound) }
        cloud.set { ($0.bootLimit, $0.pause, $0.idle) = (.seconds(60), .seconds(2), .seconds(below(2) * 30)) }
        cloud.set("b") { ($0.price, $0.suspends, $0.maximum, $0.bootLimit) = (1, true, 2, .seconds(60)) }
        cloud.set("c") { ($0.nodes, $0.suspends, $0.maximum) = (["x", "y"].map(NodeID.init), true, 1) }
        for _ in 0..<60 {
            cloud.fault = below(4) == 0 ? Cloud.Fault.allCases[below(3)] : nil
            let name = NodeID(rawValue: ["a-1", "a-2", "b-1", "x", "y"][below(5)])
            switch below(14) {
            case 0, 1: cloud.submit(runs: 40) { $0.array = .init(indices: .init(count: 1 + below(6))) }
            case 2: cloud.submit(due: (100, Double(60 + below(200))))
            case 3: try cloud.elect()
            case 4: cloud.kill(name)
            case 5: cloud.ask(.reclaim(name, time: cloud.time))
            case 6, 7: cloud.scale([.start, .stop, .resume][below(3)], name.rawValue)
            default: break
            }
            cloud.run()
            let table = cloud.state.machines
            for kind in table.classes
            where table.all.count(where: { $0.className == kind.name && $0.power.isPaid }) > kind.maximum {
                Issue.record("too many: \(cloud.powers)")
            }
            if cloud.running.keys.contains(where: { table[$0]?.power.isPaid != true }) { Issue.record("an orphan") }
        }
        cloud.fault = nil
        cloud.scale(.resume, "")
        for _ in 0..<200 where !cloud.state.liveJobs.isEmpty || cloud.state.machines.all.contains(where: \.power.isPaid)
        {
            cloud.run()
        }
        #expect(cloud.state.liveJobs.map(\.message) == [] && cloud.running.isEmpty, "\(cloud.powers)")
    }

    // MARK: Arrays

    /// Eight tasks of 100 s, each of which fills a node.
    private mutating func sweep(within frame: Double) -> JobID {
        cloud.submit(due: (400, frame)) { $0.array = .init(indices: .init(count: 8)) }
    }

    @Test(arguments: [
        (400.0, 2, "On time with two more `a`, about 5.60 EUR; without them 6 min 40 s late."),
        (400, 1, "It is 30 s late even with one more `a`, about 4.30 EUR; without it 6 min 40 s late."),
        (900, 2, nil), (400, 0, nil),
    ])
    mutating func anArrayIsToldWhatMachinesDoForItsDeadline(frame: Double, maximum: Int, sentence: String?) {
        cloud = Cloud(vcpus: 4)
        cloud.set { ($0.maximum, $0.price, $0.currency) = (maximum, 36, "EUR") }
        let array = sweep(within: frame)
        #expect(cloud.offer == sentence)
        #expect(cloud.state.job(array)?.hasPromise == (sentence?.hasPrefix("On time") == true))
        cloud.run(20)
        #expect(cloud.state.machines.all.count { $0.power == .booting } == maximum)
        cloud.run(380)
        #expect((cloud.state.job(array)?.state == .completed) == (maximum == 2))
        #expect(cloud.notes.isEmpty)
    }

    @Test mutating func anAdmittedArrayIsKeptAgainstWhatComesLater() throws {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.maximum = 2 }
        let array = sweep(within: 400)
        for _ in 1...6 { cloud.submit(runs: 300) { $0.terms.priority = 100 } }
        cloud.run(10)
        let task = try #require(cloud.state.activeJobs.first { $0.parent == array && $0.assignedNode != nil })
        #expect(task.heldAllocation == 4)

        func verdict(work: Double) -> AdmissionSummary {
            var (job, scheduler) = (task.specification, Scheduler())
            (job.name, job.objective) = ("later", .cpuTime(amount: .seconds(work), frame: .seconds(300)))
            scheduler.look(at: cloud.state, now: cloud.time)
            let prospect = scheduler.prospect(of: job, by: Bench.user, limit: 0)
            // Its node has nothing to spare.
            var forecast = SubmissionForecast(AdmissionSummary(verdict: .infeasible, reason: ""), prospect)
            forecast.complete(for: job, by: Bench.user, in: cloud.state, suspects: [], now: cloud.time)
            return forecast.admission
        }
        check(verdict(work: 800).reason, has: "The admitted deadline of 'job-1' needs")
        cloud.set { $0.maximum = 3 }
        #expect(verdict(work: 800).verdict == .feasibleAfterScaling)
        cloud.set { $0.maximum = 2 }
        let second = sweep(within: 350)
        #expect(cloud.state.job(second)?.hasPromise == false)
        cloud.run(380)
        #expect(cloud.state.job(array)?.state == .completed)
    }

    @Test mutating func tasksForWhichNoNodeIsLargeEnoughLoseTheirPromiseAndRun() {
        cloud.set { $0.maximum = 3 }
        cloud.build = { $0.vcpus = 3.9 }
        let array = sweep(within: 400)
        #expect(cloud.state.job(array)?.hasPromise == true)
        cloud.run(400)
        #expect(cloud.state.job(array)?.hasPromise == false)
        #expect(cloud.state.job(array)?.state == .completed)
    }

    @Test(arguments: [(4.0, 1), (nil, 1), (4, 0)])
    mutating func aDeadlineOfAFlowIsAdmittedWithItsMachineWhenItIsReady(vcpus: Double?, maximum: Int) {
        cloud = Cloud(vcpus: vcpus)
        cloud.set { $0.maximum = maximum }
        let first = vcpus.map { _ in cloud.submit(due: (1200, 400), isOfFlow: true) }
        let second = cloud.submit(due: (1200, 400), isOfFlow: true)
        cloud.run(70)
        #expect(first.flatMap(cloud.state.job)?.hasPromise != true)
        #expect(cloud.state.job(second)?.node?.rawValue == (maximum == 1 ? "a-1" : "node1"))
        check(
            cloud.state.job(second)?.admission?.reason,
            has: maximum == 1 ? "On time with one more `a`" : "not promised"
        )
    }

    @Test mutating func anArrayKeepsItsPromiseThroughOneRefusal() {
        cloud.set()
        cloud.fault = .refuses
        let array = sweep(within: 3000)
        cloud.run(30)
        cloud.fault = nil
        cloud.run(100)
        #expect(cloud.count("refuses") > 0 && cloud.state.job(array)?.hasPromise == true)
    }

    @Test mutating func anArrayLeavesAnOlderDeadlineItsVCPUs() {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.maximum = 3 }
        var job = JobSpecification(name: "older", kind: .batch, image: .rootFolder(path: "/r"))
        (job.resources.cpus, job.objective) = (4, .cpuTime(amount: .seconds(1500), frame: .seconds(500)))
        let admission = AdmissionSummary(verdict: .feasible, reason: "")
        let older = Submission(
            id: Bench.id(99),
            specification: job,
            submitter: Bench.user,
            time: cloud.time,
            admission: admission
        )
        cloud.bench.apply(.job(.submit(older)))
        cloud.run(10)
        let array = sweep(within: 400)
        check(cloud.offer, has: "On time with three more `a`")
        cloud.run(60)
        #expect(cloud.state.jobsLeft(on: Bench.node(1)).map(\.id) == [older.id])
        cloud.run(340)
        #expect(cloud.state.job(array)?.state == .completed)
    }

    @Test(arguments: [(Cloud.Fault.refuses, "The provider refuses a-1: quota."), (.hangs, "takes longer")])
    mutating func anArrayIsToldOnceThatItsMachinesDoNotCome(fault: Cloud.Fault, cause: String) {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.maximum = 2 }
        cloud.fault = fault
        _ = sweep(within: 400)
        cloud.run(250)
        #expect(cloud.notes.count == 1, "\(cloud.notes)")
        check(cloud.notes.first, has: cause)
        check(cloud.notes.first, has: "On the nodes that are there or on their way it ends at ")
    }

    @Test mutating func everyLateArrayIsToldAndOneWithAHeldTaskIsNot() throws {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.pause = .seconds(900) }
        cloud.fault = .refuses
        let roomy = cloud.submit(due: (40, 100_000)) { $0.array = .init(indices: .init(count: 3)) }
        for _ in 0..<6 { _ = sweep(within: 400) }
        let task = try #require(cloud.state.jobs(in: .children(of: roomy)).map(\.id).last)
        cloud.bench.apply(.steer(.steer(JobControl(.hold, by: Bench.user, time: cloud.time), jobs: [task])))
        cloud.run(50)
        #expect(cloud.notes.count == 6 && cloud.notes.allSatisfy { $0.hasSuffix(" late.") }, "\(cloud.notes)")
    }

    @Test(arguments: [(false, 2), (true, 2), (true, 1)])
    mutating func anArrayOfAFlowIsJudgedWhenItIsReady(isTurn: Bool, maximum: Int) throws {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.maximum = maximum }
        // Both become ready after 300 s, and have 400 s then.
        let before = isTurn ? nil : cloud.submit(runs: 290)
        var array = cloud.submit(due: (400, isTurn ? 400 : 700), isOfFlow: true, after: before) {
            ($0.array, $0.schedule) = (.init(indices: .init(count: 8)), isTurn ? .init(when: "R//PT1H") : nil)
        }
        cloud.run(290)
        #expect(cloud.state.job(array)?.hasPromise == false)
        cloud.run(30)
        if isTurn { array = array.child(1) }
        let judged = try #require(cloud.state.job(array))
        check(judged.admission?.reason, has: maximum == 2 ? "On time with two more `a`" : "not promised")
        #expect(judged.hasPromise == (maximum == 2) && !judged.awaitsAdmission)
        #expect(cloud.state.jobs(in: .children(of: array)).allSatisfy { $0.hasPromise == judged.hasPromise })
        cloud.run(380)
        #expect((cloud.state.job(array)?.state == .completed) == (maximum == 2))
    }

    @Test mutating func aLargeArrayIsAdmittedWithTheEndThatItsTasksAddUpTo() throws {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.maximum = 3 }
        // 100,000 tasks of 10 s on four nodes.
        let array = cloud.submit(due: (40, 300_000)) { $0.array = .init(indices: .init(count: 100_000)) }
        check(cloud.offer, has: "On time with three more `a`")
        let end = try #require(cloud.state.job(array)?.admission?.predictedEnd)
        #expect((250_000...250_200).contains((end - cloud.time).inSeconds))
    }
}
