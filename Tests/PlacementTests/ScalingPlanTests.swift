import JobModel
import ClusterState
import Placement
import Testing

struct ScalingPlanTests {
    var cloud = Cloud()
    let first = NodeID(rawValue: "a-1")

    init() { cloud.set() }

    func check(_ text: String?, has words: String, location: SourceLocation = #_sourceLocation) {
        #expect(text?.contains(words) == true, "\(text ?? "nothing")", sourceLocation: location)
    }

    func check(_ words: String, isSaid count: Int, location: SourceLocation = #_sourceLocation) {
        #expect(cloud.count(words) == count, "\(cloud.decisions)", sourceLocation: location)
    }

    func check(_ job: JobID, isOn node: String?, location: SourceLocation = #_sourceLocation) {
        #expect(cloud.state.job(job)?.assignedNode?.rawValue == node, "\(cloud.decisions)", sourceLocation: location)
    }

    private mutating func own(_ names: String...) {
        cloud = Cloud()
        cloud.set { ($0.nodes, $0.suspends, $0.maximum) = (names.map(NodeID.init), true, names.count) }
        for name in names { cloud.join(NodeID(rawValue: name)) }
    }

    // MARK: Wait reasons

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

    @Test mutating func aJobIsToldThatItsMachineNeverJoined() {
        cloud.fault = .hangs
        let job = cloud.submit()
        cloud.run(630)
        check(cloud.state.job(job)?.message, has: "Machine a-1 has not joined within 10 min")
    }

    @Test mutating func aJobIsToldThatTheMachinesWereStoppedByHand() {
        cloud.set { $0.maximum = 1 }
        cloud.scale(.start, "a")
        cloud.run(60, "a-1 on")
        cloud.scale(.stop, "a-1")
        cloud.run(60, "")
        let job = cloud.submit()
        cloud.run(20, "")
        check(cloud.state.job(job)?.message, has: "An administrator stopped the machines of class a")
    }

    @Test mutating func aJobBehindAFullNodeIsToldWhyNoMachineComes() {
        cloud = Cloud(vcpus: 4)
        cloud.set { ($0.price, $0.dayBudget) = (360, 8) }
        cloud.submit(runs: 1000)
        let job = cloud.submit()
        cloud.run(20, "")
        check(cloud.state.job(job)?.message, has: "Waits for vCPUs: it needs 4.00; node1 has the most free")
        check(cloud.state.job(job)?.message, has: "Class a starts no machine: 8.00")
        #expect(cloud.state.job(job)?.waitReason?.code == .insufficientVCPUs)
        #expect(cloud.state.job(job)?.waitReason?.names["status"] == "overBudget")
    }

    @Test(arguments: [false, true])
    mutating func aPlanIsInfeasibleOnlyIfNoMachineWillBeStarted(isPaused: Bool) {
        if isPaused { cloud.scale(.pause, "a") }
        var scheduler = Scheduler()
        scheduler.sync(to: cloud.state, now: cloud.time)
        let job = JobSpecification(name: "new", kind: .batch, image: .rootFolder(path: "/r"))
        var forecast = SubmissionForecast(
            AdmissionSummary(verdict: .bestEffort, reason: ""),
            scheduler.dryRun(of: job, by: Bench.user, limit: 0)
        )
        forecast.reviseVerdict(for: job, by: Bench.user, in: cloud.state, suspects: [], now: cloud.time)
        #expect(forecast.admission.verdict == (isPaused ? .infeasible : .bestEffort))
        check(forecast.admission.reason, has: "it needs a machine of class a.")
    }

    @Test mutating func anArrayIsToldThatItsMachineBoots() {
        cloud.fault = .hangs
        let array = cloud.submit { $0.array = .init(indices: .init(count: 1)) }
        cloud.run(20, "a-1 booting")
        var scheduler = Scheduler()
        scheduler.sync(to: cloud.state, now: cloud.time)
        check(scheduler.waitReasons(for: [array])[0]?.message, has: "Machine a-1 is booting.")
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

    @Test mutating func anInstanceOnEveryNodeDoesNotKeepAnIdleMachine() {
        cloud.length = 1e6
        cloud.submit()
        cloud.run(60, "a-1 on")
        var agent = JobSpecification(name: "agent", kind: .batch, image: .rootFolder(path: "/r"))
        agent.service = ServiceSettings()
        agent.service?.instances = .everyNode
        let id = Bench.id(900)
        let time = cloud.time
        cloud.bench.apply(
            .service(.applyService(Submission(id: id, specification: agent, submitter: Bench.user, time: time)))
        )
        cloud.bench.apply(.service(.addInstance(service: id, index: 1, version: 1, node: first, time: time)))
        // The rollout, which does not run here, would now stop the instance.
        cloud.run(200, "a-1 draining")
    }

    @Test mutating func anArrayStartsCheapMachinesAtOnceWhichStopAfterIt() {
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

    @Test mutating func aMachineIsReadyForAScheduledRun() {
        cloud.submit { $0.schedule = .init(when: "R//PT1H") }
        cloud.run(260, "")
        cloud.run(40, "a-1 on")
    }

    @Test mutating func aNewJobCancelsAScaleDown() {
        cloud.submit(runs: 10)
        cloud.run(110, "a-1 draining")
        let job = cloud.submit()
        cloud.run(20, "a-1 on")
        check(job, isOn: "a-1")
    }

    @Test mutating func jobsFillPermanentNodesAndThenMachinesInOrder() {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.minimum = 3 }
        cloud.run(40)
        let jobs = (1...4).map { _ in cloud.submit { ($0.resources.cpus, $0.scheduling) = (2, SchedulingOptions()) } }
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

    @Test mutating func unusableMachinesAreNotStartedRepeatedly() {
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

    // MARK: Stopping machines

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

    @Test mutating func aJobOnAReclaimedMachineIsCheckpointed() {
        let secret = SecretBytes([UInt8](repeating: 7, count: 32))
        cloud.bench.apply(.trust(.addCheckpointKey(.init(number: 1, secret: secret, gossipKey: 1, time: cloud.time))))
        let job = cloud.submit(runs: 1000)
        cloud.run(50)
        cloud.ask(.reclaim(first, time: cloud.time))
        cloud.run(20, "a-1 draining")
        #expect(cloud.state.job(job)?.request?.isEviction == true)
    }

    @Test mutating func removingANodeStopsItsMachine() {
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

    @Test mutating func manualStartsAndStopsOverrideAutoscaling() {
        cloud.scale(.start, "a", count: 3)
        cloud.scale(.stop, "a-2")
        cloud.run(150, "a-1 on, a-3 on")
        cloud.set { $0.maximum = 2 }
        cloud.submit { $0.array = .init(indices: .init(count: 3)) }
        cloud.run(50, "a-1 on")
        cloud.scale(.start, "a")
        cloud.run(10, "a-1 on, a-2 booting")
    }

    @Test mutating func theSuggestedRemedyAllowsRemovingAClass() {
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
        for number in 1...9 {
            let refusal = cloud.set("full\(number)") { $0.maximum = MachineTable.machineLimit }
            #expect(refusal == nil)
        }
        let refusals = [
            (cloud.set { $0.price = .nan }, "give prices"), (cloud.set { $0.dayBudget = 1 }, "needs a --price"),
            (cloud.set { $0.minimum = 4 }, "to the maximum, 3"), (cloud.set("b"), "Node b-1 has the name"),
            (cloud.set("c") { $0.maximum = 998 }, "997 are left"), (cloud.scale(.start, "a", count: 4), "can start 3"),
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

    @Test(arguments: [1, 1e-9]) mutating func aGuaranteeIsWithdrawnWhenNoMachineStarts(vcpus: Double) {
        cloud = Cloud(vcpus: vcpus)
        cloud.set()
        cloud.fault = .refuses
        let job = cloud.submit(due: (400, 160))
        cloud.run(30)
        check(cloud.state.job(job)?.admission?.reason, has: "refuses a-1: quota. No machine can be started in time.")
        check(job, isOn: "node1")
    }

    @Test mutating func aJobDoesNotWaitForAMachineWhoseMoneyIsSpent() {
        cloud.submit(runs: 10)
        cloud.run(110, "a-1 draining")
        let job = cloud.submit(due: (400, 5000))
        cloud.set { ($0.price, $0.dayBudget) = (1, 0) }
        cloud.run(20, "")
        check(cloud.state.job(job)?.admission?.reason, has: "No machine can be started in time.")
    }

    @Test mutating func aJobWithAReservationIsNotAdmittedWithAMachine() {
        let name = ReservationID(rawValue: "r")
        let held = Reservation(name: name, start: cloud.time, end: Bench.at(9000), nodes: [Bench.node(1)], each: nil)
        cloud.bench.apply(.share(.reserve(held, by: Bench.user, time: cloud.time)))
        let job = cloud.submit(due: (400, 220)) { $0.scheduling.reservation = name }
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
                $0.resources.cpus = 4
                $0.objective = .cpuTime(amount: .seconds(1000), frame: .seconds(400))
            }
        }
        cloud.run(10, "")
        cloud.run(20, "a-1 booting")
    }

    // MARK: Random faults

    @Test(arguments: 1...12 as ClosedRange<UInt64>) mutating func randomFailuresLeaveNoJobOrMachineBehind(
        seed: UInt64
    ) throws {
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
            where table.all.count(where: { $0.className == kind.name && $0.power.isBilled }) > kind.maximum {
                Issue.record("too many: \(cloud.powers)")
            }
            if cloud.running.keys.contains(where: { table[$0]?.power.isBilled != true }) { Issue.record("an orphan") }
        }
        cloud.fault = nil
        cloud.scale(.resume, "")
        for _ in 0..<200
        where !cloud.state.liveJobs.isEmpty || cloud.state.machines.all.contains(where: \.power.isBilled) {
            cloud.run()
        }
        #expect(cloud.state.liveJobs.map(\.message) == [] && cloud.running.isEmpty, "\(cloud.powers)")
    }
}
