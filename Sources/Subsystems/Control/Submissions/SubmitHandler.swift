import CoreMetrics
import TLS
import ClusterState
import ControlMessages
package import JobModel
import Jobs
import Methods
import Placement
import Replication
import SubsystemCore
import SwiftProtobuf
import Telemetry
import Transport
import Waiting

/// Answers `job submit` and `job plan`.
struct SubmitHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let checks: AdmissionChain
    let secrets: JobSecrets
    let forecaster: Forecaster
    let paths: PathCheck
    let submitter: FlowSubmitter
    let metrics: AgentMetrics
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.jobSubmit, submit), Route(.jobPlan, plan), paths.route]
    }

    func submit(_ request: WireJobSubmitRequest, _ call: RPCCall) async throws -> WireJobSubmitReply {
        var work = try await DocumentReader().jobFile(request.document)
        if request.isFollowed, work.workflow == nil, work.jobs.count == 1 { work.jobs[0].isFollowed = true }
        guard let job = work.singleJob, try await !hasAwaitedImage(job, key: request.idempotencyKey, by: call.user)
        else { return try await submit(work, request, call) }
        let (specification, account) = try await checks.admit(job, .submission, call)
        if let problem = await controller.reasonItCannotRun(specification) {
            throw RPCFailure.neverRuns(specification.name, on: node.node, problem)
        }
        let token = try await checks.token(hash: request.tokenHash, call)
        // Only jobs with an objective (a deadline) get a guarantee, so only their admissions must be serialized. Other
        // submissions run concurrently and can share a write to the Raft log.
        var reply =
            specification.objective == nil
            ? try await submit(specification, request, by: call.user, as: account, token: token)
            : try await controller.admissionLock.run {
                try await submit(specification, request, by: call.user, as: account, token: token)
            }
        // Older clients do not set `refuseMissing`, and expect only this node's paths to be checked.
        let isUnchecked = request.refuseMissing ? request.allowInfeasible : reply.node == node.node.rawValue
        if account == nil, isUnchecked, !reply.node.isEmpty {
            reply.missing = await paths.missingPath(of: specification, on: NodeID(rawValue: reply.node))?.path ?? ""
        }
        return reply
    }

    /// Whether an earlier attempt made this job depend on the build of its image, which has ended since.
    private func hasAwaitedImage(_ job: JobSpecification, key: String, by user: UserID) async throws -> Bool {
        guard job.imageDataset != nil, !key.isEmpty else { return false }
        return try await replica.job(submittedBy: user, withKey: key)?.specification.awaitedImage != nil
    }

    /// Runs admission control and commits the submission.
    private func submit(
        _ specification: JobSpecification,
        _ request: WireJobSubmitRequest,
        by user: UserID,
        as account: UnixUser?,
        token: UserKey?
    ) async throws -> WireJobSubmitReply {
        if let reply = try await replyToRetry(of: specification, key: request.idempotencyKey, by: user) { return reply }
        let moment = now()
        let forecast = await forecaster.forecast(for: specification, by: user, at: moment)
        var admission = forecast.admission
        let estimateNote = specification.estimate.map { " " + $0.message(about: specification) } ?? ""
        admission.reason += estimateNote
        // A retried request must not be refused because of the job that its first attempt created.
        let isRetry = await replica.state.job(submittedBy: user, withKey: request.idempotencyKey) != nil
        if admission.verdict == .infeasible, specification.plannedObjective == nil {
            // A job without a deadline may wait for a node that joins later.
            admission.verdict = .bestEffort
        }
        if !request.allowInfeasible, !isRetry {
            let isInfeasible = admission.verdict == .infeasible
            // The path check runs as root, and would reveal folders that the job's Unix user cannot enter.
            let checksPaths = request.refuseMissing && account == nil
            let pathProblem =
                isInfeasible || !checksPaths ? nil : await missingPathMessage(specification, on: forecast.node)
            if let reason = isInfeasible ? forecast.refusalMessage + estimateNote : pathProblem {
                let cause = forecast.isLate ? Reason(.deadlineTooEarly) : forecast.blocker?.reason
                let missing = Reason(.missingPath, node: forecast.node)
                throw RPCFailure.infeasible(specification.name, cause: isInfeasible ? cause : missing, reason)
            }
        }
        var generator = SystemRandomNumberGenerator()
        var submission = Submission(
            id: JobID.random(using: &generator),
            specification: specification,
            submitter: user,
            time: moment,
            idempotencyKey: request.idempotencyKey.isEmpty ? nil : request.idempotencyKey,
            admission: admission,
            account: account
        )
        submission.waitReason = forecast.blocker?.reason
        submission.token = token
        // If capacity is free, the submission and the start share one write to the disk.
        var commands: [Command] = [.job(.submit(try await secrets.encrypted(submission)))]
        if let start = forecast.dryRun.start, !forecast.dryRun.needsSchedulingPass {
            commands.append(.job(.assign(job: submission.id, node: start.node, reason: start.reason, time: moment)))
        }
        let outcome = try await controller.proposeAndBegin(commands)[0]
        guard let id = outcome.acceptance?.submitted else {
            throw outcome.refusal ?? Refusal(.conflict, "Not accepted.")
        }
        if id == submission.id {
            metrics.jobsSubmitted.increment()
        } else {
            try await secrets.requireSameValues(specification, as: id)
        }
        var reply = WireJobSubmitReply()
        reply.id = id.rawValue
        reply.number = UInt64(try await replica.job(id)?.number ?? 0)
        reply.name = specification.name
        reply.admission = admission.wire
        reply.sizeWarning = controller.sizeWarning(specification, await replica.state) ?? ""
        if let record = await replica.state.job(id) {
            // A node with a full disk is assigned the job but does not start it, so report the job as waiting.
            let assigned = forecast.blocker?.reason.code == .diskFull ? nil : record.assignedNode
            reply.node = (assigned ?? record.node)?.rawValue ?? ""
            // The admission message of a waiting job begins with its wait reason.
            if reply.node.isEmpty, forecast.isWaiting || !forecast.dryRun.needsSchedulingPass {
                reply.waitsFor = forecast.isWaiting ? admission.reason : record.message
                if let reason = submission.waitReason ?? record.waitReason { reply.waitReason = reason.wire }
            }
            if specification.isMirrored, !reply.node.isEmpty {
                reply.waitsFor = "Goes to node \(reply.node), which submits it to the batch system."
                reply.waitReason = Reason(.mirrored).wire
            }
            if reply.node.isEmpty, id == submission.id, let estimate = forecast.dryRun.estimate {
                reply.estimate = estimate.wire
                await controller.estimator.recordEstimate(estimate, for: id)
            }
        }
        return reply
    }

    func plan(_ request: WireJobPlanRequest, _ call: RPCCall) async throws -> WireJobPlanReply {
        let work = try await DocumentReader().jobFile(request.document)
        var reply: WireJobPlanReply
        if let job = work.singleJob { reply = try await plan(job, call) } else { reply = try await plan(work, call) }
        reply.addEstimates(for: work.jobs, of: call.user, from: await replica.state.runHistory)
        return reply
    }

    private func plan(_ job: JobSpecification, _ call: RPCCall) async throws -> WireJobPlanReply {
        let maySubmit = (try? call.require(.submit)) != nil
        let (specification, account) = try await checks.admit(job, maySubmit ? .plan : .preview, call)
        let moment = now()
        var trial = submitter.submission(of: specification, by: call.user)
        trial.flow = nil
        trial.account = account
        let remark = try await checks.dryRun([trial], mayBeSubmitted: maySubmit)
        let forecast = await forecaster.forecast(for: specification, by: call.user, at: moment, isThorough: true)
        var admission = forecast.admission
        if admission.verdict == .infeasible {
            admission.reason = forecast.refusalMessage
        } else if let start = forecast.dryRun.start, !start.reason.isEmpty {
            admission.reason += " " + start.reason
        }
        if let problem = await controller.reasonItCannotRun(specification) {
            admission.verdict = .infeasible
            admission.reason = "It can never run here: \(problem)."
        }
        var reply = WireJobPlanReply()
        reply.name = specification.name
        reply.node = forecast.node?.rawValue ?? ""
        if let estimate = forecast.dryRun.estimate { reply.estimate = estimate.wire }
        // A user without the submit role must learn nothing about the nodes' files.
        if maySubmit, account == nil, let pathProblem = await missingPathMessage(specification, on: forecast.node) {
            admission.verdict = .infeasible
            admission.reason = pathProblem
        }
        admission.reason += remark
        reply.admission = admission.wire
        reply.sizeWarning = controller.sizeWarning(specification, await replica.state) ?? ""
        return reply
    }

    /// Says which path the job needs and cannot get.
    private func missingPathMessage(_ specification: JobSpecification, on place: NodeID?) async -> String? {
        await paths.missingPath(of: specification, on: place)?.message(for: "the job")
    }

    /// Answers a retried submission from the job that the first attempt created.
    ///
    /// Returns nil unless that job has ended, and so may be archived, or has an objective, which must not pass
    /// admission control twice.
    func replyToRetry(
        of specification: JobSpecification,
        key: String,
        by user: UserID
    ) async throws -> WireJobSubmitReply? {
        guard !key.isEmpty, let record = try await replica.job(submittedBy: user, withKey: key),
            record.state.isFinal || record.specification.objective != nil
        else { return nil }
        var submitted = record.specification
        if let first = submitted.steps?.first { submitted.select(first) }
        guard specification.isRetry(of: submitted) else {
            throw Refusal(
                .conflict,
                "The idempotency key '\(key)' was used for job '\(record.specification.name)' with another "
                    + "specification. Use a new key for a new job."
            )
        }
        try await secrets.requireSameValues(specification, as: record.id)
        return .with { reply in
            reply.id = record.id.rawValue
            reply.name = specification.name
            reply.node = (record.assignedNode ?? record.node)?.rawValue ?? ""
            if reply.node.isEmpty, !record.state.isFinal {
                reply.waitsFor = record.message
                if let reason = record.waitReason { reply.waitReason = reason.wire }
            }
            reply.number = UInt64(record.number ?? 0)
            if let admission = record.admission { reply.admission = admission.wire }
        }
    }
}

extension Reason.Code {
    /// The job would end after its deadline, or make another job miss its admitted deadline.
    static let deadlineTooEarly = Self(rawValue: "deadlineTooEarly")
    /// The node lacks the job's image or a folder that it mounts.
    package static let missingPath = Self(rawValue: "missingPath")
}
