import JobModel
import Elasticity
import MachineRules
import Queueing

/// Replays a job trace through the real scheduling queue and autoscaler, with a simulated provider.
package struct ElasticReplay {
    private enum Event {
        case submission
        case end(job: Int, run: Int)
        case providerEvent(SimulatedProvider.ProviderEvent)
        case reconcile
    }

    /// The times of the last or next occurrence of recurring events.
    private struct Times {
        var lastUsageUpdate = 0.0
        var lastPass = -Double.infinity
        var nextPass = Double.infinity
        /// When a job last ended.
        var lastJobEnd = 0.0
        var submission = 0.0
    }

    private let policy: ScalingPolicy
    private let setupSeconds: Double
    private let maximumRunTime: Double
    private let poolsOfClass: [[Int]]
    private let jobs: [ReplayJobs.Job]
    private var fleet: Fleet
    private var queue = SchedulingQueue()
    private var provider: SimulatedProvider
    private var reactive: ReactivePolicy
    private var events = EventQueue<Event>()
    private var statistics: ReplayStatistics
    private var log: ((Double, String) -> Void)?

    private var now = 0.0
    /// The submission time of each job submitted so far.
    private var submissionTimes: [Double] = []
    /// The scheduled jobs that have yet to arrive, the next one last.
    private var scheduled: [Int]
    /// The current run of each job.
    private var runs: [(number: Int, machines: [Int], start: Double)?]
    /// The jobs on each machine.
    private var jobsByMachine: [[Int]]
    /// The number of runs started so far.
    private var runCount = 0
    private var runningCount = 0
    /// Whether each machine has run a job since it joined.
    private var isSetUp: [Bool]
    private var onCount = 0
    private var times = Times()

    /// Prepares a replay; jobs declare their run time only with `knowsRunTimes`, and `seed` drives the provider.
    package init(
        _ trace: JobTrace,
        classes: [SimulatedClass],
        policy: ScalingPolicy = .godwit,
        knowsRunTimes: Bool = true,
        seed: UInt64 = 1
    ) throws(TableProblem) {
        let classes = policy.applied(to: classes)
        let prepared = try ReplayJobs(trace, classes: classes.map(\.settings), knowsRunTimes: knowsRunTimes)
        self.policy = policy
        setupSeconds = trace.setupSeconds
        jobs = prepared.jobs
        maximumRunTime = trace.setupSeconds + prepared.jobs.reduce(0) { max($0, $1.runSeconds) }
        poolsOfClass = classes.indices.map { classIndex in
            prepared.pools.indices.filter { prepared.pools[$0].contains(classIndex) }
        }
        scheduled = prepared.jobs.indices.filter { prepared.jobs[$0].isScheduled }.reversed()
        runs = Array(repeating: nil, count: prepared.jobs.count)
        submissionTimes.reserveCapacity(prepared.jobs.count)
        fleet = Fleet(classes.map(\.settings), now: 0)
        provider = SimulatedProvider(classes, machineCount: fleet.machines.count, seed: seed)
        reactive = ReactivePolicy(isSerial: policy == .serial)
        isSetUp = fleet.machines.map { _ in false }
        jobsByMachine = fleet.machines.map { _ in [] }
        statistics = ReplayStatistics(prepared, of: trace, classes: classes, machineCount: fleet.machines.count)

        queue.usesFirstFit = true
        for _ in 0..<prepared.accountCount { queue.addAccount() }
        for pool in prepared.pools.indices {
            queue.setPool(pool, nodes: [])
            queue.setGPURequest(prepared.gpuRequests[pool], of: pool)
        }
        for (number, machine) in fleet.machines.enumerated() {
            queue.setNode(number, capacity: fleet.classes[machine.classIndex].capacity)
            queue.capacity += fleet.classes[machine.classIndex].capacity
            guard let memory = fleet.classes[machine.classIndex].gpuMemory else { continue }
            let devices = GPUDevice.planned(
                fleet.classes[machine.classIndex].capacity.wholeGPUs,
                of: GPUKind(memory: memory)
            )
            queue.setGPUs(devices, of: number, machine: number)
        }
        for (classIndex, simulated) in classes.enumerated() {
            let count = min(simulated.quota, max(simulated.initialCount, simulated.settings.minimum))
            for machine in fleet.machines(of: classIndex).prefix(count) {
                provider.startBilling(machine, classIndex: classIndex, now: 0)
                fleet.adopt(machine, now: 0)
                markJoined(machine)
            }
            statistics.report.classes[classIndex].peak = count
        }
    }

    /// Runs until all jobs have ended and scale-down is complete; `log` receives each scaling action and warning.
    package consuming func run(log: ((Double, String) -> Void)? = nil) -> ReplayReport {
        self.log = log
        scheduleNextSubmission()
        requestPass(at: 0)
        push(.reconcile, at: 0)
        while let first = events.firstTime, case let time = Double(bitPattern: UInt64(first)), !isOver(at: time) {
            now = time
            var hasChanged = false
            while events.firstTime == first, let (_, event) = events.pop() { hasChanged = handle(event) || hasChanged }
            if hasChanged {
                runSchedulerPass()
                if !fleet.isFixedSize { requestPass(at: now) }
            }
            if now >= times.nextPass { reconcile() }
            statistics.sample(waiting: queue.waitingCount, running: runningCount, on: onCount, provider, now: now)
        }
        return statistics.finalReport(provider)
    }

    /// The number of jobs submitted so far.
    private var submittedCount: Int { submissionTimes.count }
    private var isDone: Bool { statistics.doneCount == jobs.count }

    private func isOver(at time: Double) -> Bool {
        time > max(times.lastJobEnd, times.submission) + ReplayStatistics.stuckAfter + maximumRunTime
    }

    /// Schedules an event, keyed by the time's bit pattern, because non-negative doubles sort like their bit patterns.
    private mutating func push(_ event: Event, at time: Double) {
        events.push(event, at: Int64(time.magnitude.bitPattern))
    }

    /// Handles an event, and returns whether any job or machine has changed.
    private mutating func handle(_ event: Event) -> Bool {
        switch event {
        case .reconcile: return false
        case .submission: submit()
        case .end(let job, let number):
            guard let run = runs[job], run.number == number else { return false }
            release(job)
            queue.recordRunTime(now - run.start, of: jobs[job].entry.account)
            let isOnTime = jobs[job].deadline.map { now <= submissionTimes[job] + $0 } ?? false
            statistics.recordCompletion(waited: run.start - submissionTimes[job], meetsDeadline: isOnTime, now: now)
            times.lastJobEnd = now
            if statistics.doneCount == submittedCount, !isDone, jobs[submittedCount].submitted == nil {
                scheduleNextSubmission()
            }
        case .providerEvent(let answer):
            // Ignore failures after the last job, or permanent machines would fail and restart forever.
            guard !(isDone && answer.event == .lost) else { return false }
            return handleProviderEvent(answer)
        }
        return true
    }

    // MARK: Jobs

    private mutating func scheduleNextSubmission() {
        guard submittedCount < jobs.count else { return }
        times.submission = jobs[submittedCount].submitted ?? now + (jobs[submittedCount].blockDelay ?? 0)
        push(.submission, at: times.submission)
    }

    /// Submits the next job, or the next block: a group of jobs that arrive together after all earlier ones have ended.
    private mutating func submit() {
        let isBlock = jobs[submittedCount].submitted == nil
        repeat {
            queue.add(entry(of: submittedCount, at: now))
            submissionTimes.append(now)
        } while isBlock && submittedCount < jobs.count && jobs[submittedCount].blockDelay == nil
        if !isBlock { scheduleNextSubmission() }
    }

    private func entry(of job: Int, at time: Double) -> QueueEntry {
        var entry = jobs[job].entry
        if let deadline = jobs[job].deadline { entry.deadline = time + deadline }
        return entry
    }

    private mutating func runSchedulerPass() {
        // Fair-share usage decays over days, so once a minute is enough.
        if now >= times.lastUsageUpdate + 60 {
            queue.accrueUsage(seconds: now - times.lastUsageUpdate)
            times.lastUsageUpdate = now
        }
        var pass = queue.beginPass(now: now)
        while let offer = queue.next(in: &pass) {
            let job = offer.entry.rank.index
            let machines = queue.preferredNodes(of: offer)
            queue.markRunning(offer.entry, on: machines, since: now)
            runCount += 1
            runningCount += 1
            runs[job] = (runCount, machines, now)
            let isReady = machines.allSatisfy { isSetUp[$0] }
            push(.end(job: job, run: runCount), at: now + jobs[job].runSeconds + (isReady ? 0 : setupSeconds))
            for machine in machines {
                statistics.addJob(on: machine, now: now)
                fleet.recordAllocation(offer.entry.size, on: machine, now: now)
                jobsByMachine[machine].append(job)
                isSetUp[machine] = true
            }
        }
        queue.endPass(pass)
    }

    private mutating func release(_ job: Int) {
        guard let machines = runs[job].take()?.machines else { return }
        runningCount -= 1
        queue.remove(jobs[job].entry.id)
        for machine in machines {
            jobsByMachine[machine].removeAll { $0 == job }
            fleet.recordAllocation(jobs[job].entry.size, count: -1, on: machine, now: now)
            statistics.removeJob(machine, classIndex: fleet.machines[machine].classIndex, now: now)
        }
    }

    // MARK: Machines

    private mutating func requestPass(at time: Double) {
        let time = max(time, times.lastPass + fleet.passInterval)
        guard time < times.nextPass else { return }
        times.nextPass = time
        if time > now { push(.reconcile, at: time) }
    }

    private mutating func reconcile() {
        times.lastPass = now
        times.nextPass = .infinity
        while let next = scheduled.last, next < submittedCount { scheduled.removeLast() }
        var upcoming = [(entry: QueueEntry, time: Double)]()
        var later = Double.infinity
        for job in scheduled.reversed() {
            let time = jobs[job].submitted ?? 0
            guard time <= now + fleet.lookahead else {
                later = time - fleet.lookahead
                break
            }
            upcoming.append((entry(of: job, at: time), time))
        }
        let demand = Demand(queue: queue, pools: poolsOfClass, upcomingJobs: upcoming)
        let plan =
            policy == .reactive || policy == .serial
            ? reactive.reconcile(at: demand, &fleet, now: now) : fleet.reconcile(at: demand, now: now)
        for warning in plan.warnings { log?(now, warning.message) }
        for order in plan.orders { execute(order) }
        if plan.orders.contains(where: { $0.action == .undrain }) { runSchedulerPass() }
        // After the last job, only scale-down matters.
        guard !isDone || fleet.classes.indices.contains(where: hasSurplus) else { return }
        requestPass(at: min(plan.nextPassTime, later))
    }

    /// Whether a class has machines that scale-down will stop.
    private func hasSurplus(_ classIndex: Int) -> Bool {
        provider.hasSurplus(classIndex, keepsSpare: policy == .godwit)
            || fleet.machines(of: classIndex).contains { fleet.machines[$0].power == .stopping }
    }

    private mutating func execute(_ order: ScalingOrder) {
        let classIndex = fleet.machines[order.machine].classIndex
        log?(now, fleet.message(for: order))
        switch order.action {
        case .start, .wake: statistics.report.classes[classIndex].starts += 1
        case .drain: queue.closeNode(order.machine)
        case .undrain: queue.openNode(order.machine, to: poolsOfClass[classIndex])
        case .suspend, .destroy:
            queue.closeNode(order.machine)
            switch order.reason {
            case .notStopped: break
            case .notJoined: statistics.report.classes[classIndex].failures += 1
            default: onCount -= 1
            }
        }
        if let (answer, time) = provider.execute(order, classIndex: classIndex, now: now) {
            push(.providerEvent(answer), at: time)
        }
        statistics.recordMachineCount(provider, classIndex: classIndex)
    }

    private mutating func handleProviderEvent(_ answer: SimulatedProvider.ProviderEvent) -> Bool {
        let number = answer.machine
        let machine = fleet.machines[answer.machine]
        let since = provider.paidSince[number]
        guard provider.deliver(answer, classIndex: machine.classIndex, now: now) else { return false }
        let order = fleet.receive(answer.event, of: number, now: now)
        guard fleet.machines[number].power != machine.power else { return false }
        switch answer.event {
        case .joined: markJoined(number)
        case .stopped:
            if isDone { statistics.recordLateStop(classIndex: machine.classIndex, paidSince: since, now: now) }
        case .failed: statistics.report.classes[machine.classIndex].failures += 1
        case .refused:
            statistics.report.classes[machine.classIndex].failures += 1
            log?(now, "The provider refuses \(machine.name).")
        case .lost:
            statistics.report.classes[machine.classIndex].failures += 1
            for job in jobsByMachine[number].sorted() {
                release(job)
                queue.add(entry(of: job, at: submissionTimes[job]))
                statistics.report.lostRuns += 1
            }
        }
        if let order { execute(order) }
        return true
    }

    private mutating func markJoined(_ machine: Int) {
        let classIndex = fleet.machines[machine].classIndex
        queue.openNode(machine, to: poolsOfClass[classIndex])
        isSetUp[machine] = false
        onCount += 1
        if let (answer, time) = provider.randomFailure(of: machine, classIndex: classIndex, now: now) {
            push(.providerEvent(answer), at: time)
        }
    }
}
