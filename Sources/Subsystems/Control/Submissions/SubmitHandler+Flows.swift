import TLS
import ClusterState
import ControlMessages
import JobFile
import JobModel
import Jobs
import Placement
import Queueing
import Replication
import SubsystemCore
import SwiftProtobuf
import Transport
import Waiting

// Arrays, schedules, workflows and jobs with dependencies.
extension SubmitHandler {
    func submit(
        _ work: JobFileContents,
        _ request: WireJobSubmitRequest,
        _ call: RPCCall
    ) async throws -> WireJobSubmitReply {
        let key = request.idempotencyKey
        var dryRun: DryRun?
        // Do not check a retried request again: the last scheduled run may have passed by now, and the job names in the
        // request may now refer to other jobs.
        var record = try await replica.job(submittedBy: call.user, withKey: key)
        if let record {
            guard work.workflow == record.specification.name || work.jobs[0].isRetry(of: record.specification) else {
                throw RPCFailure(
                    .conflict,
                    "the idempotency key was used for '\(record.specification.name)' with another specification; use a new key"
                )
            }
            if work.workflow == nil { try await secrets.requireSameValues(work.jobs[0], as: record.id) }
        } else {
            // The deadline of an array or workflow may get a guarantee, so the submission is serialized with the other
            // admissions.
            (record, dryRun) =
                work.deadline == nil && (work.jobs[0].array == nil || work.jobs[0].objective == nil)
                ? try await submit(new: work, request, call)
                : try await controller.admissionLock.run { try await submit(new: work, request, call) }
        }
        guard let record else { throw Refusal(.conflict, "Not accepted.") }
        // Report the admission result of the array's deadline, since the array's own message only counts its tasks.
        let deadlineMessage = record.sharedDeadline != nil ? record.admission?.reason : nil
        let warning = await warnings(about: work, of: call.user, verdict: record.sharedVerdict)
        return .with {
            $0.sizeWarning = warning
            $0.id = record.id.rawValue
            $0.name = record.specification.name
            $0.number = UInt64(record.number ?? 0)
            if let admission = record.displayAdmission { $0.admission = admission.asAccepted.wire }
            if let estimate = dryRun?.estimate { $0.estimate = estimate.wire }
            if let reason = record.waitReason ?? dryRun?.reason?.reason { $0.waitReason = reason.wire }
            let wait = dryRun?.reason.map { " \($0.message)" } ?? ""
            $0.waitsFor =
                (record.hasAdmittedDeadline ? "" : "Was submitted. ") + (deadlineMessage ?? record.message + wait)
        }
    }

    private func submit(
        new work: JobFileContents,
        _ request: WireJobSubmitRequest,
        _ call: RPCCall
    ) async throws -> (JobRecord?, DryRun?) {
        var newJobs = try await submissions(of: work, .submission, call)
        if !request.allowInfeasible,
            let (cause, message) = await infeasibility(of: newJobs, checksPaths: request.refuseMissing)
        {
            throw RPCFailure.infeasible(nil, cause: Reason(cause, node: node.node), message)
        }
        newJobs[0].idempotencyKey = request.idempotencyKey.isEmpty ? nil : request.idempotencyKey
        newJobs[0].token = try await checks.token(hash: request.tokenHash, call)
        let dryRun = await forecaster.dryRun(ofArray: newJobs[0])
        let record = try await submitter.submit(newJobs)
        if let estimate = dryRun?.estimate { await controller.estimator.recordEstimate(estimate, for: newJobs[0].id) }
        return (record, dryRun)
    }

    func plan(_ work: JobFileContents, _ call: RPCCall) async throws -> WireJobPlanReply {
        let maySubmit = (try? call.require(.submit)) != nil
        let newJobs = try await submissions(of: work, maySubmit ? .plan : .preview, call)
        let remark = try await checks.dryRun(newJobs, mayBeSubmitted: maySubmit)
        var admission = newJobs[0].flow?.sharedVerdict?.asAccepted ?? newJobs[0].admission
        admission?.reason = newJobs[0].admission?.reason ?? ""
        if admission?.deadline == nil { admission?.deadline = JobRecord(newJobs[0]).uncheckedDeadline }
        let dryRun = await forecaster.dryRun(ofArray: newJobs[0], isThorough: true)
        if newJobs[0].specification.objective == nil, let wait = dryRun?.reason {
            admission?.reason += " \(wait.message)"
        }
        admission?.reason += remark
        if let reason = await infeasibility(of: newJobs, checksPaths: maySubmit)?.message {
            admission = AdmissionSummary(verdict: .infeasible, reason: reason)
        }
        let warning = await warnings(about: work, of: call.user, verdict: newJobs[0].flow?.sharedVerdict)
        return .with {
            $0.sizeWarning = warning
            $0.name = newJobs[0].specification.name
            $0.admission = admission?.wire ?? WireAdmission()
            if let estimate = dryRun?.estimate { $0.estimate = estimate.wire }
        }
    }

    /// The warnings about the size and the deadline, as one text for the field that clients of all releases show.
    private func warnings(about work: JobFileContents, of owner: UserID, verdict: AdmissionSummary?) async -> String {
        let size = await sizeWarning(work, of: owner)
        guard verdict?.verdict == .infeasible else { return size }
        let name = work.workflow ?? work.jobs[0].name
        let deadlineWarning = "'\(name)' may miss its deadline, which is not guaranteed; allow more time"
        return size.isEmpty ? deadlineWarning : "\(deadlineWarning); \(size)"
    }

    /// A warning about the first job that is larger than every node; empty if there is none.
    func sizeWarning(_ work: JobFileContents, of owner: UserID) async -> String {
        let state = await replica.state
        for var job in work.jobs {
            // Only admission adds a remote GPU's profile, which may have a warning.
            if job.resources.gpuFallback?.remote != nil {
                job = (try? checks.applyFeatureChecks(to: job, of: owner, in: state)) ?? job
            }
            if let warning = controller.sizeWarning(job, state) { return warning }
        }
        return ""
    }

    private func submissions(
        of work: JobFileContents,
        _ entry: AdmissionChain.Entry,
        _ call: RPCCall
    ) async throws -> [Submission] {
        var newJobs: [Submission] = []
        for job in work.jobs {
            let admitted = try await checks.admit(job, entry, call)
            var submission = submitter.submission(of: admitted.job, by: call.user)
            submission.account = admitted.account
            newJobs.append(try await submitter.resolved(submission, after: newJobs, mayGuarantee: work.workflow == nil))
        }
        guard let name = work.workflow else { return await submitter.withAdmissionVerdict(newJobs) }
        if let schedule = work.schedule {
            return try await submitter.workflow(name, of: newJobs, on: schedule, due: work.deadline)
        }
        let steps = newJobs.map { WorkflowStep(job: $0.id, name: $0.specification.name) }
        return await submitter.withAdmissionVerdict(
            submitter.workflow(name, of: newJobs, steps: steps, due: work.deadline)
        )
    }

    /// The reason that one of the submissions can never start, if that is already known.
    func infeasibility(of submissions: [Submission], checksPaths: Bool) async -> (cause: Reason.Code, message: String)?
    {
        // Limit the total time, because a workflow has many jobs and each path check may wait for other nodes.
        let checkDeadline = ContinuousClock.now + PathCheck.timeout
        var checkedPaths: Set<[String]> = []
        for submission in submissions where submission.flow?.steps == nil && submission.flow?.templates == nil {
            let job = submission.specification
            if let problem = await controller.reasonItCannotRun(job) {
                return (.noEligibleNode, "'\(job.name)' can never run here: \(problem).")
            }
            // Skip jobs with dependencies, whose paths may be created later. Also skip jobs that must run as a given
            // Unix user: the check runs as root, and would reveal paths that this user cannot see.
            guard checksPaths, submission.account == nil, job.after.isEmpty, ContinuousClock.now < checkDeadline,
                checkedPaths.insert(job.pathsOnNode).inserted
            else { continue }
            if let missingPath = await paths.missingPath(of: job, on: nil) {
                return (.missingPath, missingPath.message(for: "'\(job.name)'"))
            }
        }
        return nil
    }
}

extension AdmissionSummary {
    /// The verdict to report for a job that is accepted although it may miss its deadline.
    ///
    /// `infeasible` becomes `bestEffort`, because clients interpret `infeasible` as a rejection.
    fileprivate var asAccepted: AdmissionSummary {
        var result = self
        if verdict == .infeasible { result.verdict = .bestEffort }
        return result
    }
}
