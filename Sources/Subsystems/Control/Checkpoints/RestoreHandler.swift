import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import Transport

/// Answers `job checkpoint` and `job restore`.
struct RestoreHandler: Sendable {
    let replica: Replica
    let lookup: JobLookup
    let liveness: Liveness
    let deadlines: DeadlineGuard
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.jobCheckpoint, checkpoint), Route(.jobRestore, restore)]
    }

    func checkpoint(_ request: WireJobCheckpointRequest, _ call: RPCCall) async throws -> WireJobCheckpointReply {
        let record = try await lookup.authorizedJob(request.job, call)
        for job in await [record] + replica.state.members(of: record.id) where job.state.mayHaveContainer {
            guard let holder = job.node, await liveness.isUnreachable(holder) else { continue }
            let name = record.specification.name
            throw RPCFailure(
                .unavailable,
                "no checkpoint was taken of '\(name)': its node \(holder) does not answer"
            )
        }
        let previousGeneration = record.checkpoints.lastGeneration
        let lastDecision = await replica.state.lastDecision
        _ = try await replica.commit(
            .checkpoint(.requestCheckpoint(job: record.id, stops: request.stop, by: call.user, time: now()))
        )
        let after = try await lookup.wait(for: record.id) { current in
            guard current.state.mayHaveContainer || current.state == .suspended else { return true }
            if case .checkpoint = current.request { return false }
            return current.checkpoints.open == nil
        }
        let listed = await replica.state.listedCheckpoints(of: after)
        guard let entry = listed.last(where: { $0.generation > previousGeneration && $0.state == .complete }) else {
            let decisions = try await replica.decisions(of: record.id, after: lastDecision, limit: 100)
            let reason = decisions.last { $0.decision.kind == .warned }?.decision.sentence ?? after.message
            throw RPCFailure(.conflict, "no checkpoint was taken of '\(record.specification.name)': \(reason)")
        }
        var reply = WireJobCheckpointReply()
        reply.checkpoint = entry.wire
        return reply
    }

    func restore(_ request: WireJobRestoreRequest, _ call: RPCCall) async throws -> WireJobRestoreReply {
        let record = try await lookup.authorizedJob(request.job, call)
        if let halt = record.holdOrPauseMessage {
            throw RPCFailure(.conflict, "'\(record.specification.name)' was not restored. \(halt)")
        }
        let began = ContinuousClock.now
        let requestTime = now()
        let lastDecision = await replica.state.lastDecision
        let generation =
            request.fromBeginning
            ? .beginning : request.generation == 0 ? nil : CheckpointGeneration(rawValue: request.generation)
        let command: CheckpointCommand =
            request.fromBeginning && request.keepsFiles && record.specification.rollsBackRestarts
            ? .requestRequeue(job: record.id, by: call.user, time: requestTime)
            : .requestRestore(job: record.id, generation: generation, by: call.user, time: requestTime)
        _ = try await replica.commit(.checkpoint(command))
        await deadlines.withdrawGuarantees(of: [record.id])
        if request.noWait { return WireJobRestoreReply() }
        // If a restore is already in progress, it satisfies this request.
        let next = record.state == .restoring ? record.incarnation : record.nextIncarnation
        let after = try await lookup.wait(for: record.id) { Self.isRestoreDecided($0, from: next) }
        let decisions = try await replica.decisions(of: record.id, after: lastDecision, limit: 100)
        var reply = try Self.restoreReply(after, decisions.map(\.decision), fromBeginning: request.fromBeginning)
        // A running job loses the work that it did after the checkpoint.
        if record.state == .running, let entry = record.checkpoint(CheckpointGeneration(rawValue: reply.generation)) {
            reply.message +=
                " What it did in the \((requestTime - entry.taken).text) since that checkpoint is repeated."
        }
        reply.seconds = began.duration(to: .now).inSeconds
        return reply
    }

    /// Whether the outcome of a restore is known; `next` is the first incarnation that it can create.
    static func isRestoreDecided(_ job: JobRecord, from next: Incarnation) -> Bool {
        switch job.state {
        case .completed, .failed, .cancelled, .suspended: true
        case .running: job.incarnation >= next
        case .queued:
            job.checkpoints.restoreRetry != nil && job.incarnation >= next || job.waitReason?.code == .noCompatibleNode
                || job.waitReason?.names["obstacles"]?.split(separator: ",").contains("mount") == true
        case .starting, .restoring, .checkpointing, .migrating, .stopping: false
        }
    }

    /// Derives a restore's outcome from the job and its history since the request; throws if it failed.
    static func restoreReply(
        _ job: JobRecord,
        _ decisions: [Decision],
        fromBeginning: Bool
    ) throws -> WireJobRestoreReply {
        let name = job.specification.name
        func number(_ decision: Decision) -> Double? { decision.numbers.first { $0.name == "generation" }?.value }
        // A lazy (post-copy) restore adds a second `restored` entry about its memory. Skip that entry, which has no
        // generation.
        let restored = decisions.last { $0.kind == .restored && number($0) != nil }
        let restartEvent = fromBeginning ? decisions.last { $0.kind == .restarted } : nil
        // A short job may already have completed by now.
        guard job.state == .running || job.state == .completed, let decision = restored ?? restartEvent else {
            guard job.state.isFinal else {
                throw RPCFailure(.conflict, "'\(name)' was not restored yet. \(job.message)")
            }
            let outcome = restored == nil ? "was not restored" : "was restored and then ended"
            throw RPCFailure(.conflict, "'\(name)' \(outcome): \(job.message)")
        }
        var reply = WireJobRestoreReply()
        reply.generation = UInt32(number(decision) ?? 0)
        reply.message = decision.sentence + (job.state == .completed ? " \(job.message)" : "")
        return reply
    }
}
