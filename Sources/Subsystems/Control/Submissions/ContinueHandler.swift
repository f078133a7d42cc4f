import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import SwiftProtobuf
import Transport

/// Answers `job restart --from-checkpoint`, which continues ended jobs from their kept checkpoints.
///
/// It has a method of its own, because an older agent would ignore a new field and start the job from the beginning.
struct ContinueHandler: Sendable {
    /// The most jobs that one request continues, so that it is answered in time.
    private static let jobLimit = 500

    let restarts: RestartHandler
    private var replica: Replica { restarts.replica }

    var routes: [Route] { [Route(.jobContinue, continueJobs)] }

    func continueJobs(_ request: WireJobContinueRequest, _ call: RPCCall) async throws -> WireJobRestartReply {
        let range = try await restarts.lookup.authorizedRange(request.job.nameOrID, call)
        let named = if let range { range.parent } else { try await restarts.lookup.authorizedJob(request.job, call) }
        try named.requireNotService("continued")
        try named.requireNotGangMember("continued")
        var state = await replica.state
        let found = try Self.jobs(toContinue: named, indices: range?.indices, in: state)
        var commands: [Command] = []
        for job in found.prefix(Self.jobLimit) {
            commands.append(.checkpoint(.continueJob(try await continuation(of: job, request, call))))
        }
        // Try all of them first, so that a refusal changes nothing.
        for command in commands { if let refusal = state.apply(command).refusal { throw refusal } }
        for command in commands { _ = try await replica.commit(command) }
        var message = try await replica.job(named.id)?.message ?? ""
        if found.count > commands.count {
            message += " Repeat the command for \(found.count - commands.count) more."
        } else if let failed = state.job(named.id)?.tasks?.counts.failed, failed > 0, range == nil {
            message += " The failed tasks have no checkpoint; --failed runs them from the beginning."
        }
        let jobs = found.prefix(Self.jobLimit)
        message += await restartDependents(of: jobs, call)
        message += await DependentResubmission(restarts: restarts).run(after: jobs, in: state, call)
        return .with {
            $0.id = named.id.rawValue
            $0.name = named.specification.name
            $0.message = message
        }
    }

    /// The job itself, or those jobs of an array or workflow that have a checkpoint.
    private static func jobs(
        toContinue record: JobRecord,
        indices: TaskIndices?,
        in state: ClusterState
    ) throws -> [JobRecord] {
        func kept(_ parent: JobRecord) -> [JobRecord] {
            state.jobs(in: .keptChildren(of: parent.id)).filter { parent.hasCurrentChild($0) }
                .flatMap { $0.role.isRunnable ? [$0] : kept($0) }
        }
        let name = record.specification.name
        guard record.role != .schedule else {
            throw RPCFailure(.conflict, "'\(name)' is a schedule: name a run such as '\(name)[1]'")
        }
        // The state explains why a job that has not ended is refused.
        if record.keepsCheckpoint || record.role.isRunnable && !record.state.isFinal { return [record] }
        let jobs = kept(record).filter { job in indices.map { job.index.flatMap($0.position(of:)) != nil } ?? true }
        guard jobs.isEmpty else { return jobs }
        throw RPCFailure(
            .conflict,
            (record.role.isRunnable ? "'\(name)' has no checkpoint" : "no ended job of '\(name)' has a checkpoint")
                + "; one is kept for \(JobRecord.checkpointKeepTime.text) if a job does not complete. Without "
                + "--from-checkpoint, it runs again from the beginning"
        )
    }

    /// Admits a job with its new limits, and with its owner's present rights.
    func continuation(
        of record: JobRecord,
        _ request: WireJobContinueRequest,
        _ call: RPCCall
    ) async throws -> Continuation {
        var result = Continuation(job: record.id, by: call.user, time: restarts.now())
        result.memory = try Self.raised(record.memoryLimit, to: request.memoryBytes, "--memory")
        result.disk = try Self.raised(record.specification.container.disk, to: request.diskBytes, "--disk")
        var job = try await restarts.secrets.decrypted(record)
        job.resources.memory = result.memory ?? record.memoryLimit
        job.container.disk = result.disk ?? job.container.disk
        if request.hasTimeLimitSeconds { job.scheduling.timeLimit = try Duration(limit: request.timeLimitSeconds) }
        // The job keeps the data that it has, and only a part of its work is left.
        job.datasets = record.pinnedDatasets
        job.image = record.pinnedImage
        job.after = []
        job.objective = nil
        await restarts.dropEndedReservation(of: &job)
        let admitted = try await restarts.checks.admit(job, .restart(of: record.submitter, checksShares: true), call)
        if let old = record.account, let new = admitted.account,
            (old.uid, old.gid) != (new.uid, new.gid) || !Set(old.groups).isSubset(of: new.groups)
        {
            throw RPCFailure(
                .forbidden,
                "the processes of '\(job.name)' belong to the Unix user \(old), and \(record.submitter) now has \(new); "
                    + "ask an administrator to continue it"
            )
        }
        var options = admitted.job.scheduling
        if let limit = options.timeLimit, let grace = options.warning?.grace, grace >= limit {
            throw RPCFailure(
                .invalid,
                "'\(job.name)' is warned \(grace.text) before its time limit; give it more than that"
            )
        }
        if options.timeLimit == nil { options.warning = nil }
        result.scheduling = options
        result.volumes = job.volumes.isEmpty ? nil : admitted.job.volumes
        result.allowedSites = admitted.job.allowedSites
        return result
    }

    /// A new limit, or nil for 0; a lower one is refused, because the checkpoint might not fit into it.
    private static func raised(_ old: ByteCount?, to bytes: Int64, _ option: String) throws -> ByteCount? {
        guard bytes != 0 else { return nil }
        let minimum = old ?? .mebibytes(1)
        guard (minimum.rawValue...1 << 50).contains(bytes) else {
            throw RPCFailure(.invalid, "\(option) must be between \(minimum) and 1 PiB for this job")
        }
        return ByteCount(rawValue: bytes)
    }

    /// Restarts the workflow jobs that were cancelled for the failure of these jobs, and returns a message.
    private func restartDependents(of jobs: some Sequence<JobRecord>, _ call: RPCCall) async -> String {
        var message = ""
        for id in Set(jobs.map { $0.arrayID ?? $0.id }).sorted() {
            do {
                if let step = try await replica.job(id) {
                    message += try await restarts.restartDependents(of: step, call)
                }
            } catch {
                // The job itself has been continued, so this must not look like a refusal.
                message +=
                    " The jobs that follow it were not restarted: \((error as? RPCFailure)?.message ?? "\(error)")."
            }
        }
        return message
    }
}
