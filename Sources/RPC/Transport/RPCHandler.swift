package import RPCMessages
package import NIO
package import SwiftProtobuf
import Synchronization
package import TLS

/// Handles the calls that an RPC server receives.
package protocol RPCHandler: Sendable {
    /// Answers a call: `reply` once, or `send` many times; returning ends the stream.
    ///
    /// Runs in its own task, which is cancelled when the caller cancels, times out or disconnects. A thrown
    /// `RPCFailure` reaches the caller unchanged, and any other error reaches it as `internal`.
    func handle(_ call: RPCCall) async throws

    /// Answers a cheap call on the event loop, without a task; nil hands it to `handle`.
    ///
    /// - Returns: the encoded reply. The method must not block, because that would stall every connection on the
    ///   event loop.
    func answerInline(_ request: RPCRequest) -> ByteBuffer?

    /// Whether the reply of `answerInline` may be deferred and batched with others.
    ///
    /// This suits acknowledgements that nobody waits for, where a separate packet would be mostly overhead.
    func mayDeferReply(_ request: RPCRequest) -> Bool
}

extension RPCHandler {
    /// Hands every call to `handle`.
    package func answerInline(_ request: RPCRequest) -> ByteBuffer? { nil }

    /// Sends every answer at once.
    package func mayDeferReply(_ request: RPCRequest) -> Bool { false }
}

/// A request as it arrived.
package struct RPCRequest: Sendable {
    package let method: WireMethod
    /// The request message.
    package let payload: ByteBuffer
    /// The caller, according to its certificate; it belongs to our cluster.
    package let peer: PeerIdentity
    /// A summary of the caller's certificate; nil for a forwarded request.
    package let certificate: CertificateSummary?
    /// The caller's IP address, for the audit log; empty if unknown.
    package let address: String

    package init(
        method: WireMethod,
        payload: ByteBuffer,
        peer: PeerIdentity,
        certificate: CertificateSummary? = nil,
        address: String = ""
    ) {
        self.method = method
        self.payload = payload
        self.peer = peer
        self.certificate = certificate
        self.address = address
    }

    /// Reads the request message.
    ///
    /// - Throws: `RPCFailure` with code `invalid`.
    package func decode<Request: Message>(_ type: Request.Type = Request.self) throws -> Request {
        do {
            return try Request(serializedBytes: payload.readableBytesSpan)
        } catch {
            throw RPCFailure(
                .invalid,
                "the request is not a \(Request.protoMessageName) message: the client's version is incompatible; upgrade the older side"
            )
        }
    }

    /// Throws unless the caller has the role; the message says who can grant it.
    package func require(_ right: AccessRole) throws {
        guard let role = peer.right, role.satisfies(right) else {
            let nodeNote = peer.node == nil ? "" : ", which no node has"
            let invitee = peer.node == nil ? "\(peer.commonName) --existing" : "NAME"
            // A user has one role, so the new one must also allow what the present one does.
            let needed = AccessRole.roles.first { $0.satisfies(right) && $0.satisfies(peer.right ?? right) } ?? right
            let callerNote = peer.right == .call ? ". For the log of a call, ask the function's owner instead" : ""
            throw RPCFailure(
                .forbidden,
                "\(peer) may not do this: it requires the role \(right.rawValue)\(nodeNote); ask the cluster's "
                    + "administrator for a role that allows it "
                    + "(`godwit user invite \(invitee) --role \(needed.rawValue)`)\(callerNote)"
            )
        }
    }
}

/// The destination of a call's replies: a connection, a forwarding agent, or a buffer in memory.
package protocol RPCSink: Sendable {
    /// Takes the one answer of a unary call.
    func reply(_ bytes: ByteBuffer)

    /// Sends one streamed reply, with backpressure.
    ///
    /// - Throws: `CancellationError` if the caller has stopped reading.
    func send(_ bytes: ByteBuffer) async throws
}

/// A call in progress, as its handler sees it.
package final class RPCCall: Sendable {
    package let request: RPCRequest
    /// The time at which the caller stops waiting; nil if it has set no timeout.
    ///
    /// The task is cancelled then.
    package let deadline: ContinuousClock.Instant?
    /// The destination of the replies.
    package let sink: any RPCSink
    /// The messages that the caller sends after its request; empty unless the call is bidirectional.
    package let incoming: RPCIncoming
    private let hasReplied = Mutex(false)

    package init(
        request: RPCRequest,
        deadline: ContinuousClock.Instant?,
        sink: any RPCSink,
        incoming: RPCIncoming = RPCIncoming()
    ) {
        self.request = request
        self.deadline = deadline
        self.sink = sink
        self.incoming = incoming
    }

    /// The called method, which is always one that this version knows.
    package var method: WireMethod { request.method }
    /// The request message.
    package var payload: ByteBuffer { request.payload }
    /// The caller, according to its certificate; it belongs to our cluster.
    package var peer: PeerIdentity { request.peer }

    /// Reads the request message; throws `RPCFailure` with code `invalid`.
    package func decode<Request: Message>(_ type: Request.Type = Request.self) throws -> Request {
        try request.decode(type)
    }

    /// Throws `RPCFailure` with code `forbidden` unless the caller has the role.
    package func require(_ right: AccessRole) throws { try request.require(right) }

    /// Sends the reply of a unary call.
    ///
    /// - Precondition: neither `reply` nor `send` was called before.
    package func reply(_ message: some Message) {
        let isFirst = hasReplied.withLock { hasReplied in
            defer { hasReplied = true }
            return !hasReplied
        }
        precondition(isFirst, "method \(method) was answered twice")
        sink.reply(ByteBuffer(message: message))
    }

    /// Sends one message of a stream.
    ///
    /// Waits for flow-control credit from the caller, so a slow reader slows the handler down.
    ///
    /// - Throws: `CancellationError` if the caller has stopped reading.
    package func send(_ message: some Message) async throws {
        hasReplied.withLock { $0 = true }
        try await sink.send(ByteBuffer(message: message))
    }
}

/// Sends replies to one stream of a server connection.
struct ConnectionSink: RPCSink {
    let stream: UInt32
    let queue: LoopQueue<ServerEvent>

    func reply(_ bytes: ByteBuffer) { queue.push(.reply(stream: stream, bytes)) }

    func send(_ bytes: ByteBuffer) async throws {
        try Task.checkCancellation()
        // Only the event loop resumes the continuation. It also does so after a cancel frame, a timeout or a
        // disconnect.
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                queue.push(.send(stream: stream, bytes, continuation))
            }
        } onCancel: {
            queue.push(.stopSending(stream: stream))
        }
    }
}

/// An event that a task sends to a server connection.
enum ServerEvent: Sendable {
    case reply(stream: UInt32, ByteBuffer)
    case send(stream: UInt32, ByteBuffer, CheckedContinuation<Void, any Error>)
    /// The handler's task was cancelled, so its pending sends must fail.
    case stopSending(stream: UInt32)
    /// The handler grants the caller more flow-control credit.
    case credit(stream: UInt32, bytes: Int)
    case finished(stream: UInt32, RPCFailure?)
    /// The server stops: no new streams; close when the open ones are done.
    case drain
    /// Disconnects the peer with a reason.
    case disconnect(RPCFailure)
    /// The server stops now.
    case abort
}
