import AgentConfiguration
package import ClusterModel
import ClusterState
import Logging
import Peers
import Raft
import Replication
import ServiceLifecycle
import SubsystemCore
import Synchronization
import Transport
import Waiting

/// Has the leader connect to this worker once for each address, and reports a problem while that fails.
///
/// A worker joins and gets its jobs over connections that it opens itself, so a wrong address would go unnoticed.
final class ReachabilityCheck: Service {
    /// The name of the query; its answer is the text of the failure, or empty.
    static let queryName = "reachability"
    private static let period = Duration.seconds(5)
    private static let connectTimeout = Duration.seconds(5)
    /// After this many failures, the check is repeated only at the long period.
    private static let quickRetryLimit = 6
    private static let longPeriod = Duration.seconds(30)

    private struct State {
        var confirmedAddress: String?
        var failureCount = 0
        var problem: Problem?
    }

    private let cluster: ClusterNode
    private let state = Mutex(State())

    init(_ cluster: ClusterNode) { self.cluster = cluster }

    /// Runs on the leader, and answers a worker's query.
    static func answer(for node: NodeID, over link: any PeerLink) async -> [UInt8] {
        let silence = RPCFailure(.unavailable, "no answer within \(connectTimeout.text)")
        do {
            try await withTimeout(connectTimeout, throwing: silence) { try await link.checkReachability(of: node) }
            return []
        } catch {
            return Array(((error as? RPCFailure)?.message ?? "\(error)").utf8)
        }
    }

    var problem: Problem? { state.withLock(\.problem) }

    func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            while !Task.isCancelled {
                await check()
                let isUrgent = await cluster.replica.isView && state.withLock(\.failureCount) < Self.quickRetryLimit
                try? await Task.sleep(for: isUrgent ? Self.period : Self.longPeriod)
            }
        }
    }

    func check() async {
        let node = cluster.localNode.node
        guard cluster.localNode.owner == nil, await cluster.replica.isView else {
            return state.withLock { $0 = State() }
        }
        let view = await cluster.replica.state
        // The leader dials the registered address, which is outdated for a moment after a change.
        guard let address = view.node(node)?.address, address == cluster.registrar.advertised?.text(),
            address != state.withLock(\.confirmedAddress),
            let leader = await cluster.replica.leader.flatMap(cluster.directory.node(of:)),
            let failure = try? await cluster.peers.answer([], named: Self.queryName, on: leader)
        else { return }
        guard !failure.isEmpty else { return state.withLock { $0 = State(confirmedAddress: address) } }
        let reason = String(decoding: failure, as: UTF8.self)
        let message =
            "The leader cannot reach node \(node) at \(address) (\(reason)). Its jobs' "
            + "logs, files and checkpoints are unavailable to other nodes. Open that port, or correct "
            + "`cluster.advertise` on \(node) and restart its agent."
        let problem = Problem(Reason(.networkProblem, node: node, names: ["address": address]), message: message)
        // Links between sites take a moment to come up, so one failure means nothing there.
        let failureLimit = view.node(leader)?.site == cluster.localNode.site ? 1 : 2
        let isNew = state.withLock { state in
            state.confirmedAddress = nil
            state.failureCount += 1
            guard state.failureCount >= failureLimit else { return false }
            return exchange(&state.problem, with: problem) == nil
        }
        if isNew { cluster.logger.warning("cluster.address.unreachable", metadata: ["reason": "\(message)"]) }
    }
}

extension Problem {
    /// Whether a worker reports that the leader cannot connect to its address.
    package var isUnreachableAddress: Bool { reason.code == .networkProblem && reason.names["address"] != nil }
}
