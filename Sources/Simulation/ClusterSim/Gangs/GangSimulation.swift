import JobModel
import ClusterState
import Placement
import QoS

/// Simulates gangs (multi-node jobs) among a flood of small jobs, in steps of one second.
///
/// The state, admission, scheduler and preemption are real.
///
/// Small jobs keep arriving until every gang has ended, so a scheduler that lets them starve a gang fails the run.
package struct GangSimulation {
    /// The scenario that runs beside the small jobs.
    package enum Profile: String, Sendable, CaseIterable {
        /// Gangs and single jobs have deadlines, and every admitted deadline must be met.
        case deadlines
        /// Nodes are slow, lost and drained, members fail, and leaders change.
        case faults
    }

    /// A bug that tests inject to show that the checks detect it.
    package enum InjectedBug: Sendable {
        case ignoresBarrier, favoursSmallJobs, neverPreempts
    }

    /// The result of one run.
    package struct Report: Sendable {
        /// Gangs that have ended.
        package var gangs = 0
        /// Placements of gangs.
        package var attempts = 0
        /// Preemptions of gangs for deadlines.
        package var preemptions = 0
        /// Admitted deadlines of gangs and of other jobs.
        package var deadlines = 0
        /// Empty when every check has passed.
        package var violations: [String] = []
    }

    static let vcpus = 4.0
    /// The seconds during which gangs, deadlines and faults arrive.
    private let arrivalPeriod: Int
    /// The seconds after which a run fails, far more than all gangs would need in sequence.
    private var timeLimit: Int { 250 + 9 * arrivalPeriod }

    let profile: Profile
    let injectedBug: InjectedBug?
    var state = ClusterState()
    var report = Report()
    var nodes: [NodeID: GangNode] = [:]
    /// Each job's run time, or its CPU time if it is a single job with a deadline.
    private(set) var lengths: [JobID: Double] = [:]
    private var random: SeededGenerator
    private var scheduler = Scheduler()
    private var rescue = RescuePlan()
    private var second = 0

    var now: Timestamp { Timestamp(seconds: Double(1_700_000_000 + second)) }

    package init(seed: UInt64, profile: Profile, arrivalPeriod: Int = 150, injectedBug: InjectedBug? = nil) {
        self.arrivalPeriod = arrivalPeriod
        random = SeededGenerator(seed: seed)
        self.profile = profile
        self.injectedBug = injectedBug
    }

    /// Runs until all gangs and deadlines have ended, or a check fails.
    package consuming func run() -> Report {
        for number in 1...5 { join(number) }
        while report.violations.isEmpty {
            if second < arrivalPeriod {
                submitArrivals()
                if profile == .faults { injectFault() }
            } else {
                guard let open = state.jobs(in: .live).first(where: { $0.role.isGang || $0.deadline != nil }) else {
                    break
                }
                check(second < timeLimit, "starved: \(open.id) is \(open.state.rawValue). \(open.message)")
            }
            if second.isMultiple(of: 20) { repairNodes() }
            while state.waitingJobs.count(where: { !$0.role.isGang }) < 2 { submitSmallJob() }
            runLeaderPass()
            second += 1
            runNodes()
        }
        for job in state.jobs(in: .ended) where job.role.countsAsJob { checkOutcome(job) }
        return report
    }

    mutating func randomInt(_ range: ClosedRange<Int>) -> Int {
        range.lowerBound + Int(random.next() % UInt64(range.count))
    }

    mutating func check(_ holds: Bool, _ violation: @autoclosure () -> String) {
        if !holds { report.violations.append("\(violation()) (after \(second) s)") }
    }

    mutating func apply(_ command: Command) {
        if let refusal = state.apply(command).refusal { check(false, "refused: \(refusal)") }
    }

    private mutating func checkOutcome(_ job: JobRecord) {
        check(job.state == .completed, "failed: \(job.id). \(job.message)")
        if job.role.isGang {
            report.gangs += 1
            report.attempts = report.attempts + Int(job.incarnation.rawValue)
        }
        guard job.hasAdmittedDeadline, let ended = job.ended, let deadline = job.deadline else { return }
        report.deadlines += 1
        // Allow one second, because a job's end is noticed only at the next step.
        check(
            ended <= deadline + .seconds(1),
            "late: \(job.id) by \((ended - deadline).text). \(job.admission?.reason ?? "")"
        )
    }

    // MARK: The leader

    private mutating func runLeaderPass() {
        if profile == .deadlines, injectedBug != .neverPreempts {
            for step in rescue.steps(state, now: now) {
                guard case .preempt = step.action else { continue }
                for command in RescuePlan.commands([step], now: now) { apply(command) }
                report.preemptions += 1
            }
        }
        for command in state.expiredStarts(at: now) { apply(command) }
        scheduler.sync(to: state, now: now)
        for command in scheduler.plan() { apply(command) }
        reconcileNodes()
    }

    // MARK: Jobs

    private mutating func newJob(_ kind: String, cpus: ClosedRange<Int>) -> JobSpecification {
        var job = JobSpecification(name: "\(kind)\(lengths.count)", kind: .batch, image: .rootFolder(path: "/"))
        job.resources.cpus = VCPUCount(Double(randomInt(cpus)))
        job.resources.memory = .mebibytes(100)
        job.retries.limit = 100
        job.retries.maximumBackoff = .seconds(2)
        return job
    }

    private mutating func submitSmallJob() {
        var job = newJob("small", cpus: 1...3)
        let length = randomInt(20...60)
        job.scheduling.timeLimit = .seconds(length + randomInt(5...20))
        job.scheduling.priority = injectedBug == .favoursSmallJobs ? 1 : 0
        job.checkpoint.recovery = .restart
        submit(job, length: Double(length))
    }

    private mutating func submitArrivals() {
        if second == 0 {
            // This gang fills the cluster, so that the first deadline needs a preemption.
            var job = newJob("gang", cpus: 4...4)
            job.gang = GangSettings(count: nodes.count)
            job.network = JobSpecification.Network()
            job.gang?.spansSites = true
            submit(job, length: 50)
        } else if second % 25 == 1 {
            var job = newJob("gang", cpus: 2...4)
            var gang = GangSettings(count: randomInt(2...5))
            let length = randomInt(20...90)
            gang.spansSites = gang.count > 3
            gang.launch = randomInt(0...1) == 0 ? .mpi : .all
            gang.startTimeout = .seconds(10)
            if profile == .deadlines, second > 1, randomInt(0...1) == 0 {
                gang.runTime = .seconds(length)
                let work = Duration.seconds(length) * job.resources.cpus.rawValue
                job.objective = .cpuTime(amount: work, frame: .seconds(length + randomInt(20...200)))
            } else if randomInt(0...3) > 0 {
                job.scheduling.timeLimit = .seconds(length + 20)
            }
            job.gang = gang
            job.network = JobSpecification.Network()
            job.container.isExclusive = randomInt(0...4) == 0
            submit(job, length: Double(length))
        } else if profile == .deadlines, second == 2 || randomInt(0...9) == 0 {
            var job = newJob("urgent", cpus: 2...4)
            let length = randomInt(10...40)
            let work = Double(length) * job.resources.cpus.rawValue
            job.objective = .cpuTime(
                amount: .seconds(work),
                frame: .seconds(length + (second == 2 ? 20 : randomInt(5...40)))
            )
            submit(job, length: work)
        }
    }

    private mutating func submit(_ job: JobSpecification, length: Double) {
        let id = JobID(rawValue: job.name)
        let user = UserID(rawValue: "u\(randomInt(0...1))")
        var submission = Submission(id: id, specification: job, submitter: user, time: now)
        lengths[id] = length
        guard job.objective != nil else { return apply(.job(.submit(submission))) }
        scheduler.sync(to: state, now: now)
        let dryRun = scheduler.dryRun(of: job, by: user, limit: Scheduler.submissionQueueLimit)
        let runningJobs = (dryRun.start?.node ?? dryRun.eventualNode).map(state.jobsLeft) ?? []
        let answer = QoSController().admit(
            JobView(id: id, specification: job, submitted: now),
            among: (runningJobs + dryRun.competingJobs).map(\.view),
            capacity: VCPUCount(Self.vcpus),
            now: now
        )
        var forecast = SubmissionForecast(AdmissionSummary(answer), dryRun)
        forecast.reviseVerdict(for: job, by: user, in: state, suspects: [], now: now)
        guard forecast.admission.verdict.isAdmitted else { return }
        submission.admission = forecast.admission
        apply(.job(.submit(submission)))
    }

    // MARK: Faults

    private mutating func injectFault() {
        let name = NodeID(rawValue: "n\(randomInt(1...5))")
        let user = UserID(rawValue: "root")
        guard let node = nodes[name] else { return }
        let member = node.containers.keys.sorted().compactMap(state.job).first { $0.role == .member }
        switch randomInt(0...40) {
        case 0:
            nodes[name] = nil
            apply(.node(.nodeLost(node: name, reason: "silent", time: now)))
        case 1: apply(.node(.drain(node: name, restartsJobs: true, by: user, time: now)))
        case 2...3: if let member { end(member, on: name, .exited(code: 1)) }
        case 4...5: if let member { end(member, on: name, .signalled(number: 9, isOutOfMemory: false)) }
        case 6...7:
            scheduler = Scheduler()
            rescue = RescuePlan()
        case 8:
            let end = now + .seconds(15)
            nodes[name]?.hangsUntil = end
        default: break
        }
    }

    private mutating func repairNodes() {
        for node in state.nodes {
            if node.state == .lost { join(Int(node.member)) }
            if node.isDraining { apply(.node(.undrain(node: node.node, by: UserID(rawValue: "root"), time: now))) }
        }
    }
}
