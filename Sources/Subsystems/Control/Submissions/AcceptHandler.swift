import ClusterState
import ControlMessages
import JobModel
import Methods
import Peers
import Replication
import SwiftProtobuf
import Transport

/// Answers `job accept`, which completes or continues jobs that have failed with the reason `resultInDoubt`.
struct AcceptHandler: Sendable {
    /// The most jobs that one request accepts, so that it is answered in time.
    private static let jobLimit = 500

    let restarts: RestartHandler
    private var replica: Replica { restarts.replica }

    var routes: [Route] { [Route(.jobAccept, accept)] }

    func accept(_ request: WireJobAcceptRequest, _ call: RPCCall) async throws -> WireJobRestartReply {
        let range = try await restarts.lookup.authorizedRange(request.job.nameOrID, call)
        let named = if let range { range.parent } else { try await restarts.lookup.authorizedJob(request.job, call) }
        var state = await replica.state
        let found = try Self.jobs(toAccept: named, indices: range?.indices, in: state)
        let jobs = found.prefix(Self.jobLimit)
        var commands: [Command] = []
        for job in jobs where job.state.isFinal {
            // A job that does not run again needs no admission.
            let continuation =
                job.result.doubts?.end == .succeeded
                ? Continuation(job: job.id, by: call.user, time: restarts.now())
                : try await ContinueHandler(restarts: restarts).continuation(of: job, WireJobContinueRequest(), call)
            commands.append(.doubt(.acceptDoubts(continuation)))
        }
        // Try all of them first, so that a refusal changes nothing.
        for command in commands { if let refusal = state.apply(command).refusal { throw refusal } }
        for command in commands { _ = try await replica.commit(command) }
        var note = await DependentResubmission(restarts: restarts).run(after: jobs, in: state, call)
        for job in jobs where state.job(job.id)?.awaitsCompletion == true {
            _ = try await replica.commit(.doubt(.completeAccepted(job: job.id, time: restarts.now())))
        }
        if found.count > jobs.count { note += " Repeat the command for \(found.count - jobs.count) more." }
        let message = try await replica.job(named.id)?.message ?? ""
        return .with {
            $0.id = named.id.rawValue
            $0.name = named.specification.name
            $0.message = message + note
        }
    }

    /// The job itself, or the jobs in doubt of an array or workflow.
    private static func jobs(
        toAccept record: JobRecord,
        indices: TaskIndices?,
        in state: ClusterState
    ) throws -> [JobRecord] {
        func acceptable(below parent: JobRecord) -> [JobRecord] {
            let ids = Set(
                [JobGroup.keptChildren(of: parent.id), .children(of: parent.id)].flatMap {
                    state.jobs(in: $0).map(\.id)
                }
            )
            return ids.sorted().compactMap(state.job).filter(parent.hasCurrentChild)
                .flatMap { $0.isAcceptable ? [$0] : $0.role.isRunnable ? [] : acceptable(below: $0) }
        }
        let name = record.specification.name
        if record.role.isRunnable {
            // An archived record cannot be changed.
            guard state.job(record.id) != nil || !record.isInDoubt else {
                throw RPCFailure(.conflict, "'\(name)' can no longer be accepted; `godwit job restart` runs it again")
            }
            try record.requireAcceptable()
            return [record]
        }
        guard record.role != .schedule else {
            throw RPCFailure(.conflict, "'\(name)' is a schedule: name a run such as '\(name)[1]'")
        }
        let jobs = acceptable(below: record).filter { job in
            indices.map { job.index.flatMap($0.position(of:)) != nil } ?? true
        }
        guard jobs.isEmpty else { return jobs }
        throw RPCFailure(.conflict, "no job of '\(name)' waits for its result to be accepted")
    }
}
