import JobModel
import ClusterState
import Placement
import Testing

struct GPUSharingTests {
    var bench = Bench()

    /// Sizes are GiB, and each size is a model.
    static func devices(_ sizes: [Int64]) -> [GPUDevice] {
        sizes.enumerated().map { index, size in
            var device = GPUDevice(
                id: "g\(index)",
                index: index,
                kind: GPUKind(model: "M\(size)", memory: .gibibytes(size))
            )
            device.canCheckpoint = true
            return device
        }
    }

    mutating func node(_ number: Int, _ sizes: [Int64], _ change: (inout [GPUDevice]) -> Void = { _ in }) {
        var devices = Self.devices(sizes)
        change(&devices)
        bench.node(number) { ($0.deviceCount, $0.gpuDevices, $0.vcpus) = (sizes.count, devices, 64) }
    }

    /// Submits a job, and starts it if it is placed; a share of 0 is a whole device.
    mutating func job(
        _ number: Int,
        _ share: Int64,
        limit: Int? = nil,
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) {
        bench.job(number, at: Double(number) / 1000) { job in
            job.resources.gpus = 1
            if share > 0 { job.resources.shareGPU(.gibibytes(share)) }
            job.scheduling.timeLimit = limit.map { .seconds($0) }
            change(&job)
        }
        bench.plan()
        bench.run(number, at: 1)
    }

    mutating func end(_ number: Int) {
        let first = Incarnation(rawValue: 1)
        bench.apply(
            .job(
                .exited(
                    job: Bench.id(number),
                    incarnation: first,
                    exit: .exited(code: 0),
                    consumed: nil,
                    time: Bench.at(1)
                )
            )
        )
        bench.plan()
    }

    /// The device of each job as NODE:INDEX, or `-`.
    func check(_ expected: String, location: SourceLocation = #_sourceLocation) {
        let places = bench.state.jobs.map { job -> String in
            guard let assignment = job.assignment, let index = assignment.gpus?.indexes.first else { return "-" }
            return "\(assignment.node.rawValue.dropFirst(4)):\(index)"
        }
        #expect(
            places.joined(separator: " ") == expected,
            "\(bench.state.jobs.map(\.message))",
            sourceLocation: location
        )
    }

    @Test mutating func sharesFillADeviceBeforeTheyTakeAnother() {
        node(1, [80, 40])
        job(0, 30)
        node(2, [16])
        for (number, share) in zip(1..., [8, 60, 0, 21, 20] as [Int64]) { job(number, share) }
        check("1:1 1:1 1:0 2:0 - 1:0")
        let forced = JobCommand.assign(
            job: Bench.id(4),
            node: Bench.node(1),
            reason: "",
            time: Bench.at(1),
            gpus: ["g1"]
        )
        #expect(bench.state.apply(.job(forced)).refusal != nil)
    }

    @Test(arguments: [false, true])
    mutating func accountsShareOnlyWhereAllowed(isAllowed: Bool) {
        node(1, [80]) { $0[0].sharesAcrossAccounts = isAllowed }
        job(0, 8)
        job(1, 8) { $0.scheduling.account = AccountID(rawValue: "other") }
        check(isAllowed ? "1:0 1:0" : "1:0 -")
    }

    @Test mutating func backfillLeavesABookedDeviceInTime() {
        node(1, [80, 80])
        job(0, 60, limit: 100)
        job(1, 50, limit: 1000)
        job(2, 0, limit: 100)
        // The best fit is booked for job 2.
        job(3, 20, limit: 500)
        job(4, 20, limit: 500)
        job(5, 20, limit: 50)
        check("1:0 1:1 - 1:1 - 1:0")
    }

    @Test mutating func aQuotaCountsTheFractionOfTheChosenDevice() {
        node(1, [16, 80])
        let account = ShareAccount(name: AccountID(rawValue: "ada"), quota: Quota(gpus: 0.7))
        bench.apply(.share(.setAccountShare(account, by: Bench.user, time: Bench.at(0))))
        for number in 0..<4 { job(number, 8) }
        check("1:0 1:1 1:1 -")
        #expect(bench.state.usage.held(by: account.name).gpus == 0.7)
    }

    @Test mutating func aReservationKeepsAWholeDevice() {
        node(1, [80, 80])
        let name = ReservationID(rawValue: "r")
        let reservation = Reservation(
            name: name,
            start: Bench.at(0),
            end: Bench.at(900),
            nodes: [Bench.node(1)],
            each: Amounts(gpus: 1)
        )
        bench.apply(.share(.reserve(reservation, by: Bench.user, time: Bench.at(0))))
        job(0, 8)
        job(1, 8) { $0.scheduling.account = AccountID(rawValue: "other") }
        job(2, 0, limit: 60) { $0.scheduling.reservation = name }
        check("1:0 - 1:1")
    }

    @Test mutating func jobsLeaveAFailedDeviceWhichComesBack() {
        node(1, [40, 80])
        job(0, 8)
        job(1, 8) { $0.checkpoint.recovery = .fail }
        node(1, [40, 80]) { $0[0].fault = GPUFault(error: "XID 79", remedy: "Reboot.") }
        end(0)
        end(1)
        job(2, 0)
        check("1:1 - -")
        #expect(bench.state.job(Bench.id(1))?.state == .failed)
        node(1, [40, 80])
        bench.plan()
        check("1:1 - 1:0")
    }

    @Test mutating func anUpgradedNodeSaysWhichDevicesItChose() {
        bench.node(1) { $0.deviceCount = 2 }
        job(0, 0)
        node(1, [40, 80])
        job(1, 8)
        check("- -")
        bench.apply(.job(.reportGPUs(job: Bench.id(0), indexes: [0], time: Bench.at(1))))
        bench.plan()
        check("1:0 1:1")
    }

    @Test mutating func aMigrationHoldsADeviceOfTheSameModel() {
        node(1, [80])
        job(0, 8) { $0.resources.gpuOptions.checkpoints = true }
        node(2, [40, 80])
        let order = MigrationOrder(job: Bench.id(0), to: Bench.node(2), by: nil, reason: "", time: Bench.at(1))
        bench.apply(.migration(.beginMigration(order)))
        job(1, 0)
        job(2, 0)
        check("1:0 2:0 -")
    }

    @Test(
        arguments: [(nil, false, false), (3000, false, false), (600, false, true), (nil, true, true)]
            as [(Int?, Bool, Bool)]
    )
    mutating func aDeadlineNeedsTheDeviceInTime(limit: Int?, checkpoints: Bool, isAdmitted: Bool) {
        node(1, [40])
        job(0, 4) { $0.resources.gpuOptions.checkpoints = checkpoints }
        job(1, 30, limit: limit) { $0.resources.gpuOptions.checkpoints = checkpoints }
        var due = JobSpecification(name: "due", kind: .batch, image: .rootFolder(path: "/r"))
        due.resources.shareGPU(.gibibytes(20))
        due.resources.gpuOptions.runTime = .seconds(1000)
        due.objective = .cpuTime(amount: .seconds(1000), frame: .seconds(3600))
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.at(2))
        let prospect = scheduler.dryRun(of: due, by: Bench.user, limit: 10)
        var forecast = SubmissionForecast(AdmissionSummary(verdict: .feasible, reason: ""), prospect)
        forecast.reviseVerdict(for: due, by: Bench.user, in: bench.state, suspects: [], now: Bench.at(2))
        #expect(forecast.admission.verdict.isAdmitted == isAdmitted, "\(forecast.admission.reason)")
        bench.job(2, at: 2) { $0 = due }
        var rescue = RescuePlan(gracePeriod: .zero)
        let preempted: [JobID] = rescue.steps(bench.state, now: Bench.at(70)).map(\.job)
        #expect(preempted == (checkpoints ? [Bench.id(1)] : []))
    }

    /// Three shares of 50 GiB add up to less than two devices.
    @Test(arguments: [(20, 1), (40, 2), (50, 3)] as [(Int64, Int)])
    func autoscalingStartsAsManyMachinesAsTheSharesFill(share: Int64, machines: Int) {
        var cloud = Cloud()
        cloud.set { ($0.gpus, $0.gpuKind.memory) = (1, .gibibytes(80)) }
        cloud.build = { ($0.deviceCount, $0.gpuDevices) = (1, Self.devices([80])) }
        for _ in 0..<3 {
            cloud.submit(runs: 1000) {
                $0.resources.cpus = 1
                $0.resources.shareGPU(.gibibytes(share))
            }
        }
        cloud.run(80, (1...machines).map { "a-\($0) on" }.joined(separator: ", "))
        #expect(cloud.state.waitingJobCount == 0)
    }

    @Test func aMachineCountsBeforeItHasListedItsGPUs() {
        var cloud = Cloud()
        cloud.set { ($0.gpus, $0.gpuKind.memory) = (1, .gibibytes(80)) }
        cloud.build = { $0.deviceCount = 1 }
        cloud.submit { $0.resources.shareGPU(.gibibytes(8)) }
        cloud.run(50, "a-1 on")
    }

    /// The state refuses an overcommitted device, and accepts any job that fits.
    @Test mutating func noJobWaitsBesideADeviceThatFits() {
        node(1, [80, 16, 40])
        node(2, [24, 80])
        var scheduler = Scheduler()
        for step in 0..<120 {
            let draw = Int(stableHash("\(step * 7919)") >> 16)
            let time = Bench.at(Double(step))
            bench.job(step, at: Double(step)) { job in
                (job.resources.gpus, job.resources.gpuKind) = (
                    1 + draw % 2, GPUKind(memory: .gibibytes(Int64(draw % 41)))
                )
                if draw % 5 > 0 { job.resources.shareGPU(.gibibytes(Int64(1 + draw % 47))) }
            }
            if step >= 15 {
                bench.apply(.job(.requestCancel(job: Bench.id(step - 15), grace: .zero, by: Bench.user, time: time)))
            }
            guard step % 3 == 0 else { continue }
            scheduler.sync(to: bench.state, now: time)
            for command in scheduler.plan() { bench.apply(command) }
            for job in bench.state.waitingJobs {
                for node in [Bench.node(1), Bench.node(2)] {
                    var trial = bench.state
                    let outcome = trial.apply(.job(.assign(job: job.id, node: node, reason: "", time: time)))
                    #expect(outcome.refusal != nil, "step \(step)")
                }
            }
        }
    }
}
