package import JobModel
package import ClusterState
import ControlMessages
import FoundationEssentials
package import Logging
import Methods
package import Peers
package import Raft
package import Replication
import Storage
import SwiftProtobuf
import Synchronization
import Transport

/// Keeps the state of a user-owned node up to date, and forwards the node's commands to the leader.
///
/// Such a node is not trusted with the Raft log, so the leader sends it a *view*: the part of the state that it may
/// see.
package final class ViewFollower: ViewSource {
    private struct State {
        /// The node that sends the view now.
        var leader: NodeID?
        /// The reason why no updates are arriving, if any.
        var problem: String?
        /// The bytes of the next update received so far.
        var partialUpdate: [UInt8] = []
    }

    private let link: any PeerLink
    /// Returns the agent through which this node is connected to the cluster.
    let uplink: @Sendable () -> NodeID?
    private let logger: Logger
    private let state = Mutex(State())

    package init(link: any PeerLink, uplink: @escaping @Sendable () -> NodeID?, logger: Logger) {
        self.link = link
        self.uplink = uplink
        self.logger = logger
    }

    /// The reason why no updates are arriving; nil while they arrive.
    var problem: String? { state.withLock(\.problem) }

    /// Follows the current leader until cancelled, and calls `onUpdate` after each update.
    func follow(into replica: Replica, onUpdate: @escaping @Sendable () async -> Void) async {
        var retryDelay = Duration.milliseconds(20)
        while !Task.isCancelled {
            var failure: RPCFailure?
            do {
                guard let uplink = uplink() else {
                    throw RPCFailure(.unavailable, "no agent of `cluster.join` answers")
                }
                guard let leader = try await link.ping(uplink, timeout: .seconds(5)).leader else {
                    throw RPCFailure(.unavailable, "node \(uplink) knows no leader")
                }
                try await follow(leader, into: replica, onUpdate)
            } catch { failure = error as? RPCFailure ?? RPCFailure(.unavailable, "\(error)") }
            await replica.recordLeaderLoss()
            let problem = "It receives no updates from the leader: \(failure?.message ?? "the stream has ended")"
            let previous = state.withLock { exchange(&$0, with: State(problem: problem)) }
            // The first failure is not logged, because the link takes a moment to come up at startup.
            if previous.problem != problem, previous.problem != nil || previous.leader != nil, !Task.isCancelled {
                logger.warning("view.missing", metadata: ["reason": "\(problem)"])
            }
            retryDelay = previous.leader != nil ? .milliseconds(20) : min(retryDelay * 1.5, .seconds(1))
            try? await Task.sleep(for: retryDelay)
        }
    }

    private func follow(
        _ leader: NodeID,
        into replica: Replica,
        _ onUpdate: @escaping @Sendable () async -> Void
    ) async throws {
        var request = WireViewFollowRequest.with { $0.stateVersion = UInt32(ClusterState.newestVersion) }
        request.knownJobs = await replica.state.jobs.suffix(10_000).map(\.id.rawValue)
        try await link.stream(.viewFollow, request, from: leader, connectingWithin: .seconds(20)) { [self] reply in
            let bytes = state.withLock { state in
                state.partialUpdate += reply.part
                return reply.isLast ? exchange(&state.partialUpdate, with: []) : nil
            }
            guard let bytes else { return }
            await replica.applyViewUpdate(try StateCoding.decode(ViewUpdate.self, from: bytes))
            await onUpdate()
            let previous = state.withLock { exchange(&$0, with: State(leader: leader)) }
            if previous.leader == nil { logger.notice("view.following", metadata: ["leader": "\(leader)"]) }
        }
    }

    private func leader() throws -> NodeID {
        let (leader, problem) = state.withLock { ($0.leader, $0.problem) }
        guard let leader else { throw RPCFailure(.unavailable, problem ?? "no leader is known", isSafeToRetry: true) }
        return leader
    }

    package func propose(
        _ commands: [Command],
        timeout: Duration
    ) async throws(ForwardingError) -> (outcomes: [Outcome], index: LogIndex) {
        let reply: WireViewProposeReply
        do {
            let request = try WireViewProposeRequest.with {
                $0.commands = try commands.map { Data(try StateCoding.encode($0)) }
            }
            reply = try await link.call(.viewPropose, request, on: leader(), timeout: timeout)
        } catch {
            throw (error as? RPCFailure)?.isSafeToRetry == true ? .notAppended("\(error)") : .unknown("\(error)")
        }
        guard reply.outcomes.count == commands.count else {
            throw .unknown("the leader's reply has the wrong number of outcomes")
        }
        let outcomes = reply.outcomes.map { outcome -> Outcome in
            outcome.refusalCode.isEmpty
                ? .accepted(Acceptance())
                : .refused(Refusal(Refusal.Code(rawValue: outcome.refusalCode) ?? .conflict, outcome.refusal))
        }
        return (outcomes, reply.index)
    }

    package func records(of jobs: [JobID]) async throws -> [JobRecord] {
        let reply = try await link.call(.viewArchive, .with { $0.jobs = jobs.map(\.rawValue) }, on: leader())
        return try reply.records.map { try StateCoding.decode(JobRecord.self, from: Array($0)) }
    }
}
