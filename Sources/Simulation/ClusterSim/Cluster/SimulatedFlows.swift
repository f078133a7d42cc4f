import JobModel
import ClusterState

extension ClusterSimulation {
    /// Turns a client's job into a workflow of four steps.
    ///
    /// The steps are an array, a schedule, a job that depends on the whole array, and a job that depends on one of the
    /// array's tasks.
    func workflow(_ submission: Submission) -> Command {
        func job(_ name: String, _ change: (inout Submission) -> Void) -> Submission {
            var job = submission
            job.id = .random(using: &generator)
            job.idempotencyKey = nil
            job.flow = Flow()
            job.specification.name += ".\(name)"
            job.specification.retries.limit = randomInt(0..<2)
            job.flow?.parent = submission.id
            change(&job)
            return job
        }
        let array = job("array") { $0.specification.array = .init(indices: .init(count: 8), atOnce: randomInt(2..<7)) }
        let schedule = job("schedule") {
            var schedule = JobSpecification.Schedule(when: "R\(FlowChecker.runCount)//PT1S")
            schedule.missed = .all
            schedule.overlap = randomInt(0..<2) == 0 ? .wait : .allow
            $0.specification.schedule = schedule
            $0.flow?.schedule = ScheduleStatus(
                due: Timestamp(seconds: submission.time.seconds.rounded(.down)),
                zone: nil
            )
        }
        let dependents = [nil, 6].map { (index: Int?) in
            job(index == nil ? "last" : "early") {
                let awaited = DependencyStatus(job: array.id, name: array.specification.name, index: index, on: .end)
                $0.specification.after = [.init(job: awaited.reference, on: .end)]
                $0.flow?.awaited = [awaited]
            }
        }
        var first = submission
        var others = [array, schedule]
        others += dependents
        first.flow = Flow()
        first.flow?.steps = others.map { WorkflowStep(job: $0.id, name: $0.specification.name) }
        return .flow(.submitTogether(first: first, others: others))
    }
}

extension SimulatedAgent {
    /// The leader's commands for due schedules, plus any task commands of injected bugs.
    ///
    /// Each command is paired with the key that rate-limits its retries.
    func flowCommands(isNewLeadership: Bool) -> [(String, Command)] {
        var commands: [(String, Command)] = []
        for case .flow(.processDueRun(let job, let due, var next, let time)) in machine.state.dueRuns(at: wallTime) {
            if isNewLeadership, bugs.contains(.countsRunsFromElection) { next = next.map { max($0, time) } }
            commands.append(("\(job) \(due)", .flow(.processDueRun(job: job, due: due, next: next, time: time))))
        }
        for job in isNewLeadership ? machine.state.liveJobs : [] {
            if bugs.contains(.restartsArrays), job.tasks != nil {
                let restart = FlowCommand.restartTasks(
                    job: job.id,
                    index: nil,
                    onlyFailed: false,
                    by: job.submitter,
                    time: wallTime
                )
                commands.append(("\(job.id) anew", .flow(restart)))
            }
            if bugs.contains(.treatsStartedTasksAsDone), job.role.isTask, job.state.mayHaveContainer {
                let done = JobCommand.exited(
                    job: job.id,
                    incarnation: job.incarnation,
                    exit: .exited(code: 0),
                    consumed: nil,
                    time: wallTime
                )
                commands.append(("\(job.id) done", .job(done)))
            }
        }
        return commands
    }
}

/// Checks that no array task or scheduled run is lost, skipped or started twice.
///
/// The checks rely on observed container exits, because the parent jobs' counters could be wrong.
struct FlowChecker {
    static let runCount = 5

    /// The job for each unit of work, keyed by time for a scheduled run and otherwise by name.
    private var jobs: [String: JobID] = [:]
    private var ended: Set<String> = []
    /// The exits of the containers that ran to completion.
    var exits: [JobID: [ContainerExit]] = [:]

    private static func workKey(_ job: JobRecord) -> String {
        let time = job.flow?.variables?.first { $0.name == "GODWIT_TURN_TIME" }
        return time.map { "\(job.specification.name.prefix { $0 != "[" }) at \($0.value)" } ?? job.specification.name
    }

    /// Checks a job after a committed change.
    mutating func violation(in job: JobRecord, _ state: ClusterState) -> String? {
        let work = Self.workKey(job)
        if jobs.updateValue(job.id, forKey: work) ?? job.id != job.id || ended.contains(work) && !job.state.isFinal {
            return "started twice: \(work), now as \(job.id)"
        }
        if job.state.isFinal { ended.insert(work) }
        if job.state == .completed, job.role.isRunnable, exits[job.id]?.contains(where: \.isSuccess) != true {
            return "lost: \(work) counts as done, but no container completed it"
        }
        guard job.state.mayHaveContainer, let parent = job.parent.flatMap(state.job) else { return nil }
        if let open = job.specification.after.first(where: { !ended.contains($0.job) }) {
            return "too early: \(work) runs before the end of \(open.job)"
        }
        let limit = parent.specification.schedule?.overlap == .wait ? 1 : parent.specification.array?.atOnce ?? .max
        let count = state.activeJobs.count { $0.parent == parent.id && $0.state.mayHaveContainer }
        return count > limit ? "too many: \(count) of \(parent.specification.name) run at once" : nil
    }

    /// Checks at the end of the run that every expected child of a parent job has ended and was counted.
    func violation(atEndOf parent: JobRecord, _ state: ClusterState) -> String? {
        guard let counts = parent.counts, parent.state != .cancelled else { return nil }
        let name = parent.specification.name
        var expected = parent.flow?.steps?.map(\.name) ?? []
        for index in 0..<(parent.specification.array?.indices.count ?? 0) { expected.append("\(name)[\(index)]") }
        for run in 0..<Self.runCount where parent.specification.schedule != nil {
            let due = parent.submitted + Duration.seconds(run)
            expected.append("\(name) at \(due.secondsText)")
        }
        let children = expected.map { jobs[$0].flatMap(state.job) }
        for (work, child) in zip(expected, children) where child?.state != .completed && child?.state != .failed {
            return "skipped: \(work)"
        }
        let done = children.count { $0?.state == .completed }
        return counts.done == done && counts.failed == expected.count - done ? nil : "counts: \(name) says \(counts)"
    }
}
