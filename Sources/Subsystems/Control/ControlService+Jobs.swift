import SubsystemCore
import JobModel
import ClusterState
import ControlMessages
import CoreMetrics
import Gossip
import Jobs
import Placement
import Replication
import TLS
import Telemetry
import Transport

// Submitting jobs and acting on them.
extension ControlService {
    func submit(_ request: WireJobSubmitRequest, _ call: RPCCall) async throws -> WireJobSubmitReply {
        let work = try work(request.document)
        guard let job = work.single else { return try await submit(work, request, call) }
        let specification = try await settled(job, call)
        let account = try await admit(specification, call)
        if await replica.state.nodes.isEmpty, let impossible = await controller.impossibility(specification) {
            throw RPCFailure(.invalid, "job '\(specification.name)' can never run here: \(impossible)")
        }
        // A job without an objective is promised nothing, so nobody needs to see it first, and many share one write.
        var reply =
            specification.objective == nil
            ? try await submit(specification, request, by: user(call), as: account)
            : try await controller.submissions.run {
                try await submit(specification, request, by: user(call), as: account)
            }
        // Taken all the same, as programs of earlier releases expect it.
        if account == nil { reply.missing = await missingPath(specification, on: reply.node) ?? "" }
        return reply
    }

    /// Asks admission control and makes the submission durable.
    private func submit(
        _ specification: JobSpecification,
        _ request: WireJobSubmitRequest,
        by user: UserID,
        as account: Account?
    ) async throws -> WireJobSubmitReply {
        if let reply = try await repetition(of: specification, key: request.idempotencyKey, by: user) { return reply }
        let moment = now()
        let forecast = await forecast(for: specification, by: user, at: moment)
        var admission = forecast.admission
        // A repetition is not judged against the job that it made itself.
        let isRepeated = await replica.state.job(submittedBy: user, withKey: request.idempotencyKey) != nil
        if admission.verdict == .infeasible, specification.objective == nil {
            // It was promised nothing, and may wait for a node that is still to come.
            admission.verdict = .bestEffort
        }
        if !request.allowInfeasible, !isRepeated {
            let isInfeasible = admission.verdict == .infeasible
            // The search is root's, and would tell of folders that an account cannot enter.
            let searches = request.refuseMissing && account == nil
            let lack = isInfeasible || !searches ? nil : await lack(specification, on: forecast.node)
            if let reason = isInfeasible ? Placement.refusal(for: admission.reason) : lack {
                // More time helps only where time is what is missing.
                let remedy = isInfeasible && forecast.isLate ? "Allow more time, or submit it" : "Submit it"
                throw RPCFailure(
                    .conflict,
                    "'\(specification.name)' was not submitted. \(reason) \(remedy) with --allow-infeasible to have it tried all the same"
                )
            }
        }
        var generator = SystemRandomNumberGenerator()
        let submission = Submission(
            id: JobID.random(using: &generator),
            specification: specification,
            submitter: user,
            time: moment,
            idempotencyKey: request.idempotencyKey.isEmpty ? nil : request.idempotencyKey,
            admission: admission,
            account: account
        )
        // Submission and first start are one write to the disk when there is room at once.
        var commands: [Command] = [.job(.submit(try await sealed(submission)))]
        let memory = specification.resources.memory
        if let start = forecast.prospect.start, !forecast.prospect.needsPass {
            if await !replica.state.nodes.isEmpty {
                commands.append(.job(.assign(job: submission.id, node: start.node, reason: start.reason, time: moment)))
            } else if await controller.claimRoom(for: submission.id, specification, memoryLimit: memory) == nil {
                commands.append(controller.beginning(submission.id, specification, at: moment))
            }
        }
        let outcome: Outcome
        do {
            outcome = try await replica.propose(commands)[0]
        } catch {
            await controller.releaseRoom(of: submission.id)
            throw error
        }
        // A repetition found the job that it made before; this one's identity is not used.
        if outcome.acceptance?.submitted != submission.id { await controller.releaseRoom(of: submission.id) }
        guard let id = outcome.acceptance?.submitted else {
            throw outcome.refusal ?? Refusal(.conflict, "Not accepted.")
        }
        if id == submission.id {
            metrics.jobsSubmitted.increment()
        } else {
            try await requireSameValues(specification, as: id)
        }
        var reply = WireJobSubmitReply()
        reply.id = id.rawValue
        reply.name = specification.name
        reply.admission = admission.wire
        reply.sizeWarning = controller.sizeWarning(specification, await replica.state) ?? ""
        if let record = await replica.state.job(id) {
            reply.node = (record.assignedNode ?? record.node)?.rawValue ?? ""
            // What keeps it from running stands first in what was said of it.
            if reply.node.isEmpty, forecast.isWaiting || !forecast.prospect.needsPass {
                reply.waitsFor = forecast.isWaiting ? admission.reason : record.message
            }
            if reply.node.isEmpty, id == submission.id, let estimate = forecast.prospect.estimate {
                reply.estimate = estimate.wire
                await controller.estimator.note(estimate, for: id)
            }
        }
        return reply
    }

    func plan(_ request: WireJobPlanRequest, _ call: RPCCall) async throws -> WireJobPlanReply {
        let work = try work(request.document)
        guard let job = work.single else { return try await plan(work, call) }
        let specification = try await settled(job, call)
        let maySubmit = (try? call.require(.submit)) != nil
        let account = maySubmit ? try await admit(specification, call) : nil
        let moment = now()
        var trial = submission(of: specification, by: user(call))
        (trial.flow, trial.account) = (nil, account)
        let remark = try await dryRun([trial], mayBeSubmitted: maySubmit)
        let forecast = await forecast(for: specification, by: user(call), at: moment, isThorough: true)
        var admission = forecast.admission
        if let start = forecast.prospect.start, !start.reason.isEmpty { admission.reason += " " + start.reason }
        if admission.verdict == .infeasible { admission.reason = Placement.refusal(for: admission.reason) }
        if await replica.state.nodes.isEmpty, let impossible = await controller.impossibility(specification) {
            admission.verdict = .infeasible
            admission.reason = "It can never run here: \(impossible)."
        }
        var reply = WireJobPlanReply()
        reply.name = specification.name
        reply.node = forecast.node?.rawValue ?? ""
        if let estimate = forecast.prospect.estimate { reply.estimate = estimate.wire }
        // Who may submit nothing learns nothing of this node's files.
        if maySubmit, account == nil, let lack = await lack(specification, on: forecast.node) {
            (admission.verdict, admission.reason) = (.infeasible, lack)
        }
        admission.reason += remark
        reply.admission = admission.wire
        reply.sizeWarning = controller.sizeWarning(specification, await replica.state) ?? ""
        return reply
    }

    /// What keeps a job from starting on its node and is missing there, as a sentence.
    private func lack(_ specification: JobSpecification, on place: NodeID?) async -> String? {
        guard let place, let missing = await missingPath(specification, on: place.rawValue) else { return nil }
        return "There is no \(missing) on node \(place), and the job cannot start without it."
    }

    /// A path that a job needs where it begins and that is not there; nil when nothing is, and for other nodes: what
    /// they have is found out there.
    private func missingPath(_ specification: JobSpecification, on place: String) async -> String? {
        guard place == node.node.rawValue else { return nil }
        return await controller.host.missing(of: specification.pathsOnNode)
    }

    func work(_ document: WireDocument) throws -> Work {
        do {
            var work = try documents.work([UInt8](document.content), baseFolder: document.workingDirectory)
            if !document.enclosures.isEmpty {
                let enclosed = try document.enclosed()
                for index in work.jobs.indices { work.jobs[index].enclose { enclosed[$0]?[$1] } }
            }
            try work.jobs.forEach(Self.requireStartable)
            return work
        } catch let error as DocumentProblems {
            let count = error.problems.count
            throw RPCFailure(
                .invalid,
                "\(document.name.isEmpty ? "the document" : document.name) has \(count) problem\(count == 1 ? "" : "s")",
                problems: error.problems
            )
        }
    }

    func cancel(_ request: WireJobCancelRequest, _ call: RPCCall) async throws -> WireJobCancelReply {
        let given: Duration? = request.graceSeconds > 0 ? .seconds(min(request.graceSeconds, 86400)) : nil
        if let range = try await ownRange(request.job.nameOrID, call) {
            return try await cancel(range, grace: given, call)
        }
        let record = try await ownJob(request.job, call)
        let state = await replica.state
        let own: Duration? = given == nil ? state.ownGrace(of: record) : nil
        // Agents before version 9 need one, and where they are no job has its own.
        let grace: Duration? = own == nil ? given ?? ContainerSetup.standardGrace : nil
        let id = record.id
        _ = try await propose(.job(.requestCancel(job: id, grace: grace, by: user(call), time: now())))
        let patience = Duration.seconds(30)
        let reached = try await withThrowingTaskGroup(of: String.self) { group -> String? in
            defer { group.cancelAll() }
            group.addTask(name: "job.cancel") {
                try await self.wait(for: id, until: { $0.state.isFinal }).state.rawValue
            }
            // The caller does not know the job's own grace, and would give up before it is over.
            if let own, own > patience {
                group.addTask(name: "job.cancel.patience") {
                    try await Task.sleep(for: patience)
                    return JobState.stopping.rawValue
                }
            }
            return try await group.next()
        }
        var reply = WireJobCancelReply()
        reply.state = reached ?? ""
        return reply
    }

    func checkpoint(_ request: WireJobCheckpointRequest, _ call: RPCCall) async throws -> WireJobCheckpointReply {
        let record = try await ownJob(request.job, call)
        if record.state.mayHaveContainer, let holder = record.node, await isSilent(holder) {
            let name = record.specification.name
            throw RPCFailure(
                .unavailable,
                "no checkpoint was taken of '\(name)': node \(holder), where it is, does not answer"
            )
        }
        let before = record.lastGeneration
        let lastDecision = await replica.state.lastDecision
        _ = try await propose(
            .checkpoint(.requestCheckpoint(job: record.id, stops: request.stop, by: user(call), time: now()))
        )
        let after = try await wait(for: record.id) { current in
            guard current.state.mayHaveContainer || current.state == .suspended else { return true }
            if case .checkpoint = current.request { return false }
            return current.openCheckpoint == nil
        }
        guard let entry = after.catalog.last(where: { $0.generation > before && $0.state == .complete }) else {
            let decisions = try await replica.decisions(of: record.id, after: lastDecision, limit: 100)
            let reason = decisions.last { $0.decision.kind == .warned }?.decision.sentence ?? after.message
            throw RPCFailure(.conflict, "no checkpoint was taken of '\(record.specification.name)': \(reason)")
        }
        var reply = WireJobCheckpointReply()
        reply.checkpoint = entry.wire
        return reply
    }

    func restore(_ request: WireJobRestoreRequest, _ call: RPCCall) async throws -> WireJobRestoreReply {
        let record = try await ownJob(request.job, call)
        if let halt = record.haltSentence {
            throw RPCFailure(.conflict, "'\(record.specification.name)' was not restored. \(halt)")
        }
        let (began, asked) = (ContinuousClock.now, now())
        let lastDecision = await replica.state.lastDecision
        let generation =
            request.fromBeginning
            ? .beginning : request.generation == 0 ? nil : CheckpointGeneration(rawValue: request.generation)
        _ = try await propose(
            .checkpoint(.requestRestore(job: record.id, generation: generation, by: user(call), time: asked))
        )
        await withdrawPromises(of: [record.id])
        // A restore that was under way already is the one that was asked for.
        let next = record.state == .restoring ? record.incarnation : record.nextIncarnation
        let after = try await wait(for: record.id) { Self.isRestoreDecided($0, from: next) }
        let decisions = try await replica.decisions(of: record.id, after: lastDecision, limit: 100)
        var reply = try Self.restoreReply(after, decisions.map(\.decision), fromBeginning: request.fromBeginning)
        // It ran, and goes back to what it was then.
        if record.state == .running, let entry = record.checkpoint(CheckpointGeneration(rawValue: reply.generation)) {
            reply.message += " What it did in the \((asked - entry.taken).text) since that checkpoint is done again."
        }
        reply.seconds = began.duration(to: .now).inSeconds
        return reply
    }

    /// Whether it is known what came of a restore, which would make the container `next` or a later one.
    static func isRestoreDecided(_ job: JobRecord, from next: Incarnation) -> Bool {
        switch job.state {
        case .completed, .failed, .cancelled, .suspended: true
        case .running: job.incarnation >= next
        case .queued: job.restoreObstacle != nil && job.incarnation >= next || Placement.isWithoutFitNode(job.message)
        case .starting, .restoring, .checkpointing, .migrating, .stopping: false
        }
    }

    /// What came of a restore, from the job as it is now and what was decided since; a failure when it was not
    /// restored.
    static func restoreReply(
        _ job: JobRecord,
        _ decisions: [Decision],
        fromBeginning: Bool
    ) throws -> WireJobRestoreReply {
        let name = job.specification.name
        func number(_ decision: Decision) -> Double? { decision.numbers.first { $0.name == "generation" }?.value }
        // A sentence on its memory follows soon, and is another one.
        let restored = decisions.last { $0.kind == .restored && number($0) != nil }
        let begun = fromBeginning ? decisions.last { $0.kind == .restarted } : nil
        // A short job may have ended before anybody looked.
        guard job.state == .running || job.state == .completed, let decision = restored ?? begun else {
            guard job.state.isFinal else {
                throw RPCFailure(.conflict, "'\(name)' was not restored yet. \(job.message)")
            }
            let what = restored == nil ? "was not restored" : "was restored and then ended"
            throw RPCFailure(.conflict, "'\(name)' \(what): \(job.message)")
        }
        var reply = WireJobRestoreReply()
        reply.generation = UInt32(number(decision) ?? 0)
        reply.message = decision.sentence + (job.state == .completed ? " \(job.message)" : "")
        return reply
    }

    func resize(_ request: WireJobResizeRequest, _ call: RPCCall) async throws -> WireJobResizeReply {
        let record = try await ownJob(request.job, call)
        try record.requireNoParent()
        var resize = Resize(job: record.id, by: user(call), time: now())
        if request.hasVcpus { resize.allocation = request.vcpus > 0 ? .pin(VCPUCount(request.vcpus)) : .release }
        if request.cpuLimitVcpus != 0 {
            resize.cpuLimit =
                request.cpuLimitVcpus < 0 ? LimitOverride.CPU.none : .limit(VCPUCount(request.cpuLimitVcpus))
        }
        if request.memoryBytes != 0 { resize.memory = ByteCount(rawValue: max(0, request.memoryBytes)) }
        // What holds then: without a limit by hand that of the job's document.
        let memory = resize.memory == .zero ? record.specification.resources.memory : resize.memory
        try await requireRoom(for: resize, of: record)
        try await requireQuota(for: resize, of: record)
        let refusal = "'\(record.specification.name)' was not resized"
        let acceptance =
            try await propose(keepingPromises: [.job(.requestResize(resize))], else: refusal, "Ask for less")[0]
        let (took, problem) = await controller.applyNow(record.id, memory: memory)
        let after = await replica.state.job(record.id) ?? record
        if let problem {
            let isTakenBack = resize.memory != nil && after.memoryLimit != memory
            let isPartly = isTakenBack && (resize.allocation != nil || resize.cpuLimit != nil)
            let limit = after.memoryLimit.map { "its memory limit of \($0)" } ?? "no memory limit"
            throw RPCFailure(
                .conflict,
                "'\(record.specification.name)' was not resized\(isPartly ? " in full" : ""): \(problem). "
                    + (isTakenBack
                        ? "It keeps \(limit)"
                        : "The new size is kept and tried again whenever the job changes; resize it to what it had to take that back")
            )
        }
        var reply = WireJobResizeReply()
        reply.allocationVcpus = (await controller.standing(of: record.id)?.allocation ?? after.allocation).rawValue
        reply.seconds = took.inSeconds
        reply.message = acceptance.decisions.map(\.decision.sentence).joined(separator: " ")
        return reply
    }

    /// Refuses less memory than the job will have at once.
    ///
    /// It would be killed when it goes on.
    private func requireSavedMemory(for resize: Resize, of record: JobRecord) throws {
        let document = record.specification.resources.memory
        guard let wanted = resize.memory == .zero ? document : resize.memory else { return }
        if let limit = record.memoryLimit, wanted >= limit { return }
        let name = record.specification.name
        guard record.migration == nil else {
            throw RPCFailure(.conflict, "'\(name)' is moving to another node; lower its memory limit when it is there")
        }
        let isToGoOn = record.state == .suspended || record.resumption != nil
        let entry = record.resumption.map { record.checkpoint($0.generation) } ?? record.newestGoodCheckpoint
        guard isToGoOn, let entry, wanted < entry.raw else { return }
        throw RPCFailure(
            .conflict,
            "'\(name)' may need more than \(wanted) to go on: checkpoint \(entry.generation) holds \(entry.raw) of memory and files; "
                + "restore it first, then lower its memory limit"
        )
    }

    /// Refuses what the job's node does not have; for a job that no node has, what none that may run it has.
    private func requireRoom(for resize: Resize, of record: JobRecord) async throws {
        let state = await replica.state
        let settings = controller.settings
        try requireSavedMemory(for: resize, of: record)
        let isElsewhere = state.nodes.isEmpty && controller.constraintObstacle(record.specification, state) != nil
        // It waits for a node that is still to come.
        if isElsewhere, !record.state.mayHaveContainer { return }
        var (memory, vcpus) = ((settings.memory, "the node has"), (settings.capacity, "the node has"))
        let holder = record.state.mayHaveContainer ? record.node : nil
        if !state.nodes.isEmpty, holder != node.node {
            let able = state.nodes.filter {
                $0.state.isLive && (holder == nil || $0.node == holder)
                    && UnschedulableReason.constraint(of: record.specification, on: $0) == nil
                    && (holder != nil || !UnschedulableReason.isRefused(record.specification, by: $0))
            }
            // Where no node may run it now, there is nothing to hold it against.
            guard let roomiest = able.max(by: { $0.memory < $1.memory }),
                let widest = able.max(by: { $0.vcpus < $1.vcpus })
            else { return }
            func words(_ record: NodeRecord) -> String {
                able.count == 1 ? "node \(record.node) has" : "the largest node that may run it, \(record.node), has"
            }
            (memory, vcpus) = ((roomiest.memory, words(roomiest)), (widest.vcpus, words(widest)))
        }
        let name = record.specification.name
        let others = state.activeJobs.filter { $0.id != record.id && $0.state.mayHaveContainer && $0.node == holder }
        let pinned = record.pinnedAllocation ?? .zero
        if holder != nil, case .pin(let wanted) = resize.allocation, wanted > pinned, wanted <= vcpus.0 {
            let held = others.compactMap(\.pinnedAllocation).reduce(VCPUCount.zero, +)
            let holder = others.first { $0.pinnedAllocation != nil }?.specification.name ?? ""
            guard held == .zero || wanted + held <= vcpus.0 else {
                throw RPCFailure(
                    .conflict,
                    "'\(name)' cannot be held at \(wanted) vCPUs: \(vcpus.1) \(vcpus.0) for jobs, and \(held) are held for others; "
                        + "ask for less, or give those back with `godwit job resize \(holder) --auto`"
                )
            }
        }
        if let wanted = resize.memory, wanted > memory.0 {
            let reason = "'\(name)' cannot have \(wanted) of memory: \(memory.1) \(memory.0) for jobs; ask for less"
            throw RPCFailure(.invalid, reason)
        }
        if case .pin(let wanted) = resize.allocation, wanted > vcpus.0 {
            let reason = "'\(name)' cannot be held at \(wanted) vCPUs: \(vcpus.1) \(vcpus.0) for jobs; ask for less"
            throw RPCFailure(.invalid, reason)
        }
    }
}
