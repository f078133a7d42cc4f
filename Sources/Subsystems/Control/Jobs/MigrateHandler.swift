import SubsystemCore
import ClusterState
import ControlMessages
import JobModel
import Methods
import Placement
import Replication
import SwiftProtobuf
import Transport

/// Answers `job migrate`.
struct MigrateHandler: Sendable {
    let replica: Replica
    let lookup: JobLookup
    let liveness: Liveness
    let deadlines: DeadlineGuard
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.jobMigrate, migrate)]
    }

    func migrate(_ request: WireJobMigrateRequest, _ call: RPCCall) async throws -> WireJobMigrateReply {
        let record = try await lookup.authorizedJob(request.job, call)
        let name = record.specification.name
        try record.requireRunnable()
        let order = try await startMigration(of: record.id, to: request.to, by: call.user)
        var reply = WireJobMigrateReply()
        reply.from = order.from.rawValue
        reply.to = order.to.rawValue
        reply.message = order.reason
        guard !request.noWait else { return reply }
        _ = try await lookup.wait(for: record.id) { $0.migrations.current?.number != order.number }
        let history = try await replica.decisions(of: record.id, after: order.lastDecision, limit: 100)
        let decisions = history.map(\.decision)
        let migrationEntries = decisions.filter { $0.kind == .migrated }
        guard let first = migrationEntries.first else {
            let why = decisions.last { $0.kind != .placed }?.sentence ?? "it ended meanwhile"
            throw RPCFailure(.conflict, "'\(name)' was not migrated. \(why)")
        }
        if !migrationEntries.contains(where: { $0.numbers.contains { $0.name == "totalSeconds" } }),
            let end = decisions.last(where: { $0.kind == .restarted || $0.kind == .failed })
        {
            // The job resumed on the destination, but the post-copy of its memory failed.
            throw RPCFailure(.unavailable, "The migration of '\(name)' did not succeed. \(end.sentence)")
        }
        func measurement(_ name: String) -> Double? {
            migrationEntries.lazy.flatMap(\.numbers).first { $0.name == name }?.value
        }
        reply.message =
            measurement("pageWaitSeconds") == nil
            ? first.sentence : migrationEntries.map(\.sentence).joined(separator: " ")
        reply.downtimeSeconds = (measurement("downtimeSeconds") ?? 0) + (measurement("pageWaitSeconds") ?? 0)
        reply.totalSeconds = measurement("totalSeconds") ?? 0
        reply.rawBytes = UInt64(max(0, measurement("rawBytes") ?? 0))
        reply.sentBytes = UInt64(max(0, measurement("sentBytes") ?? 0))
        return reply
    }

    private struct StartedMigration {
        var number: UInt64
        var from: NodeID
        var to: NodeID
        /// Why the destination was chosen.
        var reason: String
        /// The sequence number of the last history entry before the migration.
        var lastDecision: UInt64
    }

    /// The most retries when a checkpoint begins between reading a job and proposing its migration.
    private static let retryLimit = 5

    /// Chooses the destination and starts the migration.
    ///
    /// It waits for periodic checkpoints, so that the user need not time the request between them.
    private func startMigration(
        of job: JobID,
        to requestedNode: String,
        by user: UserID
    ) async throws -> StartedMigration {
        var checkpointCount = 0
        while true {
            let record = try await lookup.wait(for: job) { $0.state != .checkpointing }
            let (command, started) = try await plan(record, to: requestedNode, by: user)
            do {
                let refusal = "'\(record.specification.name)' was not migrated to \(started.to)"
                _ = try await deadlines.propose(
                    keepingGuarantees: [command],
                    else: refusal,
                    "Choose another node with --to"
                )
                return started
            } catch let refusal as Refusal {
                checkpointCount += 1
                guard checkpointCount <= Self.retryLimit, let currentRecord = await replica.state.job(job),
                    currentRecord.checkpoints.lastGeneration > record.checkpoints.lastGeneration
                else { throw refusal }
            }
        }
    }

    private func plan(
        _ record: JobRecord,
        to requestedNode: String,
        by user: UserID
    ) async throws -> (Command, StartedMigration) {
        let name = record.specification.name
        let state = await replica.state
        if let blocker = MigrationPlan.blocker(to: record) {
            throw RPCFailure(.conflict, "'\(name)' was not migrated: \(blocker)")
        }
        guard let from = record.node, state.nodes.count(where: { $0.state != .left }) > 1 else {
            throw RPCFailure(
                .conflict,
                "'\(name)' was not migrated: there is no other node; `godwit node list` shows them"
            )
        }
        let plan = MigrationPlan()
        let suspectNodes = await liveness.leader?.unresponsiveNodes(state) ?? []
        guard await !liveness.isUnreachable(from) else {
            throw RPCFailure(.unavailable, "'\(name)' was not migrated: its node \(from) does not answer")
        }
        let choice = plan.choose(
            record,
            to: requestedNode,
            among: NodeView.all(of: state, suspects: suspectNodes, now: now()),
            sites: SiteRanking(for: record, in: state, now: now()),
            now: now()
        )
        guard let to = choice.destination else {
            throw RPCFailure(.conflict, "'\(name)' was not migrated. \(choice.reason)")
        }
        for node in [from, to] where plan.isBusy(node, state) {
            throw RPCFailure(
                .exhausted,
                "'\(name)' was not migrated: node \(node) takes part in \(plan.perNodeLimit) migrations already; try again when one has ended"
            )
        }
        let reason = to.rawValue == requestedNode ? "Asked for by \(user)." : "Asked for by \(user). \(choice.reason)"
        let order = MigrationOrder(job: record.id, to: to, by: user, reason: reason, time: now())
        let number = (record.migrations.lastNumber ?? 0) + 1
        return (
            .migration(.beginMigration(order)),
            StartedMigration(
                number: number,
                from: from,
                to: to,
                reason: choice.reason,
                lastDecision: state.lastDecision
            )
        )
    }
}

extension Migration {
    var wire: WireJobMigration {
        .with { wire in
            wire.from = source.rawValue
            wire.to = destination.rawValue
            wire.phase = phase.rawValue
            wire.beganUnixSeconds = began.seconds
            wire.by = by?.rawValue ?? ""
        }
    }
}

extension NodePlatform {
    var wire: WireProcessor {
        .with { wire in
            wire.architecture = architecture
            wire.features = features.names(architecture: architecture)
            wire.stateBytes = UInt32(clamping: stateSize)
            wire.criu = criu.map { "\($0)" } ?? ""
        }
    }
}
