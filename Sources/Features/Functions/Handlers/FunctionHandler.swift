import ClusterState
import Control
import ControlMessages
import FunctionMessages
import JobModel
import Methods
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Answers `godwit function`, except for calls.
///
/// A function file passes the same admission checks as a job file.
struct FunctionHandler: Sendable {
    let replica: Replica
    let submissions: Submissions
    let triggers: FunctionService
    let deliveries: any ImageDelivery
    let now: @Sendable () -> Timestamp

    /// The values of `action` in a request for a change.
    private enum Action: String { case pause, resume, retry, discard, remove }

    var routes: [Route] {
        [
            Route(.functionApply, apply), Route(.functionPlan, plan),
            Route(.functionList, list), Route(.functionShow, show),
            Route(.functionChange, change), Route(.functionNotify, notify),
        ]
    }

    // MARK: Applying

    func apply(_ request: WireFunctionApplyRequest, _ call: RPCCall) async throws -> WireFunctionApplyReply {
        try await retryingIfStale { try await applyOnce(request, call, isPlan: false) }
    }

    func plan(_ request: WireFunctionApplyRequest, _ call: RPCCall) async throws -> WireFunctionApplyReply {
        try await applyOnce(request, call, isPlan: true)
    }

    private func applyOnce(
        _ request: WireFunctionApplyRequest,
        _ call: RPCCall,
        isPlan: Bool
    ) async throws -> WireFunctionApplyReply {
        let parsedFile = try await DocumentReader().function(request.document)
        let state = await replica.state
        let existing = state.function(named: parsedFile.name, of: call.user)
        let file = deliveries.withImage(parsedFile, replacing: existing, in: state)
        let (specification, account) = try await submissions.checks.admit(file, isPlan ? .plan : .submission, call)
        if let folder = specification.files.samples.first(where: \.unpacks) {
            throw RPCFailure(.invalid, "the sample \(quoted(folder.target)) is a folder; name files in `samples`")
        }
        try state.requireNoLoop(through: specification, of: call.user)
        // The cluster may forget an idle user, who must not keep the owner from applying the file again.
        let admitted = (existing?.specification.function?.callers ?? []) + [FunctionSettings.everyone]
        let newCallers = (specification.function?.callers ?? []).filter { !admitted.contains($0) }
        try Grantees(in: state, for: call.user, at: now())
            .require(usersOrAccounts: newCallers, in: "`callers`")
        var reply = WireFunctionApplyReply()
        reply.warnings = await warnings(about: specification, of: call.user, state)
        reply.warnings += try await deliveries.check(
            specification,
            replacing: existing,
            of: call.user,
            allowsInfeasible: request.allowInfeasible
        )
        reply.warnings += try state.checkPlaces(
            of: specification,
            for: call.user,
            isForced: request.allowInfeasible,
            at: now()
        )
        if specification.awaitsImage {
            reply.warnings.append("it takes no calls until its first image is built; see `godwit function show`")
        }
        var unchanged = specification
        unchanged.estimate = existing?.specification.estimate
        if let existing { unchanged.files.ignoreTimes(comparedWith: existing.specification.files) }
        if let existing, existing.request == nil, existing.account == account,
            try await submissions.secrets.decrypted(existing) == unchanged
        {
            reply.function = await wire(existing, for: call, state)
            reply.change = "unchanged"
            return reply
        }
        var submission = submissions.submission(of: specification, by: call.user)
        submission.account = account
        submission.admission = AdmissionSummary(verdict: .bestEffort, reason: "A function; each of its calls is a job.")
        if !request.allowInfeasible, !specification.isWarm, specification.function?.runOn?.contains(.cluster) != false,
            let (cause, message) = await submissions.infeasibility(of: submission)
        {
            throw RPCFailure.infeasible(nil, cause: Reason(cause), message)
        }
        submission = try await submissions.secrets.encrypted(submission)
        var skipped: HandledObjects?
        if let trigger = specification.files.trigger, trigger.source != existing?.specification.files.trigger?.source {
            skipped = try await listExistingFiles(
                trigger,
                of: submission,
                isForced: request.allowInfeasible,
                into: &reply
            )
        }
        let version = existing?.function?.version ?? 0
        let command = Command.function(.applyFunction(submission, skipped: skipped, replacing: version))
        var after = state
        if isPlan {
            if let refusal = after.apply(command).refusal { throw refusal }
        } else {
            _ = try await replica.commit(command)
            after = await replica.state
        }
        reply.function = await wire(try after.function(parsedFile.name, for: call), for: call, after)
        reply.change = existing == nil ? "created" : "updated"
        return reply
    }

    /// Lists the files in a trigger's new source, and returns them if the trigger is set to skip existing files.
    ///
    /// The listing also verifies that the source can be read.
    ///
    /// The listing precedes the reply, so every file that arrives after the reply counts as new.
    private func listExistingFiles(
        _ trigger: FunctionTrigger,
        of submission: Submission,
        isForced: Bool,
        into reply: inout WireFunctionApplyReply
    ) async throws -> HandledObjects? {
        // Count files that are still being written as existing. If one changes later, it counts as a new version.
        var submission = submission
        submission.specification.files.trigger?.settleTime = .zero
        do {
            let (count, objects) = try await triggers.listExistingObjects(JobRecord(submission))
            reply.existingFiles = UInt64(count)
            reply.skipsExisting = trigger.existing == .skip
            if reply.skipsExisting, objects.hasWatermark {
                reply.warnings.append(
                    "there are too many existing files to remember each, so files in an older folder that is moved in "
                        + "later are skipped too; copy such folders instead"
                )
            }
            return reply.skipsExisting ? objects : nil
        } catch {
            try Task.checkCancellation()
            let problem = "\(trigger.source) cannot be \(trigger.queue == nil ? "listed" : "read"): \(error)"
            guard trigger.existing == .process else {
                throw RPCFailure(.conflict, "nothing was applied, because `existing: skip` needs a listing. \(problem)")
            }
            guard isForced else {
                throw RPCFailure.infeasible(
                    nil,
                    cause: Reason(.missingPath),
                    problem + (problem.last == "." ? "" : ".")
                )
            }
            reply.warnings.append(problem)
            return nil
        }
    }

    private func warnings(about function: JobSpecification, of owner: UserID, _ state: ClusterState) async -> [String] {
        guard let name = function.function?.service else {
            return [await submissions.sizeWarning(about: function, of: owner)].filter { !$0.isEmpty }
        }
        let exists = state.jobs(in: .services).contains { $0.submitter == owner && $0.specification.name == name }
        return exists
            ? [] : ["you have no service '\(name)'; calls cannot complete until `godwit service apply` creates it"]
    }

    // MARK: Reading

    func list(_ request: WireFunctionListRequest, _ call: RPCCall) async throws -> WireFunctionListReply {
        let state = await replica.state
        var reply = WireFunctionListReply()
        for function in state.functions(for: call) { reply.functions.append(await wire(function, for: call, state)) }
        reply.functions.sort { ($0.name, $0.user) < ($1.name, $1.user) }
        return reply
    }

    func show(_ request: WireFunctionShowRequest, _ call: RPCCall) async throws -> WireFunctionReply {
        let state = await replica.state
        let record = try state.function(request.function, for: call)
        let report = await triggers.report(of: record.id)
        var function = await wire(record, for: call, state)
        if function.mayManage, function.hasTrigger {
            function.trigger.skippedFiles = report?.summary.skipped.wire ?? []
        }
        return .with { $0.function = function }
    }

    private func wire(_ function: JobRecord, for call: RPCCall, _ state: ClusterState) async -> WireFunction {
        var wire = function.wireFunction(
            for: call,
            report: await triggers.report(of: function.id),
            in: state
        )
        if wire.mayManage, let delivery = await deliveries.wire(of: function) { wire.delivery = delivery }
        return wire
    }

    // MARK: Changing

    func notify(_ request: WireFunctionNotifyRequest, _ call: RPCCall) async throws -> WireFunctionNotifyReply {
        let function = try await replica.state.managedFunction(request.function, for: call)
        await triggers.requestListing(function.id)
        await deliveries.requestListing(function)
        return WireFunctionNotifyReply()
    }

    func change(_ request: WireFunctionChangeRequest, _ call: RPCCall) async throws -> WireFunctionReply {
        let before = await replica.state
        let function = try before.managedFunction(request.function, for: call)
        try call.request.requireExact(request.function, for: function)
        guard let action = Action(rawValue: request.action) else {
            throw RPCFailure(.invalid, "the action is one of pause, resume, retry, discard and remove")
        }
        let id = function.id
        let time = now()
        func control(_ verb: JobControl.Verb) -> Command {
            let control = JobControl(verb, by: call.user, isAdministrator: call.peer.right == .admin, time: time)
            return .steer(.steer(control, jobs: [id]))
        }
        var reply = WireFunctionReply()
        switch action {
        case .pause: _ = try await replica.commit(control(.hold))
        case .resume:
            // After `job pause` the running calls are frozen too, and must be resumed.
            _ = try await replica.commit(each: (function.isPaused ? [control(.resume)] : []) + [control(.release)])
        case .remove:
            try before.requireNoMessages(in: function)
            _ = try await replica.commit(.job(.requestCancel(job: id, grace: nil, by: call.user, time: time)))
        case .retry, .discard:
            let calls = request.calls.map { name in
                (Int(name) ?? splitIndex(name)?.index).map { id.child($0) } ?? JobID(rawValue: name)
            }
            let command = FunctionCommand.retryOrDiscardCalls(
                function: id,
                calls: calls.isEmpty ? nil : calls,
                retries: action == .retry,
                by: call.user,
                time: time
            )
            _ = try await replica.commit(.function(command))
            reply.callCount = UInt32(calls.isEmpty ? before.callsForRetry(of: id).count : Set(calls).count)
        }
        let after = await replica.state
        reply.function = await wire(after.job(id) ?? function, for: call, after)
        return reply
    }
}
