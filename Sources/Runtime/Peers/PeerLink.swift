package import AgentConfiguration
package import ClusterModel
package import Methods
package import NIO
package import Raft
import SwiftProtobuf
package import Transport

/// The transport for calls to other agents.
///
/// `PeerConnections` implements it over TLS, and tests use an in-memory network. It throws `RPCFailure`, whose
/// `wasNotBegun` means that the peer has done nothing, so the request is safe to retry.
package protocol PeerLink: Sendable {
    /// This agent's Raft member ID.
    var member: RaftMemberID { get }

    /// The ID of this agent's cluster history, which `godwitd recover` changes; 0 before the agent has joined.
    var lineage: UInt64 { get }

    /// Sends Raft messages to a member in order, without waiting.
    ///
    /// Messages are dropped if the member is unreachable or the queue is full; Raft retransmits what it needs.
    func send(_ messages: [[UInt8]], to member: RaftMemberID)

    /// Connects to a member if there is no connection, so that the first message need not wait for it.
    func prepare(_ member: RaftMemberID)

    /// Sends a request to a node and returns the reply, waiting indefinitely if there is no deadline.
    func call(
        _ method: MethodDescriptor,
        payload: ByteBuffer,
        on node: NodeID,
        until deadline: ContinuousClock.Instant?
    ) async throws -> ByteBuffer

    /// Calls an agent that is known only by its address.
    ///
    /// The request is signed, since that agent may pass it on.
    func call(
        _ method: MethodDescriptor,
        payload: ByteBuffer,
        at address: PeerAddress,
        until deadline: ContinuousClock.Instant
    ) async throws -> ByteBuffer

    /// Sends a request to a node and calls `receive` with each reply, one at a time.
    ///
    /// An error thrown by `receive` ends the call and is rethrown.
    func stream(
        _ method: MethodDescriptor,
        payload: ByteBuffer,
        from node: NodeID,
        connectingWithin connectTimeout: Duration?,
        until deadline: ContinuousClock.Instant?,
        receive: @escaping @Sendable (ByteBuffer) async throws -> Void
    ) async throws

    /// Makes a bidirectional call: sends the request and then `further`, and passes the replies to `sink`.
    ///
    /// Both directions have backpressure.
    func exchange(
        _ method: MethodDescriptor,
        payload: ByteBuffer,
        then further: RPCIncoming,
        with node: NodeID,
        until deadline: ContinuousClock.Instant?,
        answering sink: any RPCSink
    ) async throws

    /// Throws unless a new connection reaches the node at its advertised address.
    func checkReachability(of node: NodeID) async throws

    /// Shortens the reconnect backoff for a node that has called us.
    func noteContact(from node: NodeID)

    /// Closes the connections to a node that has left; a later request connects anew.
    func forget(_ node: NodeID) async
}

extension PeerLink {
    /// Pings the node, on a link that has no connections.
    package func checkReachability(of node: NodeID) async throws { _ = try await ping(node, timeout: .seconds(5)) }

    /// Calls a unary method, by default with the timeout that the method declares.
    package func call<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        on node: NodeID,
        timeout: Duration? = nil
    ) async throws -> Reply {
        let deadline = ContinuousClock.now + (timeout ?? method.timeout(request))
        return try await method.reply(
            call(method.descriptor, payload: payload(method, request), on: node, until: deadline)
        )
    }

    /// Calls a method that answers with a stream; the next reply comes when `receive` has returned.
    package func stream<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        from node: NodeID,
        connectingWithin connectTimeout: Duration = .seconds(10),
        receive: @escaping @Sendable (Reply) async throws -> Void
    ) async throws {
        let payload = payload(method, request)
        try await stream(method.descriptor, payload: payload, from: node, connectingWithin: connectTimeout, until: nil)
        {
            try await receive(method.reply($0))
        }
    }

    private func payload<Request, Reply>(_ method: Method<Request, Reply>, _ request: Request) -> ByteBuffer {
        var request = request
        if let field: WritableKeyPath<Request, UInt64> = method.lineage?.path { request[keyPath: field] = lineage }
        return ByteBuffer(message: request)
    }
}
