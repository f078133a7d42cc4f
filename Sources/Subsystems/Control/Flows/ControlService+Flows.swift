import SubsystemCore
import JobModel
import ClusterState
import ControlMessages
import Jobs
import Metrics
import Queueing
import Replication
import SwiftProtobuf
import TLS
import Telemetry
import Transport

/// What a document asks for: one job, or those of a workflow.
struct Work {
    var workflow: String?
    var jobs: [JobSpecification]
    /// Of the workflow.
    var schedule: JobSpecification.Schedule?

    /// The job, where it has nothing to do with others.
    var single: JobSpecification? { workflow == nil ? jobs.first { !$0.hasFlow } : nil }
}

// Submitting arrays, schedules, workflows and jobs that wait for others.
extension ControlService {
    func submit(_ work: Work, _ request: WireJobSubmitRequest, _ call: RPCCall) async throws -> WireJobSubmitReply {
        let key = request.idempotencyKey
        var estimate: Estimate?
        // A repetition is not judged anew: its turns may be over, and its names may mean other jobs.
        var record = try await replica.job(submittedBy: user(call), withKey: key)
        if let record {
            var job = work.jobs[0].withoutValues()
            job.terms = record.specification.terms
            job.array?.atOnce = record.specification.array?.atOnce
            guard work.workflow == record.specification.name || job == record.specification.withoutValues() else {
                throw RPCFailure(
                    .conflict,
                    "the idempotency key was used for '\(record.specification.name)' with another specification; use a new key"
                )
            }
            if work.workflow == nil { try await requireSameValues(work.jobs[0], as: record.id) }
        } else {
            // An array's deadline may be admitted, so it takes its turn with the others.
            (record, estimate) =
                work.jobs[0].array == nil || work.jobs[0].objective == nil
                ? try await submit(new: work, request, call)
                : try await controller.submissions.run { try await submit(new: work, request, call) }
        }
        guard let record else { throw Refusal(.conflict, "Not accepted.") }
        // An array's message only counts its tasks.
        let ofDeadline = record.tasks != nil && record.specification.objective != nil ? record.admission?.reason : nil
        let warning = await sizeWarning(work)
        return .with {
            $0.sizeWarning = warning
            ($0.id, $0.name) = (record.id.rawValue, record.specification.name)
            if let admission = record.admission { $0.admission = admission.wire }
            if let estimate { $0.estimate = estimate.wire }
            $0.waitsFor = (record.hasPromise ? "" : "Was submitted. ") + (ofDeadline ?? record.message)
        }
    }

    private func submit(
        new work: Work,
        _ request: WireJobSubmitRequest,
        _ call: RPCCall
    ) async throws -> (JobRecord?, Estimate?) {
        var all = try await submissions(of: work, call)
        if !request.allowInfeasible, let reason = await obstacle(to: all, searches: request.refuseMissing) {
            throw RPCFailure(
                .conflict,
                "nothing was submitted. \(reason) Submit it with --allow-infeasible to have it tried all the same"
            )
        }
        all[0].idempotencyKey = request.idempotencyKey.isEmpty ? nil : request.idempotencyKey
        let estimate = await estimate(ofArray: all[0])
        let record = try await submit(all)
        if let estimate { await controller.estimator.note(estimate, for: all[0].id) }
        return (record, estimate)
    }

    func plan(_ work: Work, _ call: RPCCall) async throws -> WireJobPlanReply {
        let maySubmit = (try? call.require(.submit)) != nil
        let all = try await submissions(of: work, call, admits: maySubmit)
        let remark = try await dryRun(all, mayBeSubmitted: maySubmit)
        var admission = all[0].admission
        admission?.reason += remark
        if let reason = await obstacle(to: all, searches: maySubmit) {
            admission = AdmissionSummary(verdict: .infeasible, reason: reason)
        }
        let estimate = await estimate(ofArray: all[0], isThorough: true)
        let warning = await sizeWarning(work)
        return .with {
            $0.sizeWarning = warning
            ($0.name, $0.admission) = (all[0].specification.name, admission?.wire ?? WireAdmission())
            if let estimate { $0.estimate = estimate.wire }
        }
    }

    /// About the first job that is larger than every node; empty when none is.
    private func sizeWarning(_ work: Work) async -> String {
        let state = await replica.state
        return work.jobs.compactMap { controller.sizeWarning($0, state) }.first ?? ""
    }

    /// Makes all durable or none, and returns the first.
    func submit(_ submissions: [Submission]) async throws -> JobRecord? {
        var all: [Submission] = []
        for submission in submissions { all.append(try await sealed(submission)) }
        let isTied = all.contains { $0.flow?.turns != nil || $0.flow?.awaited != nil }
        if isTied, let raise = await replica.state.versionRaise { _ = try await propose(raise) }
        let acceptance = try await propose(.flow(.submitTogether(first: all[0], others: Array(all.dropFirst()))))
        if acceptance.submitted == all[0].id { metrics.jobsSubmitted.increment(by: all.count) }
        if let id = acceptance.submitted { return try await replica.job(id) }
        return try await replica.job(submittedBy: all[0].submitter, withKey: all[0].idempotencyKey ?? "")
    }

    private func submissions(of work: Work, _ call: RPCCall, admits: Bool = true) async throws -> [Submission] {
        var all: [Submission] = []
        for job in work.jobs {
            var submission = submission(of: try await settled(job, call), by: user(call))
            if admits { submission.account = try await admit(job, call) }
            all.append(try await tied(submission, after: all, mayPromise: work.workflow == nil))
        }
        guard let name = work.workflow else { return all }
        if let schedule = work.schedule { return try await workflow(name, of: all, on: schedule) }
        return workflow(name, of: all, steps: all.map { WorkflowStep(job: $0.id, name: $0.specification.name) })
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
    func workflow(_ name: String, of jobs: [Submission], steps: [WorkflowStep]) -> [Submission] {
        // It never runs, but every job has an image.
        let specification = JobSpecification(name: name, kind: .batch, image: jobs[0].specification.image)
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
        on schedule: JobSpecification.Schedule
    ) async throws -> [Submission] {
        var all = workflow(name, of: jobs, steps: [])
        let size = all[0].admission?.reason ?? ""
        all[0].specification.schedule = schedule
        all[0].flow?.steps = nil
        all[0].flow?.templates = jobs.map(\.id)
        all[0] = try await tied(all[0], after: [])
        all[0].admission = AdmissionSummary(verdict: .bestEffort, reason: "\(size) \(all[0].admission?.reason ?? "")")
        for position in all.indices.dropFirst() {
            let own = all[position].specification.name
            let reason = "It runs in each run of '\(name)', as \(own)[NUMBER]."
            all[position].flow?.isTemplate = true
            all[position].admission = AdmissionSummary(verdict: .bestEffort, reason: reason)
        }
        return all
    }

    /// Adds what the state cannot find out: the ends of archived jobs, and the first turn.
    ///
    /// `earlier` are submitted with it; `before` is what it awaited when it ran last.
    func tied(
        _ submission: Submission,
        after earlier: [Submission],
        before: [Awaited]? = nil,
        mayPromise: Bool = false
    ) async throws -> Submission {
        let job = submission.specification
        var (result, awaited, sentences) = (submission, [Awaited](), [String]())
        for (position, dependency) in (job.after ?? []).enumerated() {
            let reference = before?[position].reference ?? dependency.job
            // The brackets of `etl.fetch[3]` hold the number of a run, not of a task.
            let (name, index): (String, Int?) =
                before.map { ($0[position].name, $0[position].index) } ?? splitIndex(reference).map { ($0, $1) }
                ?? (reference, nil)
            if let other = earlier.last(where: { $0.specification.name == name }) {
                awaited.append(Awaited(job: other.id, name: name, index: index, on: dependency.on))
            } else if let known = before?[position], known.isMet {
                awaited.append(known)
            } else {
                do { awaited.append(try await bound(reference, on: dependency.on)) } catch let refusal as Refusal {
                    throw Refusal(refusal.code, "'\(job.name)' cannot run after '\(reference)'. \(refusal)")
                }
            }
        }
        if !awaited.isEmpty {
            result.flow?.awaited = awaited
            let names = awaited.prefix(5).map(\.reference).joined(separator: ", ")
            sentences.append("It runs after \(names)\(awaited.count > 5 ? " and others" : "").")
        }
        if let schedule = job.schedule {
            let (turns, sentence) = try ScheduleController.turns(of: schedule, at: submission.time)
            result.flow?.turns = turns
            sentences.append(sentence)
            if let last = try await lastRun(before: submission), last > 0 {
                result.flow?.turns?.last = last
                sentences.append("Its run numbers continue after \(job.name)[\(last)].")
            }
        }
        if let array = job.array {
            let tasks = array.indices.count == 1 ? "one task" : "\(array.indices.count) tasks"
            sentences.append("It has \(tasks)\(array.atOnce.map { ", \($0) at once" } ?? "").")
        }
        if earlier.isEmpty, var plan = await controller.estimator.admission(ofArray: result, mayPromise: mayPromise) {
            guard !plan.verdict.isPromise else {
                plan.reason = ([plan.reason] + sentences).joined(separator: " ")
                result.admission = plan
                return result
            }
            sentences.append(plan.reason)
        }
        if job.objective != nil { sentences.append("Its deadline is aimed at, not promised.") }
        if !sentences.isEmpty {
            result.admission = AdmissionSummary(verdict: .bestEffort, reason: sentences.joined(separator: " "))
        }
        return result
    }

    /// The newest run of the schedule that this one succeeds by its name and owner.
    private func lastRun(before submission: Submission) async throws -> Int? {
        do {
            let earlier = try await replica.resolve(submission.specification.name)
            let isSame = earlier.specification.name == submission.specification.name
            return isSame && earlier.submitter == submission.submitter ? earlier.flow?.turns?.last : nil
        } catch is Refusal { return nil }
    }

    private func bound(_ reference: String, on condition: JobSpecification.Dependency.Condition) async throws -> Awaited
    {
        let found = try await replica.resolve(reference)
        // A mistyped name such as `a` is the beginning of some identity.
        let whole = String(reference.prefix { $0 != "[" })
        guard found.specification.name.prefix(while: { $0 != "[" }) == whole || whole.count >= 12 else {
            throw Refusal(.notFound, "There is no job of that name. Write a whole name or ID.")
        }
        let (record, index) = try await arrayOrItself(found)
        var awaited = Awaited(job: record.id, name: record.specification.name, index: index, on: condition)
        try awaited.look(at: record)
        return awaited
    }

    /// Of a task its index and the array that has it now.
    func arrayOrItself(_ record: JobRecord) async throws -> (record: JobRecord, index: Int?) {
        guard record.isTask, let (name, index) = splitIndex(record.specification.name) else { return (record, nil) }
        let newest = try await replica.resolve(name)
        if let parent = record.parent, newest.tasks?.rounds.contains(parent) != true {
            return (try await replica.resolve(parent.rawValue), index)
        }
        return (newest, index)
    }

    /// Why one of these cannot start however long it waits, as far as this node can tell.
    private func obstacle(to submissions: [Submission], searches: Bool) async -> String? {
        let state = await replica.state
        for submission in submissions where submission.flow?.steps == nil && submission.flow?.templates == nil {
            let job = submission.specification
            if state.nodes.isEmpty, let impossible = await controller.impossibility(job) {
                return "'\(job.name)' can never run here: \(impossible)."
            }
            // What runs later may need what is made meanwhile; and the search is root's.
            guard searches, state.nodes.count <= 1, submission.account == nil, job.after == nil else { continue }
            if let missing = await controller.host.missing(of: job.pathsOnNode) {
                return "There is no \(missing) on node \(node.node), and '\(job.name)' cannot start without it."
            }
        }
        return nil
    }
}
