package import SubsystemCore
package import ClusterModel
package import ControlMessages
package import Methods
package import NIO
import Raft
import SwiftProtobuf
import Synchronization
import TLS
package import Transport

/// Gathers node-local information from other agents, so that any agent can give a user a complete answer.
///
/// Requests carry this node's identity, which tells the receiver to answer for itself without fanning out. Each request
/// ends after `timeout`, and one user request reaches at most `limit` agents.
package final class PeerQueries: Sendable {
    /// The maximum number of agents queried per user request, because each connection costs both sides a handshake.
    package static let limit = 128
    /// How long a node's report is cached, so that it is asked at most twice a second however many users watch.
    private static let cacheLifetime: Duration = .milliseconds(500)
    /// How long an unresponsive node is skipped, so that not every listing waits for it.
    private static let retryDelay: Duration = .seconds(2)

    /// The result of asking a node for its status.
    package struct StatusProbe: Sendable {
        /// The error from pinging the node; nil if it answered.
        package var pingError: RPCFailure?
        /// Nil if the node does not answer, or is still starting.
        package var status: WireStatusReply?
        /// Why a reachable node returned no status.
        package var statusError: RPCFailure?
        /// Whether the node answers but has neither a log nor a view, as after the loss of its state.
        package var isOutsideGroup = false
    }

    private let link: any PeerLink
    private let identity: PeerIdentity
    private let timeout: Duration
    private let reportCache = Mutex<[NodeID: (at: ContinuousClock.Instant, report: WireNodeShowReply?)]>([:])

    /// Creates a client that calls with this node's identity.
    ///
    /// An agent that takes longer than `timeout` counts as unresponsive.
    package init(_ node: LocalNodeInfo, link: any PeerLink, timeout: Duration) {
        self.link = link
        self.timeout = timeout
        identity = .node(cluster: node.cluster, site: node.site, node: node.node, role: node.role)
    }

    /// Makes a unary call to a node.
    package func query<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ message: Request,
        of node: NodeID
    ) async throws -> Reply {
        let buffer = BufferedReply()
        try await streamReplies(method, message, to: node, until: .now + timeout, buffer)
        guard let bytes = buffer.bytes else {
            throw RPCFailure(.internal, "node \(node) ended the call without an answer")
        }
        return try method.reply(bytes)
    }

    /// Makes a streaming call to a node, and passes on each reply.
    package func streamReplies<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ message: Request,
        to node: NodeID,
        until deadline: ContinuousClock.Instant?,
        _ sink: any RPCSink
    ) async throws {
        let request = RPCRequest(
            method: method.descriptor.number,
            payload: ByteBuffer(message: message),
            peer: identity
        )
        try await link.forward(
            ForwardedCall(
                request: request,
                streaming: method.descriptor.streaming,
                target: .holder,
                deadline: deadline
            ),
            to: node,
            answering: sink
        )
    }

    /// Queries the first `limit` nodes concurrently, and omits nodes that do not answer from the result.
    package func gather<Answer: Sendable>(
        _ nodes: [NodeID],
        _ ask: @escaping @Sendable (NodeID) async throws -> Answer
    ) async -> [NodeID: Answer] {
        await withTaskGroup(of: (NodeID, Answer?).self) { group in
            for node in nodes.prefix(Self.limit) {
                group.addTask(name: "node.ask") { (node, try? await ask(node)) }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    /// The nodes that do not answer, each with its error.
    package func unreachable(among nodes: [NodeID]) async -> [NodeID: RPCFailure] {
        await gather(nodes) { [self] node in await pingFailure(of: node) }.compactMapValues(\.self)
    }

    /// Pings a node and returns the error, if any.
    ///
    /// Even a busy or starting agent answers a ping at once.
    private func pingFailure(of node: NodeID) async -> RPCFailure? {
        let pong = await result { try await link.ping(node, timeout: timeout) }
        return if case .failure(let failure) = pong { failure } else { nil }
    }

    /// Asks nodes for their status and problems.
    package func statuses(of nodes: [NodeID]) async -> [NodeID: StatusProbe] {
        await gather(nodes) { [self] node in
            async let pong = result { try await self.link.ping(node, timeout: self.timeout) }
            let status = await result {
                try await self.query(.status, WireStatusRequest(), of: node)
            }
            var probe = StatusProbe()
            switch await pong {
            case .success(let reply): probe.isOutsideGroup = reply.member == nil && !reply.hasView
            case .failure(let failure): probe.pingError = failure
            }
            switch status {
            case .success(let reply): probe.status = reply
            case .failure(let failure): probe.statusError = failure
            }
            return probe
        }
    }

    private func result<Value: Sendable>(
        of ask: @Sendable () async throws -> Value
    ) async -> Result<Value, RPCFailure> {
        do { return .success(try await ask()) } catch {
            return .failure(error as? RPCFailure ?? RPCFailure(.unavailable, "\(error)"))
        }
    }

    /// The nodes' reports on themselves and their jobs; unresponsive nodes are left out.
    package func reports(of nodes: [NodeID]) async -> [NodeID: WireNodeShowReply] {
        let now = ContinuousClock.now
        let cachedReports = reportCache.withLock { reportCache in
            reportCache = reportCache.filter {
                $0.value.at.duration(to: now) < ($0.value.report == nil ? Self.retryDelay : Self.cacheLifetime)
            }
            return reportCache.mapValues(\.report)
        }
        let nodesToQuery = Array(nodes.filter { cachedReports[$0] == nil }.prefix(Self.limit))
        let fetched = await gather(nodesToQuery) { [self] node in
            try await query(.nodeShow, .with { $0.node = node.rawValue }, of: node)
        }
        reportCache.withLock { reportCache in
            for node in nodesToQuery { reportCache[node] = (.now, fetched[node]) }
        }
        return fetched.merging(cachedReports.compactMapValues(\.self)) { new, _ in new }
    }
}

/// Buffers a call's reply until the router has decided whether to send it.
package final class BufferedReply: RPCSink {
    private let reply = Mutex<ByteBuffer?>(nil)

    package init() {}

    /// Nil until the reply has come.
    package var bytes: ByteBuffer? { reply.withLock { $0 } }
    package func reply(_ bytes: ByteBuffer) { reply.withLock { $0 = bytes } }
    package func send(_ bytes: ByteBuffer) async throws { reply(bytes) }
}
