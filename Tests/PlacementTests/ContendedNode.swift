import ClusterState
import JobModel
import Placement
import Testing

/// A node of four vCPUs with its leader; jobs without pinned vCPUs get only what is left, in equal parts.
struct ContendedNode {
    var bench = Bench()
    /// The CPU seconds that each job with a deadline really needs; other jobs never end.
    var work = 10.0
    private(set) var now = 0.0
    /// The most vCPUs that were pinned at once.
    private(set) var mostPinned = 0.0
    private var done: [JobID: Double] = [:]
    private var scheduler = Scheduler()
    private var review = DeadlineReview()
    private var estimates = EstimatePlan()

    var state: ClusterState { bench.state }
    var time: Timestamp { Bench.at(now) }

    init() {
        bench.node(1)
        bench.apply(.flow(.raiseToVersion11))
    }

    func job(_ name: String) throws -> JobRecord { try #require(state.job(JobID(rawValue: name))) }

    /// A job or array that declares 10 s of CPU time if it has a deadline; its name is its ID.
    func submission(_ name: String, tasks: Int? = nil, within seconds: Double?) -> Submission {
        var job = JobSpecification(name: name, kind: .batch, image: .rootFolder(path: "/r"))
        job.array = tasks.map { .init(indices: .init(count: $0)) }
        job.objective = seconds.map { .cpuTime(amount: .seconds(10), frame: .seconds($0)) }
        var result = Submission(id: JobID(rawValue: name), specification: job, submitter: Bench.user, time: time)
        result.admission = AdmissionSummary(verdict: .bestEffort, reason: "")
        result.flow = Flow()
        return result
    }

    /// The workflow `etl`: one job, then eight tasks, then one job.
    func workflow(within seconds: Double) -> [Submission] {
        var parent = submission("etl", within: nil)
        parent.specification.setDeadline(after: .seconds(seconds))
        var steps: [Submission] = []
        for name in ["fetch", "scan", "load"] {
            var step = submission(name, tasks: name == "scan" ? 8 : nil, within: seconds)
            step.flow?.parent = parent.id
            if let last = steps.last {
                step.specification.after = [.init(job: last.specification.name)]
                step.flow?.awaited = [DependencyStatus(job: last.id, name: last.specification.name, on: .success)]
            }
            steps.append(step)
        }
        parent.flow?.steps = steps.map { WorkflowStep(job: $0.id, name: $0.specification.name) }
        return [parent] + steps
    }

    func verdict(on submissions: [Submission]) -> AdmissionSummary? {
        SharedAdmission(state: state, suspects: [], now: time).verdict(onSubmitting: submissions)
    }

    mutating func submit(_ submissions: [Submission]) {
        var first = submissions[0]
        first.flow?.sharedVerdict = verdict(on: submissions)
        bench.apply(.flow(.submitTogether(first: first, others: Array(submissions.dropFirst()))))
    }

    /// Fills the node with tasks that never end, and leaves more of them waiting.
    mutating func saturate() {
        var greedy = submission("greedy", tasks: 100, within: nil)
        greedy.specification.scheduling.priority = 100
        submit([greedy])
        run(1)
    }

    mutating func changeLeader() {
        scheduler = Scheduler()
        review = DeadlineReview()
    }

    mutating func run(_ seconds: Int) {
        for _ in 0..<seconds {
            let time = time
            for command in state.dueRuns(at: time) { bench.apply(command) }
            for command in estimates.commands(bench.state, now: time) { bench.apply(command) }
            scheduler.sync(to: bench.state, now: time)
            for command in scheduler.plan() { bench.apply(command) }
            for command in review.commands(bench.state, now: time) { bench.apply(command) }
            for job in state.jobsLeft(on: Bench.node(1)) where job.state == .queued {
                bench.apply(.job(.begin(job: job.id, node: Bench.node(1), time: time)))
                bench.apply(.job(.started(job: job.id, incarnation: Incarnation(rawValue: 1), time: time)))
            }
            now += 1
            compute()
        }
    }

    private mutating func compute() {
        let time = time
        let jobs = state.jobsLeft(on: Bench.node(1))
        let pinned = jobs.compactMap(\.fixedAllocation?.rawValue)
        mostPinned = max(mostPinned, pinned.reduce(0, +))
        let share = min(1, max(0, 4 - pinned.reduce(0, +)) / Double(max(1, jobs.count - pinned.count)))
        for job in jobs where job.deadline != nil {
            let total = done[job.id, default: 0] + (job.fixedAllocation?.rawValue ?? share)
            done[job.id] = total
            let used = Duration.seconds(total)
            let number = job.incarnation
            let reading = LedgerReading(job: job.id, incarnation: number, consumed: used)
            bench.apply(.job(.ledger(readings: [reading], time: time)))
            guard total >= work else { continue }
            bench.apply(
                .job(.exited(job: job.id, incarnation: number, exit: .exited(code: 0), consumed: used, time: time))
            )
        }
    }
}
