import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import SwiftProtobuf
import Transport

/// Answers `job cancel`.
struct CancelHandler: Sendable {
    let replica: Replica
    let lookup: JobLookup
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.jobCancel, cancel)]
    }

    func cancel(_ request: WireJobCancelRequest, _ call: RPCCall) async throws -> WireJobCancelReply {
        let requestedGrace: Duration? = request.graceSeconds > 0 ? .seconds(min(request.graceSeconds, 86400)) : nil
        if let range = try await lookup.authorizedRange(request.job.nameOrID, call) {
            return try await cancel(range, grace: requestedGrace, waits: !request.noWait, call)
        }
        let record = try await lookup.authorizedJob(request.job, call)
        if request.onlyJobs { try Self.requireJob(record, for: call.user) }
        let state = await replica.state
        try state.requireNoMessages(in: record)
        let jobGrace: Duration? = requestedGrace == nil ? state.stopGracePeriod(of: record) : nil
        // Agents before state format 9 need an explicit grace period. While the cluster has such agents, jobs cannot
        // declare their own grace period, so the default is sent.
        let grace: Duration? = jobGrace == nil ? requestedGrace ?? ContainerSetup.defaultGracePeriod : nil
        let id = record.id
        _ = try await replica.commit(.job(.requestCancel(job: id, grace: grace, by: call.user, time: now())))
        if request.noWait { return .with { $0.state = JobState.stopping.rawValue } }
        let waitLimit = Duration.seconds(30)
        let reachedState = try await withThrowingTaskGroup(of: String.self) { group -> String? in
            defer { group.cancelAll() }
            group.addTask(name: "job.cancel") {
                try await lookup.wait(for: id, until: { $0.state.isFinal }).state.rawValue
            }
            // Reply early, because the client does not know the job's grace period or drain time and would time out.
            if jobGrace ?? .zero > waitLimit || record.role.runsUntilStopped {
                group.addTask(name: "job.cancel.timeout") {
                    try await Task.sleep(for: waitLimit)
                    return JobState.stopping.rawValue
                }
            }
            return try await group.next()
        }
        var reply = WireJobCancelReply()
        reply.state = reachedState ?? ""
        return reply
    }

    /// Refuses a service, stack, workspace or function, since cancelling one would delete it with its history.
    private static func requireJob(_ record: JobRecord, for user: UserID) throws {
        guard let group = record.removalCommandGroup, !record.state.isFinal else { return }
        let noun: String = record.specification.isWorkspace ? "workspace" : record.role.noun
        let name = record.specification.name
        // A name may mean something else to another user.
        let isNamed = record.submitter == user && !record.specification.isWorkspace
        let reference: String = isNamed ? name : record.id.rawValue
        throw RPCFailure(
            .conflict,
            "'\(name)' is a \(noun), and cannot be cancelled. To delete it, run `godwit \(group) remove \(reference)`"
        )
    }

    func cancel(
        _ range: JobLookup.JobRange,
        grace: Duration?,
        waits: Bool,
        _ call: RPCCall
    ) async throws -> WireJobCancelReply {
        let command = FlowCommand.cancelRange(
            job: range.parent.id,
            range: range.indices,
            grace: grace,
            by: call.user,
            time: now()
        )
        _ = try await replica.commit(.flow(command))
        let state = await replica.state
        let stoppingJobs = lookup.children(in: range, state)
        // Reply at once if a job has a long grace period, because the client does not know that period and would time
        // out.
        if !waits
            || grace == nil && stoppingJobs.contains(where: { state.stopGracePeriod(of: $0) ?? .zero > .seconds(30) })
        {
            return .with { $0.state = JobState.stopping.rawValue }
        }
        for job in stoppingJobs { _ = try await lookup.wait(for: job.id) { $0.state.isFinal } }
        return .with { $0.state = JobState.cancelled.rawValue }
    }
}
