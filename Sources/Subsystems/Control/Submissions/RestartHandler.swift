import Certificates
import ClusterState
import ControlMessages
import JobFile
import JobModel
import Methods
import Replication
import SwiftProtobuf
import Transport

/// Answers `job restart` and `job trigger`.
///
/// The job runs again as a new job with the same name and owner. The ended one keeps its checkpoint.
struct RestartHandler: Sendable {
    let replica: Replica
    let lookup: JobLookup
    let checks: AdmissionChain
    let secrets: JobSecrets
    let submitter: FlowSubmitter
    let deadlines: DeadlineGuard
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.jobRestart, restart), Route(.jobTrigger, trigger)]
    }

    func restart(_ request: WireJobRestartRequest, _ call: RPCCall) async throws -> WireJobRestartReply {
        let range = try await lookup.authorizedRange(request.job.nameOrID, call)
        let namedJob = if let range { range.parent } else { try await lookup.authorizedJob(request.job, call) }
        let (record, index) = try await lookup.arrayOrItself(namedJob)
        try record.requireNotService("restarted as a job")
        try record.requireNotGangMember("restarted")
        try record.requireNotGPUServer("restarted")
        guard record.specification.function == nil else {
            let remedy = record.call == nil ? "apply its file again" : "use `godwit function retry` or `call`"
            throw RPCFailure(.conflict, "'\(record.specification.name)' is a function or a call of one; \(remedy)")
        }
        if record.role.isTemplate { throw record.templateRefusal }
        if let range { _ = try record.positions(ofTasks: range.indices) }
        let name = record.specification.name
        let fromFile = request.hasDocument ? try await DocumentReader().jobFile(request.document).jobs : []
        let indices = range?.indices ?? index.map(TaskIndices.init(index:))
        let restart = RestartOptions(onlyFailed: request.onlyFailed, indices: indices, fromFile: fromFile, call: call)
        var result = JobRecord?.none
        var dependents = [Submission]()
        if record.role == .workflow {
            result = try await submitter.submit(resubmission(workflow: record, restart))
        } else if record.state.isFinal {
            guard !request.onlyFailed || record.state != .completed && record.role != .schedule else {
                let what =
                    record.role == .schedule ? "is a schedule: name a run such as '\(name)[1]'" : "has not failed"
                throw RPCFailure(.conflict, "'\(name)' \(what); without --failed it runs again as a whole")
            }
            if record.flow?.templates != nil {
                result = try await submitter.submit(resubmission(scheduledWorkflow: record, restart))
            } else {
                let job = try await resubmission(record, after: [], restart)
                dependents = try await self.dependents(of: record, [job], tasks: job.flow?.tasks, restart)
                result = try await submitter.submit([job] + dependents)
            }
        } else if var tasks = record.tasks {
            _ = try await checks.admit(record.specification, .restart(of: record.submitter, checksShares: false), call)
            let positions = try indices.map { try record.positions(ofTasks: $0) }
            _ = try tasks.restart(onlyFailed: request.onlyFailed, positions: positions, as: record.id)
            // Prepare the dependents first, so that nothing is restarted if one of them cannot be.
            dependents = try await self.dependents(of: record, [], tasks: tasks, restart)
            let command = FlowCommand.restartTasks(
                job: record.id,
                index: index,
                onlyFailed: request.onlyFailed,
                by: call.user,
                time: now(),
                range: range?.indices
            )
            _ = try await replica.commit(.flow(command))
            await deadlines.withdrawGuarantees(of: [record.id])
            if !dependents.isEmpty { _ = try await submitter.submit(dependents) }
        } else {
            throw RPCFailure(.conflict, "'\(name)' has not ended; end it first with `godwit job cancel '\(name)'`")
        }
        if !record.state.isFinal { result = try await replica.job(record.id) }
        var message = (result?.message ?? "") + Self.message(about: dependents)
        if namedJob.keepsCheckpoint, !namedJob.checkpoints.good.isEmpty, namedJob.isContinuable, !namedJob.role.isTask {
            message += " It starts from the beginning. To use its checkpoint instead, cancel it and run "
            message += "`\(namedJob.continueCommand)`."
        } else if await replica.state.count(of: .keptChildren(of: record.id)) > 0 {
            message += " Jobs with a checkpoint start from the beginning too; only --from-checkpoint continues them."
        }
        return .with {
            $0.id = result?.id.rawValue ?? ""
            $0.name = name
            $0.message = message
        }
    }

    /// Restarts the ended jobs of a workflow that depend on a job which runs again, and returns a message.
    func restartDependents(of job: JobRecord, _ call: RPCCall) async throws -> String {
        let options = RestartOptions(onlyFailed: false, indices: nil, fromFile: [], call: call)
        let dependents = try await dependents(of: job, [], tasks: job.tasks, options)
        if !dependents.isEmpty { _ = try await submitter.submit(dependents) }
        return Self.message(about: dependents)
    }

    private static func message(about dependents: [Submission]) -> String {
        let names = dependents.prefix(5).map(\.specification.name).joined(separator: ", ")
        return names.isEmpty ? "" : " Restarted to follow it: \(names)\(dependents.count > 5 ? " and others" : "")."
    }

    func dropEndedReservation(of job: inout JobSpecification) async {
        let shares = await replica.state.shares
        if job.scheduling.reservation.flatMap(shares.reservation).map({ $0.end > now() }) != true {
            job.scheduling.reservation = nil
        }
    }

    func trigger(_ request: WireJobTriggerRequest, _ call: RPCCall) async throws -> WireJobTriggerReply {
        let schedule = try await lookup.authorizedJob(request.job, call)
        let acceptance = try await replica.commit(.flow(.trigger(job: schedule.id, by: call.user, time: now())))
        // A request retried after a failover submits nothing, because its first attempt started the newest run.
        let newest = try await replica.job(schedule.id)?.flow?.schedule?.last ?? 0
        let run = try await replica.resolve((acceptance.submitted ?? schedule.id.child(newest)).rawValue)
        return .with {
            $0.id = run.id.rawValue
            $0.name = run.specification.name
            $0.message = run.message
        }
    }

    private struct RestartOptions {
        var onlyFailed: Bool
        var indices: TaskIndices?
        /// The jobs of the document that came with the request.
        let fromFile: [JobSpecification]
        let call: RPCCall

        /// The options for a dependent job, which is restarted as a whole.
        var forDependent: RestartOptions {
            RestartOptions(onlyFailed: false, indices: nil, fromFile: fromFile, call: call)
        }
    }

    /// The jobs that are being restarted, used to find their dependents.
    private struct RestartedJobs {
        /// The jobs by name.
        ///
        /// For an array, `tasks` is the task table as it will be after the restart.
        private var jobs: [String: (indices: TaskIndices?, tasks: TaskTable?)] = [:]

        mutating func add(_ job: JobSpecification, tasks: TaskTable?) { jobs[job.name] = (job.array?.indices, tasks) }

        func contains(_ awaited: DependencyStatus) -> Bool {
            guard let job = jobs[awaited.name] else { return false }
            guard let position = awaited.index.flatMap({ job.indices?.position(of: $0) }) else { return true }
            return job.tasks?[position].end == nil
        }

        func includesDependency(_ job: JobRecord) -> Bool { job.flow?.awaited?.contains(where: contains) == true }
    }

    /// The newest job of a workflow step, which may have been restarted on its own after the workflow ended.
    private func job(of step: WorkflowStep, in workflow: JobRecord) async throws -> JobRecord {
        let job = try await replica.resolve("\(workflow.submitter)/\(step.name)")
        return job.parent == workflow.id ? job : try await replica.resolve(step.job.rawValue)
    }

    /// New submissions for the ended steps that depend on a restarted job, directly or indirectly.
    private func dependents(
        of record: JobRecord,
        _ earlier: [Submission],
        tasks: TaskTable?,
        _ restart: RestartOptions
    ) async throws -> [Submission] {
        guard let parent = record.parent, let workflow = try await replica.job(parent), let steps = workflow.flow?.steps
        else { return [] }
        var submissions = earlier
        var restarted = RestartedJobs()
        restarted.add(record.specification, tasks: tasks)
        for step in steps.drop(while: { $0.name != record.specification.name }).dropFirst() where step.end != nil {
            let job = try await job(of: step, in: workflow)
            guard job.state.isFinal, restarted.includesDependency(job) else { continue }
            var dependent = try await resubmission(job, after: submissions, restart.forDependent)
            // An array that is still running restarts in place, so the dependency still shows its old result. Clear
            // that result; the state machine rechecks the array when the dependent job is submitted.
            for (position, awaited) in (dependent.flow?.awaited ?? []).enumerated() where restarted.contains(awaited) {
                dependent.flow?.awaited?[position].end = nil
            }
            submissions.append(dependent)
            restarted.add(job.specification, tasks: nil)
        }
        return Array(submissions.dropFirst(earlier.count))
    }

    /// The submissions that restart a workflow's ended steps.
    ///
    /// The steps are visited in dependency order. With `onlyFailed`, a completed step is kept unless a step that it
    /// depends on runs again. An ended workflow gets a new parent record, and a running workflow becomes the parent of
    /// the new steps.
    private func resubmission(workflow record: JobRecord, _ restart: RestartOptions) async throws -> [Submission] {
        var steps = record.flow?.steps ?? []
        var submissions = [Submission]()
        var restarted = RestartedJobs()
        var hasFailed = false
        for (position, step) in steps.enumerated() where step.end != nil {
            let isDone = restart.onlyFailed && step.end == .completed
            if isDone, submissions.isEmpty { continue }
            let job = try await job(of: step, in: record)
            let dependsOnRestarted = restarted.includesDependency(job)
            if isDone, !dependsOnRestarted { continue }
            hasFailed = hasFailed || !isDone && !step.isSkipped
            let isKept = restart.onlyFailed && job.state == .completed && !dependsOnRestarted
            if !isKept {
                // A failed array repeats only its failed tasks, unless a step that it depends on runs again.
                let new = try await resubmission(
                    job,
                    after: submissions,
                    dependsOnRestarted ? restart.forDependent : restart
                )
                // Leave out a step that would be skipped again, so that its dependents do not run twice.
                let isBroken = new.flow?.awaited?.contains(where: \.isUnsatisfiable) == true
                if restart.onlyFailed, step.isSkipped, !dependsOnRestarted, isBroken { continue }
                submissions.append(new)
                restarted.add(job.specification, tasks: new.flow?.tasks)
            }
            steps[position] = WorkflowStep(
                job: isKept ? job.id : submissions[submissions.count - 1].id,
                name: step.name
            )
            if isKept { steps[position].end = .completed }
        }
        let name = record.specification.name
        guard !submissions.isEmpty, hasFailed || record.state != .completed || !restart.onlyFailed,
            record.request == nil
        else {
            let what = restart.onlyFailed ? "failed" : "ended"
            throw RPCFailure(
                .conflict,
                "'\(name)' has no \(what) job to restart now; name an array that still runs to restart its tasks"
            )
        }
        guard !record.state.isFinal else {
            return submitter.workflow(name, of: submissions, steps: steps, due: .init(of: record.specification))
        }
        for position in submissions.indices { submissions[position].flow?.parent = record.id }
        return submissions
    }

    private func resubmission(
        scheduledWorkflow record: JobRecord,
        _ restart: RestartOptions
    ) async throws -> [Submission] {
        guard let schedule = record.specification.schedule else { return [] }
        var submissions: [Submission] = []
        for id in record.flow?.templates ?? [] {
            submissions.append(try await resubmission(replica.resolve(id.rawValue), after: submissions, restart))
        }
        return try await submitter.workflow(
            record.specification.name,
            of: submissions,
            on: schedule,
            due: .init(of: record.specification)
        )
    }

    private func resubmission(
        _ record: JobRecord,
        after earlier: [Submission],
        _ restart: RestartOptions
    ) async throws -> Submission {
        var job = record.specification
        let name = job.name.prefix { $0 != "[" }
        if let fromFile = restart.fromFile.first(where: { $0.name == name }) {
            let known =
                record.hasRedactedFields ? nil : record.hasEncryptedFields ? try? await secrets.decrypted(record) : job
            guard job.steps?.count == fromFile.steps?.count else {
                throw RPCFailure(
                    .conflict,
                    "'\(name)' was not restarted: the job file has other `steps`; submit it as a new job"
                )
            }
            guard job.copySensitiveFields(of: known ?? fromFile) else {
                throw RPCFailure(
                    .conflict,
                    "'\(name)' was not restarted: the job file has other `files` or `notify`; submit it as a new job"
                )
            }
            job.environment = fromFile.environment
            for (index, step) in (fromFile.steps ?? []).enumerated() {
                job.steps?[index].environment = step.environment
            }
            for (index, extra) in job.extraContainers.enumerated() {
                guard let given = fromFile.extraContainers.first(where: { $0.name == extra.name }) else { continue }
                job.extraContainers[index].environment = given.environment
            }
        } else if record.hasRedactedEnvironment || record.hasRedactedFields || !restart.fromFile.isEmpty {
            let lost = "the archive keeps no values of `env`, texts of files or tokens in URLs"
            let why = restart.fromFile.isEmpty ? lost : "the file has no such job"
            throw RPCFailure(.conflict, "'\(name)' was not restarted: \(why); give its job file with --env-from")
        } else {
            job = try await secrets.decrypted(record)
        }
        job.extraKeys[JobSpecification.StartKey.hold.rawValue] = nil
        await dropEndedReservation(of: &job)
        var result = submitter.submission(of: job, by: record.submitter)
        // The owner's current rights apply. A restart by an administrator does not widen them.
        let isOwner = record.submitter == restart.call.user
        let admitted = try await checks.admit(job, .restart(of: record.submitter, checksShares: isOwner), restart.call)
        result.specification = admitted.job
        result.account = admitted.account ?? record.account
        if isOwner, record.token != nil, let authorities = checks.callers?.authorities {
            // Replace the job's key, because someone whose credential has since been revoked may know the old one.
            let hash = try result.specification.replaceJobKey(for: restart.call.peer, trusting: authorities)
            result.token = try await checks.token(hash: hash, restart.call)
        }
        result.flow?.variables = record.flow?.variables
        // A restarted job stays in its workflow, but a restarted run is detached from its schedule.
        if let parent = record.parent, try await replica.job(parent)?.role != .schedule {
            result.flow?.parent = parent
        }
        if var tasks = record.tasks {
            let positions = try restart.indices.map { try record.positions(ofTasks: $0) }
            _ = try tasks.restart(onlyFailed: restart.onlyFailed, positions: positions, as: result.id)
            result.flow?.tasks = tasks
        }
        return try await submitter.resolved(result, after: earlier, before: record.flow?.awaited)
    }
}
