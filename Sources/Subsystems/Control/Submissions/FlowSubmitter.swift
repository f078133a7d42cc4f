import CoreMetrics
import ClusterState
import ControlMessages
import JobFile
import JobModel
import Jobs
import Replication
import Telemetry

/// Builds and commits the submissions of arrays, schedules, workflows and jobs with dependencies.
struct FlowSubmitter: Sendable {
    let replica: Replica
    let controller: NodeController
    let lookup: JobLookup
    let secrets: JobSecrets
    let metrics: AgentMetrics
    let now: @Sendable () -> Timestamp

    /// Commits the submissions atomically, and returns the record of the first.
    func submit(_ submissions: [Submission]) async throws -> JobRecord? {
        var all: [Submission] = []
        for submission in submissions { all.append(try await secrets.encrypted(submission)) }
        let acceptance = try await replica.commit(.flow(.submitTogether(first: all[0], others: Array(all.dropFirst()))))
        if acceptance.submitted == all[0].id { metrics.jobsSubmitted.increment(by: all.count) }
        if let id = acceptance.submitted { return try await replica.job(id) }
        return try await replica.job(submittedBy: all[0].submitter, withKey: all[0].idempotencyKey ?? "")
    }

    func submission(of specification: JobSpecification, by owner: UserID) -> Submission {
        var generator = SystemRandomNumberGenerator()
        var result = Submission(
            id: .random(using: &generator),
            specification: specification,
            submitter: owner,
            time: now()
        )
        result.flow = Flow()
        return result
    }

    /// A new workflow, followed by its jobs.
    func workflow(_ name: String, of jobs: [Submission], steps: [WorkflowStep], due: Workflow.Deadline?) -> [Submission]
    {
        // The workflow's own record never runs, but a specification requires an image.
        var specification = JobSpecification(name: name, kind: .batch, image: jobs[0].specification.image)
        // It must not use a dataset, whose version may be written only later.
        if specification.imageDataset != nil { specification.image = .registry(reference: "docker://scratch") }
        specification.objective = due.map { .deadline(frame: $0.timeToDeadline) }
        specification.dailyDeadline = due?.timeOfDay
        var parent = submission(of: specification, by: jobs[0].submitter)
        parent.time = jobs[0].time - .nanoseconds(1)
        parent.flow?.steps = steps
        let count = max(steps.count, jobs.count)
        let reason = "A workflow of \(count) job\(count == 1 ? "" : "s")."
        parent.admission = AdmissionSummary(verdict: .bestEffort, reason: reason)
        var jobs = jobs
        for position in jobs.indices { jobs[position].flow?.parent = parent.id }
        return [parent] + jobs
    }

    /// A new workflow with a schedule, followed by the templates of its jobs.
    func workflow(
        _ name: String,
        of jobs: [Submission],
        on schedule: JobSpecification.Schedule,
        due: Workflow.Deadline?
    ) async throws -> [Submission] {
        var all = workflow(name, of: jobs, steps: [], due: due)
        let sizeMessage = all[0].admission?.reason ?? ""
        all[0].specification.schedule = schedule
        all[0].flow?.steps = nil
        all[0].flow?.templates = jobs.map(\.id)
        all[0] = try await resolved(all[0], after: [])
        all[0].admission = AdmissionSummary(
            verdict: .bestEffort,
            reason: "\(sizeMessage) \(all[0].admission?.reason ?? "")"
        )
        for position in all.indices.dropFirst() {
            let jobName = all[position].specification.name
            let reason = "It runs in each run of '\(name)', as \(jobName)[NUMBER]."
            all[position].flow?.isTemplate = true
            all[position].admission = AdmissionSummary(verdict: .bestEffort, reason: reason)
        }
        return all
    }

    /// Adds what the state machine cannot look up: dependencies on archived jobs, and a schedule's first run.
    ///
    /// `earlier` holds the preceding jobs of the same request. For a restart, `before` holds the job's previous
    /// dependencies.
    func resolved(
        _ submission: Submission,
        after earlier: [Submission],
        before: [DependencyStatus]? = nil,
        mayGuarantee: Bool = false
    ) async throws -> Submission {
        let job = submission.specification
        var result = submission
        var awaited = [DependencyStatus]()
        var sentences = [String]()
        for (position, dependency) in job.after.enumerated() {
            let reference = before?[position].reference ?? dependency.job
            // The brackets of `etl.fetch[3]` hold the number of a run, not of a task.
            let (name, index): (String, Int?) =
                before.map { ($0[position].name, $0[position].index) } ?? splitIndex(reference).map { ($0, $1) }
                ?? (reference, nil)
            if let other = earlier.last(where: { $0.specification.name == name }) {
                awaited.append(DependencyStatus(job: other.id, name: name, index: index, on: dependency.on))
            } else if let previousStatus = before?[position], previousStatus.isMet {
                awaited.append(previousStatus)
            } else {
                do {
                    awaited.append(try await resolveDependency(reference, on: dependency.on, for: submission.submitter))
                } catch let refusal as Refusal {
                    throw Refusal(
                        refusal.code,
                        "'\(job.name)' cannot run after '\(reference)'. \(refusal)",
                        reason: refusal.reason
                    )
                }
            }
        }
        if !awaited.isEmpty {
            result.flow?.awaited = awaited
            let names = awaited.prefix(5).map(\.reference).joined(separator: ", ")
            sentences.append("It runs after \(names)\(awaited.count > 5 ? " and others" : "").")
        }
        if let schedule = job.schedule {
            let (status, sentence) = try ScheduleController.initialStatus(of: schedule, at: submission.time)
            result.flow?.schedule = status
            sentences.append(sentence)
            if let last = try await lastRun(before: submission), last > 0 {
                result.flow?.schedule?.last = last
                sentences.append("Its run numbers continue after \(job.name)[\(last)].")
            }
        }
        if let array = job.array {
            let tasks = array.indices.count == 1 ? "one task" : "\(array.indices.count) tasks"
            sentences.append("It has \(tasks)\(array.atOnce.map { ", \($0) at once" } ?? "").")
        }
        if earlier.isEmpty, var plan = await controller.estimator.admission(ofArray: result, mayGuarantee: mayGuarantee)
        {
            guard !plan.verdict.isAdmitted else {
                plan.reason = ([plan.reason] + sentences).joined(separator: " ")
                result.admission = plan
                return result
            }
            sentences.append(plan.reason)
        }
        if job.objective != nil, job.array == nil || job.schedule != nil {
            sentences.append(Self.deferredAdmissionMessage(of: job))
        }
        if !sentences.isEmpty {
            result.admission = AdmissionSummary(verdict: .bestEffort, reason: sentences.joined(separator: " "))
        }
        return result
    }

    /// The message for a deadline whose admission check the leader runs later.
    static func deferredAdmissionMessage(of job: JobSpecification) -> String {
        job.schedule == nil
            ? "Its deadline is checked once it is ready to run and its work is known."
            : "The deadline of each run is checked when the run begins."
    }

    /// Adds the admission verdict for the deadline of a whole array or workflow.
    ///
    /// Nothing is added if the deadline is already admitted on the basis of machines that autoscaling will start.
    func withAdmissionVerdict(_ submissions: [Submission]) async -> [Submission] {
        guard submissions[0].admission?.verdict.isAdmitted != true,
            var verdict = await controller.estimator.sharedVerdict(on: submissions)
        else { return submissions }
        if verdict.verdict == .infeasible, await !replica.state.machines.classes.isEmpty {
            verdict.verdict = .bestEffort
            verdict.reason += " It is checked again as autoscaling adds machines."
        }
        var result = submissions
        result[0].flow?.sharedVerdict = verdict
        result[0].admission?.reason += " " + verdict.reason
        return result
    }

    /// The last run number of an earlier schedule with the same name and owner.
    private func lastRun(before submission: Submission) async throws -> Int? {
        do {
            return try await replica.resolve("\(submission.submitter)/\(submission.specification.name)").flow?.schedule?
                .last
        } catch is Refusal { return nil }
    }

    private func resolveDependency(
        _ reference: String,
        on condition: JobSpecification.Dependency.Condition,
        for owner: UserID
    ) async throws -> DependencyStatus {
        // Resolve the name as the job's owner, even when an administrator restarts the job.
        let viewer = Viewer(user: owner, seesAll: Viewer.present.seesAll)
        let found = try await replica.resolve(reference, for: viewer)
        // A mistyped name such as `a` may match the prefix of some job's ID, so a prefix needs 12 characters.
        let baseName = String(reference.prefix { $0 != "[" })
        let isNumber =
            JobNumber(baseName) != nil && !found.id.rawValue.hasPrefix(baseName) || Int(baseName) ?? 0 == found.number
        guard found.specification.name.prefix(while: { $0 != "[" }) == baseName || baseName.count >= 12 || isNumber
        else {
            throw Refusal(.notFound, "There is no job of that name. Write a whole name or ID.")
        }
        let (record, index) = try await lookup.arrayOrItself(found)
        var awaited = DependencyStatus(job: record.id, name: record.specification.name, index: index, on: condition)
        try awaited.update(from: record)
        return awaited
    }
}
