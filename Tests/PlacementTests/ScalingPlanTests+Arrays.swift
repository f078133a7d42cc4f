import JobModel
import ClusterState
import Placement
import Testing

/// Autoscaling for arrays with a deadline.
extension ScalingPlanTests {
    /// Eight tasks of 100 s, each of which fills a node.
    private mutating func sweep(within frame: Double) -> JobID {
        cloud.submit(due: (400, frame)) { $0.array = .init(indices: .init(count: 8)) }
    }

    @Test(arguments: [
        (400.0, 2, "On time with two more `a`, about 5.60 EUR; without them 6 min 40 s late."),
        (400, 1, "It is 30 s late even with one more `a`, about 4.30 EUR; without it 6 min 40 s late."),
        (900, 2, nil), (400, 0, nil),
    ])
    mutating func anArraysAdmissionNamesTheMachinesItNeeds(frame: Double, maximum: Int, sentence: String?) {
        cloud = Cloud(vcpus: 4)
        cloud.set { ($0.maximum, $0.price, $0.currency) = (maximum, 36, "EUR") }
        let array = sweep(within: frame)
        #expect(cloud.offer == sentence)
        #expect(cloud.state.job(array)?.hasAdmittedDeadline == (sentence?.hasPrefix("On time") == true))
        cloud.run(20)
        #expect(cloud.state.machines.all.count { $0.power == .booting } == maximum)
        cloud.run(380)
        #expect((cloud.state.job(array)?.state == .completed) == (maximum == 2))
        #expect(cloud.notes.isEmpty)
    }

    @Test mutating func anAdmittedArrayIsProtectedFromLaterJobs() throws {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.maximum = 2 }
        let array = sweep(within: 400)
        for _ in 1...6 { cloud.submit(runs: 300) { $0.scheduling.priority = 100 } }
        cloud.run(10)
        let task = try #require(cloud.state.activeJobs.first { $0.parent == array && $0.assignedNode != nil })
        #expect(task.fixedAllocation == 4)

        func verdict(work: Double) -> AdmissionSummary {
            var job = task.specification
            var scheduler = Scheduler()
            job.name = "later"
            job.objective = .cpuTime(amount: .seconds(work), frame: .seconds(300))
            scheduler.sync(to: cloud.state, now: cloud.time)
            let prospect = scheduler.dryRun(of: job, by: Bench.user, limit: 0)
            // Its node has nothing to spare.
            var forecast = SubmissionForecast(AdmissionSummary(verdict: .infeasible, reason: ""), prospect)
            forecast.reviseVerdict(for: job, by: Bench.user, in: cloud.state, suspects: [], now: cloud.time)
            return forecast.admission
        }
        check(verdict(work: 800).reason, has: "The admitted deadline of 'job-1' needs")
        cloud.set { $0.maximum = 3 }
        #expect(verdict(work: 800).verdict == .feasibleAfterScaling)
        cloud.set { $0.maximum = 2 }
        let second = sweep(within: 350)
        #expect(cloud.state.job(second)?.hasAdmittedDeadline == false)
        cloud.run(380)
        #expect(cloud.state.job(array)?.state == .completed)
    }

    @Test mutating func tasksTooLargeForAnyNodeLoseTheirGuaranteeAndRun() {
        cloud.set { $0.maximum = 3 }
        cloud.build = { $0.vcpus = 3.9 }
        let array = sweep(within: 400)
        #expect(cloud.state.job(array)?.hasAdmittedDeadline == true)
        cloud.run(400)
        #expect(cloud.state.job(array)?.hasAdmittedDeadline == false)
        #expect(cloud.state.job(array)?.state == .completed)
    }

    @Test(arguments: [(4.0, 1), (nil, 1), (4, 0)])
    mutating func aDeadlineOfAFlowIsAdmittedWithItsMachineWhenItIsReady(vcpus: Double?, maximum: Int) {
        cloud = Cloud(vcpus: vcpus)
        cloud.set { $0.maximum = maximum }
        let first = vcpus.map { _ in cloud.submit(due: (1200, 400), isOfFlow: true) }
        let second = cloud.submit(due: (1200, 400), isOfFlow: true)
        cloud.run(70)
        #expect(first.flatMap(cloud.state.job)?.hasAdmittedDeadline != true)
        #expect(cloud.state.job(second)?.node?.rawValue == (maximum == 1 ? "a-1" : "node1"))
        check(
            cloud.state.job(second)?.admission?.reason,
            has: maximum == 1 ? "On time with one more `a`" : " guarantee"
        )
    }

    @Test mutating func anArrayKeepsItsGuaranteeThroughOneRefusal() {
        cloud.set()
        cloud.fault = .refuses
        let array = sweep(within: 3000)
        cloud.run(30)
        cloud.fault = nil
        cloud.run(100)
        #expect(cloud.count("refuses") > 0 && cloud.state.job(array)?.hasAdmittedDeadline == true)
    }

    @Test mutating func anArrayLeavesAnOlderDeadlineItsVCPUs() {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.maximum = 3 }
        var job = JobSpecification(name: "older", kind: .batch, image: .rootFolder(path: "/r"))
        job.resources.cpus = 4
        job.objective = .cpuTime(amount: .seconds(1500), frame: .seconds(500))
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
    mutating func anArrayIsWarnedOnceWhenItsMachinesFail(fault: Cloud.Fault, cause: String) {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.maximum = 2 }
        cloud.fault = fault
        _ = sweep(within: 400)
        cloud.run(250)
        #expect(cloud.notes.count == 1, "\(cloud.notes)")
        check(cloud.notes.first, has: cause)
        check(cloud.notes.first, has: "On the running and booting nodes it ends at ")
    }

    @Test mutating func everyLateArrayIsWarnedExceptOneWithAHeldTask() throws {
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
    mutating func anArrayOfAFlowGetsLateAdmission(isTurn: Bool, maximum: Int) throws {
        cloud = Cloud(vcpus: 4)
        cloud.set { $0.maximum = maximum }
        // Both become ready after 300 s, and have 400 s then.
        let before = isTurn ? nil : cloud.submit(runs: 290)
        var array = cloud.submit(due: (400, isTurn ? 400 : 700), isOfFlow: true, after: before) {
            $0.array = .init(indices: .init(count: 8))
            $0.schedule = isTurn ? .init(when: "R//PT1H") : nil
        }
        cloud.run(290)
        #expect(cloud.state.job(array)?.hasAdmittedDeadline == false)
        cloud.run(30)
        if isTurn { array = array.child(1) }
        let judged = try #require(cloud.state.job(array))
        check(judged.admission?.reason, has: maximum == 2 ? "On time with two more `a`" : " guarantee")
        #expect(judged.hasAdmittedDeadline == (maximum == 2) && !judged.awaitsAdmission)
        #expect(
            cloud.state.jobs(in: .children(of: array)).allSatisfy {
                $0.hasAdmittedDeadline == judged.hasAdmittedDeadline
            }
        )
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
