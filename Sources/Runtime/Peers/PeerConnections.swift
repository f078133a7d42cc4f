package import AgentConfiguration
package import ClusterModel
import ControlMessages
import FoundationEssentials
package import Methods
package import NIO
package import Raft
import Synchronization
package import TLS
package import Transport

/// An event on a connection to another agent that is worth logging.
package enum PeerEvent: Sendable {
    /// A connection was made, or the node takes Raft messages again after it refused some.
    case connected(NodeID)
    /// The connection for Raft messages was lost or closed by the peer.
    case closed(NodeID)
    /// Connecting to the node failed; only the first of consecutive failures is reported.
    case unreachable(NodeID, RPCFailure)
    /// The node is reachable but rejects our Raft messages.
    ///
    /// Reported once per connection.
    case refused(NodeID, RPCFailure)
    /// The node's certificate or ours was rejected; reported for the first attempts only.
    case certificateRefused(NodeID, RPCFailure)
}

/// Tracks which nodes reject this agent's Raft messages or certificate, for `godwit status`.
package final class PeerRefusals: Sendable {
    /// How long a refusal is reported.
    ///
    /// Refusals expire because this agent may never contact the node again to learn that the cause is fixed.
    private static let lifetime = Duration.seconds(60)
    private let refusals = Mutex<[NodeID: (problem: Problem, at: ContinuousClock.Instant)]>([:])

    package init() {}

    /// Records an event; a new connection clears the refusal.
    package func record(_ event: PeerEvent) {
        refusals.withLock { refusals in
            switch event {
            case .refused(let node, let failure):
                refusals[node] = (Self.problem(with: node, "refuses this agent", failure), .now)
            case .certificateRefused(let node, let failure):
                refusals[node] = (Self.problem(with: node, "cannot be reached", failure), .now)
            case .connected(let node): refusals[node] = nil
            case .closed, .unreachable: break
            }
        }
    }

    /// Drops the entry of a node that has left.
    package func forget(_ node: NodeID) { refusals.withLock { $0[node] = nil } }

    private static func problem(with node: NodeID, _ what: String, _ failure: RPCFailure) -> Problem {
        Problem(
            Reason(.peerRefused, node: node, names: ["cause": failure.reason.code.rawValue]),
            message: "Node \(node) \(what): \(failure.message)."
        )
    }

    /// One problem for each node, sorted by node name.
    package var problems: [Problem] {
        refusals.withLock { refusals in
            refusals = refusals.filter { $0.value.at.duration(to: .now) < Self.lifetime }
            return refusals.sorted { $0.key < $1.key }.map(\.value.problem)
        }
    }
}

/// Counters of the connections to other agents since this agent started.
struct PeerStatistics: Sendable, Equatable {
    /// Raft messages that the peer has acknowledged.
    var messagesSent: UInt64 = 0
    /// Raft messages that were dropped from a full queue.
    var messagesDropped: UInt64 = 0
    /// Raft messages for unreachable or unknown members.
    var messagesUnreachable: UInt64 = 0
    /// Raft messages that were in flight when a connection ended, or that were refused.
    var messagesLost: UInt64 = 0
    /// Calls that carried Raft messages.
    var deliveries: UInt64 = 0
    var connections: UInt64 = 0
    var failedConnections: UInt64 = 0
}

/// Thread-safe counters.
final class PeerCounters: Sendable {
    /// A monotonic counter.
    final class Counter: Sendable {
        private let number = Atomic<UInt64>(0)
        var value: UInt64 { number.load(ordering: .relaxed) }
        func add(_ count: Int) {
            if count > 0 { number.wrappingAdd(UInt64(count), ordering: .relaxed) }
        }
    }

    let sent = Counter()
    let dropped = Counter()
    let unreachable = Counter()
    let lost = Counter()
    let deliveries = Counter()
    let connected = Counter()
    let failed = Counter()

    /// The current values.
    var statistics: PeerStatistics {
        PeerStatistics(
            messagesSent: sent.value,
            messagesDropped: dropped.value,
            messagesUnreachable: unreachable.value,
            messagesLost: lost.value,
            deliveries: deliveries.value,
            connections: connected.value,
            failedConnections: failed.value
        )
    }
}

/// This agent's connection pool for all other agents.
///
/// There is at most one connection per node and lane (class of traffic). It is opened on demand, kept open, and
/// reopened with exponential backoff. Nothing is sent until the peer's certificate has proved that it is the intended
/// node.
package final class PeerConnections: PeerLink {
    /// This agent's node: it has no connection to itself.
    let node: NodeID
    let context: PeerContext

    private struct Key: Hashable {
        let node: NodeID
        let lane: MethodLane
    }
    /// Nil after shutdown.
    private let connections = Mutex<[Key: PeerConnection]?>([:])

    /// Creates the pool without connecting.
    ///
    /// `tls` returns a client context with the node's current certificate. `generator` supplies the backoff's jitter.
    /// `observe` may be called on an event loop and must not block.
    package init(
        node: NodeID,
        member: RaftMemberID,
        directory: PeerDirectory,
        software: String,
        group: any EventLoopGroup,
        settings: PeerSettings = PeerSettings(),
        routes: (any PeerRoutes)? = nil,
        generator: SeededGenerator,
        now: @escaping @Sendable () -> ContinuousClock.Instant = { .now },
        tls: @escaping @Sendable () throws -> TLSContext,
        observe: @escaping @Sendable (PeerEvent) -> Void = { _ in }
    ) {
        self.node = node
        let random = Mutex(generator)
        context = PeerContext(
            localNode: node,
            directory: directory,
            member: member,
            tls: tls,
            software: software,
            group: group,
            settings: settings,
            counters: PeerCounters(),
            now: now,
            random: { random.withLock { $0.unit() } },
            observe: observe,
            routes: routes
        )
    }

    var statistics: PeerStatistics { context.counters.statistics }
    package var member: RaftMemberID { context.member }
    package var lineage: UInt64 { context.directory.lineage ?? 0 }

    private func connection(to node: NodeID, _ lane: MethodLane) -> PeerConnection? {
        guard node != self.node else { return nil }
        return connections.withLock { connections in
            let key = Key(node: node, lane: lane)
            if let connection = connections?[key] { return connection }
            // The node name may come from a user's request, so only known nodes get an entry, which bounds the pool.
            guard connections != nil, context.isReachedByUplink(node) || !context.directory.addresses(of: node).isEmpty
            else { return nil }
            let connection = PeerConnection(node, lane: lane, context)
            connections?[key] = connection
            return connection
        }
    }

    /// Returns the client for a node, connecting if necessary; throws `RPCFailure` with `wasNotBegun` set.
    func client(of node: NodeID, _ lane: MethodLane, within timeout: Duration?) async throws -> RPCClient {
        if let client = connections.withLock({ $0?[Key(node: node, lane: lane)] })?.openClient { return client }
        if node != self.node { _ = await context.directory.knows(node, over: self) }
        guard let connection = connection(to: node, lane) else {
            let why =
                if node == self.node {
                    "node \(node) is this agent itself"
                } else if connections.withLock({ $0 == nil }) {
                    "this agent is stopping: ask another agent"
                } else {
                    "node \(quoted(node.rawValue)) cannot be reached: its address is not known"
                }
            throw RPCFailure(.unavailable, why, isSafeToRetry: true)
        }
        return try await connection.client(within: timeout)
    }

    // MARK: Raft

    package func send(_ messages: [[UInt8]], to member: RaftMemberID) {
        guard let node = context.directory.node(of: member), let connection = connection(to: node, .cluster) else {
            context.counters.unreachable.add(messages.count)
            return
        }
        connection.send(messages)
    }

    package func prepare(_ member: RaftMemberID) {
        guard let node = context.directory.node(of: member) else { return }
        connection(to: node, .cluster)?.prepare()
    }

    package func noteContact(from node: NodeID) {
        for lane in MethodLane.allCases {
            connections.withLock { $0?[Key(node: node, lane: lane)] }?.noteContact()
        }
    }

    /// Retries at once, because a route to the node has appeared.
    package func routeAppeared(to node: NodeID) {
        for lane in MethodLane.allCases {
            connections.withLock { $0?[Key(node: node, lane: lane)] }?.routeAppeared()
        }
    }

    /// Connects outside the pool, where the leader would keep a connection to every worker.
    package func checkReachability(of node: NodeID) async throws { try await context.connect(to: node).close() }

    // MARK: Calls

    package func call(
        _ method: MethodDescriptor,
        payload: ByteBuffer,
        on node: NodeID,
        until deadline: ContinuousClock.Instant?
    ) async throws -> ByteBuffer {
        let client = try await client(of: node, method.lane, within: deadline?.remaining)
        return try await client.call(method.number, payload: payload, timeout: deadline?.remaining)
    }

    package func call(
        _ method: MethodDescriptor,
        payload: ByteBuffer,
        at address: PeerAddress,
        until deadline: ContinuousClock.Instant
    ) async throws -> ByteBuffer {
        // The peer's name is not known yet; any node certificate of this cluster is accepted.
        let client = try await context.connect(to: address)
        do {
            if client.peer.node == node {
                throw RPCFailure(
                    .invalid,
                    "the peer at \(address.text()) is this agent itself: name another agent of the cluster to join"
                )
            }
            let signed = try SignedRequest.sign(payload, of: method.number, by: context.tls())
            let reply = try await client.call(method.number, payload: signed, timeout: deadline.remaining)
            await client.close()
            return reply
        } catch {
            await client.close()
            throw error
        }
    }

    package func stream(
        _ method: MethodDescriptor,
        payload: ByteBuffer,
        from node: NodeID,
        connectingWithin connectTimeout: Duration?,
        until deadline: ContinuousClock.Instant?,
        receive: @escaping @Sendable (ByteBuffer) async throws -> Void
    ) async throws {
        let client = try await client(of: node, method.lane, within: connectTimeout ?? deadline?.remaining)
        for try await message in client.stream(method.number, payload: payload, timeout: deadline?.remaining) {
            try await receive(message)
        }
    }

    package func exchange(
        _ method: MethodDescriptor,
        payload: ByteBuffer,
        then further: RPCIncoming,
        with node: NodeID,
        until deadline: ContinuousClock.Instant?,
        answering sink: any RPCSink
    ) async throws {
        let client = try await client(of: node, method.lane, within: deadline?.remaining)
        try await client.exchange(method.number, payload: payload, timeout: deadline?.remaining).relay(
            further,
            to: sink
        )
    }

    // MARK: Closing

    /// Closes the connections to peers whose certificates match, so that the next handshake verifies them again.
    ///
    /// - Returns: the number of closed connections.
    package func disconnect(where condition: (CertificateSummary) -> Bool) async -> Int {
        let clients = connections.withLock { $0?.values.compactMap(\.openClient) ?? [] }
        let ended = clients.filter { $0.certificate.map(condition) ?? false }
        for client in ended { await client.close() }
        let linkCertificates: Set = await context.routes?.certificates().filter(condition) ?? []
        await context.routes?.disconnect(linkCertificates)
        return ended.count + linkCertificates.count
    }

    package func forget(_ node: NodeID) async {
        let ended = connections.withLock { connections in
            MethodLane.allCases.compactMap { connections?.removeValue(forKey: Key(node: node, lane: $0)) }
        }
        for connection in ended { await connection.end() }
    }

    /// Closes all connections permanently.
    package func shutdown() async {
        let ended = connections.withLock { connections in
            defer { connections = nil }
            return connections ?? [:]
        }
        await withDiscardingTaskGroup { group in
            for (_, connection) in ended { group.addTask { await connection.end() } }
        }
    }
}

extension ContinuousClock.Instant {
    /// The time until this instant, or zero if it has passed.
    fileprivate var remaining: Duration { max(.zero, ContinuousClock.now.duration(to: self)) }
}
