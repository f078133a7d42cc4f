import JobModel
import ClusterState
import Elasticity
import Placement
import QoS
import Queueing

/// Replays a job trace through the real state, admission, scheduler, deadline rescue and autoscaler.
///
/// Deadline rescue migrates jobs that would otherwise be late. Each node has its own QoS controller, which allocates
/// its vCPUs.
package struct LeaderReplay {
    enum Event {
        case providerEvent(SimulatedProvider.ProviderEvent)
        /// A migrating job resumes.
        case migrationEnd(NodeSimulator.HostedJob)
    }

    /// A job that has started.
    private struct Run {
        var start: Double
        /// CPU seconds that earlier containers have used.
        var earlierCPUSeconds = 0.0
    }

    /// The largest trace; more jobs would take minutes to replay.
    static var jobLimit: Int { 50_000 }
    /// The longest replay in seconds, which keeps timestamps from overflowing.
    private static var timeLimit: Double { 7e9 }
    /// The start of the replay, on the first of a month so that budget periods begin with it.
    static let origin = Timestamp(seconds: 1_798_761_600)

    var state = ClusterState()
    var machines: ReplayedMachines
    var statistics: ReplayStatistics
    var events = EventQueue<Event>()
    /// The node of each running machine, by machine index.
    var nodes: [Int: ReplayedNode] = [:]
    var log: ((Double, String) -> Void)?
    private(set) var seconds = 0.0

    private var scheduler = Scheduler()
    private var rescue = RescuePlan()
    private let jobs: [ReplayJobs.Job]
    private var submittedCount = 0
    private var runs: [JobID: Run] = [:]
    /// When a job last arrived or ended.
    private var lastProgressTime = 0.0

    var now: Timestamp { Self.origin + .seconds(seconds) }
    var isDone: Bool { submittedCount == jobs.count && state.count(of: .live) == 0 }

    /// Prepares a replay, and throws if the state refuses the cluster's settings.
    init(_ prepared: ReplayJobs, of trace: JobTrace, classes: [SimulatedClass], seed: UInt64) throws(Refusal) {
        guard prepared.jobs.count <= Self.jobLimit, prepared.jobs.allSatisfy({ $0.submitted != nil }) else {
            throw Refusal(
                .exhausted,
                "Deadline replay supports at most \(Self.jobLimit) jobs, all with submission times."
            )
        }
        guard prepared.jobs.allSatisfy({ $0.entry.gang == nil }) else {
            throw Refusal(.invalid, "Deadline replay does not support jobs on several nodes.")
        }
        jobs = prepared.jobs
        let span =
            jobs.reduce(jobs.last?.submitted ?? 0) { $0 + $1.runSeconds } + (jobs.compactMap(\.deadline).max() ?? 0)
        guard span < Self.timeLimit / 2 else { throw Refusal(.exhausted, "The jobs may take more than a century.") }
        machines = ReplayedMachines(classes, pools: prepared.pools, seed: seed)
        statistics = ReplayStatistics(prepared, of: trace, classes: classes, machineCount: machines.names.count)
        if jobs.contains(where: \.isScheduled) {
            statistics.report.notes.append("In a trace with deadlines, scheduled jobs are not known in advance.")
        }
        var limits = state.limits
        limits.liveJobs = Self.jobLimit
        try apply(.job(.configure(limits)))
        try bootstrap()
    }

    /// Prepares a replay of any trace, even one without deadlines.
    package init(_ trace: JobTrace, classes: [SimulatedClass], seed: UInt64 = 1) throws {
        let prepared = try ReplayJobs(trace, classes: classes.map(\.settings), knowsRunTimes: true)
        try self.init(prepared, of: trace, classes: classes, seed: seed)
    }

    /// Runs until all jobs have ended and scale-down is complete; `log` receives each decision.
    package consuming func run(log: ((Double, String) -> Void)? = nil) throws(TableProblem) -> ReplayReport {
        self.log = log
        // A job that has waited for a week is stuck, unless it may be waiting for a new budget period.
        let hasBudget = machines.classes.contains { $0.dayBudget != nil || $0.monthBudget != nil }
        let stallLimit = (hasBudget ? ReplayStatistics.stuckAfter : 7 * 86400) + (jobs.map(\.runSeconds).max() ?? 0)
        do throws(Refusal) {
            while true {
                try processDueEvents()
                guard !isDone || hasSurplus else { break }
                let next = nextStepTime()
                guard
                    next < min(Self.timeLimit, submittedCount < jobs.count ? .infinity : lastProgressTime + stallLimit)
                else {
                    break
                }
                try advance(to: next)
            }
        } catch { throw TableProblem("after \(Int(seconds)) s the replay cannot go on; please report this. \(error)") }
        return statistics.finalReport(machines.provider)
    }

    mutating func apply(_ command: Command) throws(Refusal) {
        if let refusal = state.apply(command).refusal { throw refusal }
    }

    mutating func push(_ event: Event, at time: Double) { events.push(event, at: Int64(time.magnitude.bitPattern)) }

    private var nextEventTime: Double { events.firstTime.map { Double(bitPattern: UInt64($0)) } ?? .infinity }

    // MARK: Time

    /// Processes all events, submissions and scheduling work that are due at the current time.
    private mutating func processDueEvents() throws(Refusal) {
        while nextEventTime <= seconds, let (_, event) = events.pop() {
            switch event {
            case .providerEvent(let answer): try handleProviderEvent(answer)
            case .migrationEnd(let resident): try finishMigration(resident)
            }
        }
        try startJobs()
        while submittedCount < jobs.count, jobs[submittedCount].submitted ?? 0 <= seconds {
            try submit(jobs[submittedCount], as: JobID(rawValue: "\(submittedCount)"))
            submittedCount += 1
            lastProgressTime = seconds
            try startJobs()
        }
        if nodes.values.contains(where: \.hasDeadlines) {
            for step in rescue.steps(state, now: now) { try migrate(step) }
        }
        try scale()
        try startJobs()
        let moment = now
        for number in nodes.keys { nodes[number]?.updateAllocations(now: moment) }
        let waiting = state.count(of: .live) - runs.count
        statistics.sample(waiting: waiting, running: runs.count, on: nodes.count, machines.provider, now: seconds)
    }

    private func nextStepTime() -> Double {
        var next = min(
            nextEventTime,
            machines.nextPass,
            submittedCount < jobs.count ? jobs[submittedCount].submitted ?? 0 : .infinity
        )
        for node in nodes.values { next = min(next, seconds + node.nextEnd) }
        for job in state.activeJobs + state.jobs(in: .waitingDeadline).prefix(100) {
            if let pauseEnd = job.attempts.notBefore, pauseEnd > now {
                next = min(next, seconds + (pauseEnd - now).inSeconds)
            }
            guard let deadline = job.deadline, deadline > now else { continue }
            // Real agents decide once a second. Stepping by a twentieth of the remaining time is nearly as accurate and
            // much faster.
            next = min(next, seconds + max(1, (deadline - now).inSeconds / 20))
        }
        return max(next, seconds + 1e-3)
    }

    private mutating func advance(to moment: Double) throws(Refusal) {
        let step = moment - seconds
        for number in nodes.keys { nodes[number]?.advance(step) }
        seconds = moment
        var readings = [LedgerReading]()
        var ended = [(machine: Int, job: JobID)]()
        for (number, node) in nodes.sorted(by: { $0.key < $1.key }) {
            for resident in node.hostedJobs {
                let id = resident.job.declared.id
                if resident.ended != nil { ended.append((number, id)) }
                guard resident.job.declared.objective != nil, let record = state.job(id) else { continue }
                readings.append(
                    LedgerReading(job: id, incarnation: record.incarnation, consumed: containerCPUTime(of: resident))
                )
            }
        }
        try apply(.job(.ledger(readings: readings, time: now)))
        // Run the autoscaler before removing the jobs, because a machine's idle time counts from the last autoscaling
        // pass in which it had a job.
        if !ended.isEmpty { try scale() }
        for (machine, id) in ended { try end(id, on: machine) }
    }

    /// The CPU time of a job's current container.
    private func containerCPUTime(of resident: NodeSimulator.HostedJob) -> Duration {
        .seconds(resident.consumed - (runs[resident.job.declared.id]?.earlierCPUSeconds ?? 0))
    }

    // MARK: Jobs

    private func traceJob(_ id: JobID) -> ReplayJobs.Job { jobs[Int(id.rawValue) ?? 0] }

    private mutating func submit(_ traced: ReplayJobs.Job, as id: JobID) throws(Refusal) {
        let entry = traced.entry
        let cpus = Double(traced.entry.size.milliCPUs) / 1000
        var job = JobSpecification(name: entry.id.rawValue, kind: .batch, image: .rootFolder(path: "/"))
        job.resources.cpus = VCPUCount(cpus)
        job.resources.gpus = entry.size.wholeGPUs
        if let share = traced.gpuShare { job.resources.shareGPU(share) }
        job.resources.memory = entry.size.memoryBytes > 0 ? ByteCount(rawValue: entry.size.memoryBytes) : nil
        job.constraints.labels = [ReplayedMachines.label(pool: entry.pool)]
        job.checkpoint.recovery = .restart
        let user = UserID(rawValue: "u\(entry.account)")
        job.scheduling.account = AccountID(rawValue: user.rawValue)
        var admission: AdmissionSummary?
        if let frame = traced.deadline {
            job.objective = .cpuTime(amount: .seconds(traced.runSeconds * cpus), frame: .seconds(frame))
            admission = admit(job, by: user)
            if admission?.verdict.isAdmitted != true { statistics.report.deadlinesRefused += 1 }
            log?(seconds, "\(job.name): \(admission?.reason ?? "")")
        } else if entry.duration != QueueEntry.unknownDuration {
            job.scheduling.timeLimit = .seconds(entry.duration)
        }
        try apply(
            .job(.submit(Submission(id: id, specification: job, submitter: user, time: now, admission: admission)))
        )
        machines.requestPass(at: seconds)
    }

    private mutating func admit(_ job: JobSpecification, by user: UserID) -> AdmissionSummary {
        let dryRun = scheduler.dryRun(of: job, by: user, limit: Scheduler.submissionQueueLimit)
        let targetNode = (dryRun.start?.node ?? dryRun.eventualNode).flatMap(state.node)
        let runningJobs = targetNode.flatMap { machines.numbers[$0.node] }.flatMap { nodes[$0]?.views } ?? []
        let answer = QoSController().admit(
            JobView(id: JobID(rawValue: "candidate"), specification: job, submitted: now),
            among: runningJobs + dryRun.competingJobs.map(view),
            capacity: targetNode?.vcpus ?? job.resources.cpus,
            now: now
        )
        var forecast = SubmissionForecast(AdmissionSummary(answer), dryRun)
        forecast.reviseVerdict(for: job, by: user, in: state, suspects: [], now: now)
        return forecast.admission
    }

    private func view(_ record: JobRecord) -> JobView {
        var view = JobView(id: record.id, specification: record.specification, submitted: record.submitted)
        view.started = record.firstStarted
        view.isUnadmitted = record.admission.map { !$0.verdict.isAdmitted }
        return view
    }

    /// Carries out the scheduler's plans until it has none.
    private mutating func startJobs() throws(Refusal) {
        while true {
            scheduler.sync(to: state, now: now)
            let commands = scheduler.plan()
            guard !commands.isEmpty else { return }
            for command in commands {
                try apply(command)
                if case .job(.assign(let job, let node, _, _, _)) = command { try start(job, on: node) }
            }
        }
    }

    private mutating func start(_ id: JobID, on node: NodeID) throws(Refusal) {
        try apply(.job(.begin(job: id, node: node, time: now)))
        guard let incarnation = state.job(id)?.incarnation, let machine = machines.numbers[node] else { return }
        try apply(.job(.started(job: id, incarnation: incarnation, time: now)))
        guard let record = state.job(id) else { return }
        let cpus = record.specification.resources.cpus.rawValue
        let work = SimulatedJob.Segment.compute(cpuSeconds: traceJob(id).runSeconds * cpus, width: cpus)
        let job = SimulatedJob(declared: view(record), segments: [work])
        nodes[machine]?.add(job)
        runs[id] = Run(start: seconds)
        statistics.addJob(on: machine, now: seconds)
    }

    private mutating func end(_ id: JobID, on machine: Int) throws(Refusal) {
        guard let record = state.job(id), let resident = removeJob(id, from: machine), let run = runs[id] else {
            return
        }
        let incarnation = record.incarnation
        let consumed = containerCPUTime(of: resident)
        try apply(
            .job(.exited(job: id, incarnation: incarnation, exit: .exited(code: 0), consumed: consumed, time: now))
        )
        let isOnTime = record.deadline.map { now <= $0 + .milliseconds(1) } ?? false
        statistics.recordCompletion(
            waited: run.start - (traceJob(id).submitted ?? 0),
            meetsDeadline: isOnTime,
            now: seconds
        )
        runs[id] = nil
        lastProgressTime = seconds
        machines.requestPass(at: seconds)
    }

    private mutating func removeJob(_ id: JobID, from machine: Int) -> NodeSimulator.HostedJob? {
        guard let resident = nodes[machine]?.remove(id) else { return nil }
        statistics.removeJob(machine, classIndex: machines.classIndices[machine], now: seconds)
        return resident
    }

    /// Discards the progress of the jobs on a failed machine.
    mutating func loseJobs(on machine: Int) {
        for resident in nodes[machine]?.hostedJobs ?? [] {
            _ = removeJob(resident.job.declared.id, from: machine)
            runs[resident.job.declared.id] = nil
            statistics.report.lostRuns += 1
        }
    }

    // MARK: Migrations

    /// Migrates a job, with the downtime of the rescue plan's default model.
    private mutating func migrate(_ step: RescuePlan.Step) throws(Refusal) {
        guard case .migrate = step.action, let source = state.job(step.job)?.node.flatMap({ machines.numbers[$0] })
        else {
            return
        }
        for command in RescuePlan.commands([step], now: now) { try apply(command) }
        guard let record = state.job(step.job), let number = record.migrations.current?.number,
            let resident = removeJob(step.job, from: source)
        else { return }
        let bytes = record.memoryLimit ?? rescue.assumedSize
        let pause = rescue.baseDowntime + .seconds(Double(bytes.rawValue) / Double(rescue.bytesPerSecond))
        let handover = Migration.Handover(
            frozen: now,
            downtime: .zero,
            bytes: bytes,
            consumed: containerCPUTime(of: resident)
        )
        try apply(.migration(.migrationPrepared(job: step.job, number: number, time: now)))
        try apply(.migration(.handOver(job: step.job, number: number, handover: handover, time: now)))
        push(.migrationEnd(resident), at: seconds + pause.inSeconds)
        statistics.report.moves += 1
        log?(seconds, "\(record.specification.name): \(step.reason)")
    }

    /// Resumes a job at its destination, or at its source if only the destination was lost meanwhile.
    private mutating func finishMigration(_ resident: NodeSimulator.HostedJob) throws(Refusal) {
        let id = resident.job.declared.id
        guard let record = state.job(id), record.state.mayHaveContainer, let node = record.node,
            let machine = machines.numbers[node]
        else { return runs[id] = nil }
        guard nodes[machine]?.hostedJobs.contains(where: { $0.job.declared.id == id }) == false else { return }
        if let migration = record.migrations.current {
            try apply(.job(.started(job: id, incarnation: record.incarnation, time: now)))
            try apply(.migration(.migrationDrained(job: id, number: migration.number, sent: .zero, time: now)))
            runs[id]?.earlierCPUSeconds = resident.consumed
        }
        nodes[machine]?.insert(resident)
        statistics.addJob(on: machine, now: seconds)
        machines.requestPass(at: seconds)
    }
}
