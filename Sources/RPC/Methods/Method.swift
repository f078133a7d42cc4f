package import ControlMessages
package import NIO
package import SwiftProtobuf
package import TLS
import Transport

/// The declaration of an RPC method in `proto/`, shared by clients, the router, the server and the test network.
package struct Method<Request: Message, Reply: Message>: Sendable {
    /// The request field with the caller's cluster lineage, which distinguishes a recovered cluster from the original.
    package struct LineageField: Sendable {
        /// The key path of the field.
        package let path: any WritableKeyPath<Request, UInt64> & Sendable

        /// The field at a key path.
        package static func field(_ path: any WritableKeyPath<Request, UInt64> & Sendable) -> Self { Self(path: path) }
    }

    package let descriptor: MethodDescriptor
    /// The default timeout for a unary reply.
    package let timeout: @Sendable (Request) -> Duration
    /// The lineage field, which the sending connection fills in and the server checks; nil if any lineage may call.
    package let lineage: LineageField?
    private let idempotentForm: (@Sendable (Request) -> Request)?

    /// Declares a method.
    ///
    /// - Parameters:
    ///   - number: its number in `proto/methods.proto`.
    ///   - routing: the node that serves it.
    ///   - permission: the role or kind of identity that the caller needs.
    ///   - scope: the kind of resource that it accesses.
    ///   - effect: defaults to `write` for unary, leader-only methods that are not restricted to nodes, and otherwise
    ///     to `read`.
    ///   - streaming: unary or streaming.
    ///   - lane: the connection that carries it between agents.
    ///   - isNew: whether the last release lacks it, so that it is served only once all nodes are upgraded.
    ///   - lineage: the request field that is checked to reject callers from another cluster lineage.
    ///   - subject: extracts the job or node name by which a request is routed.
    ///   - idempotentForm: returns the request in a form that is safe to retry; nil if retries are unsafe.
    ///   - isLongRunning: whether a request may stay open indefinitely. Shutdown does not wait for such requests.
    ///   - timeout: how long a caller waits for a unary reply.
    package init(
        _ number: WireMethod,
        routing: MethodRouting,
        permission: MethodPermission,
        on scope: MethodScope = .cluster,
        effect: MethodEffect? = nil,
        streaming: StreamingMode = .unary,
        lane: MethodLane = .users,
        isNew: Bool = false,
        lineage: LineageField? = nil,
        subject: (@Sendable (Request) -> MethodSubject)? = nil,
        idempotentForm: (@Sendable (Request) -> Request)? = nil,
        isLongRunning: (@Sendable (Request) -> Bool)? = nil,
        timeout: @escaping @Sendable (Request) -> Duration = { _ in .seconds(30) }
    ) {
        precondition(idempotentForm == nil || streaming == .unary, "a streaming method cannot be retried")
        self.timeout = timeout
        self.lineage = lineage
        self.idempotentForm = idempotentForm
        // An undecodable request gets an empty subject here. Its `Route` reports the error to the caller.
        descriptor = MethodDescriptor(
            number: number,
            routing: routing,
            permission: permission,
            scope: scope,
            effect: effect ?? (routing == .leader && permission != .node && streaming == .unary ? .write : .read),
            streaming: streaming,
            lane: lane,
            isNew: isNew,
            subject: { (try? subject?($0.decode())) ?? MethodSubject("") },
            idempotentForm: { request in
                guard let idempotentForm, let message: Request = try? request.decode() else { return nil }
                let idempotentMessage = idempotentForm(message)
                if idempotentMessage.isEqualTo(message: message) { return request }
                // A signed request cannot be made idempotent here, because changing it would break its signature.
                guard SignedRequest(request) == nil else { return nil }
                return RPCRequest(
                    method: number,
                    payload: ByteBuffer(message: idempotentMessage),
                    peer: request.peer,
                    address: request.address
                )
            },
            isLongRunning: { (try? isLongRunning?($0.decode())) ?? false }
        )
    }

    /// Encodes a request for a client: makes it idempotent, and then signs it if it may be forwarded.
    package func payload(_ request: Request, signedBy signer: any Signer) throws -> ByteBuffer {
        guard descriptor.routing != .local else { return ByteBuffer(message: request) }
        return try SignedRequest.sign(
            ByteBuffer(message: idempotentForm?(request) ?? request),
            of: descriptor.number,
            by: signer
        )
    }

    /// Decodes an agent's reply, or throws `RPCFailure`.
    package func reply(_ bytes: ByteBuffer) throws -> Reply {
        guard let reply = try? Reply(serializedBytes: bytes.readableBytesSpan) else {
            throw RPCFailure(
                .internal,
                "the agent's answer is not a \(Reply.protoMessageName) message: the versions are incompatible, upgrade the older side"
            )
        }
        return reply
    }
}

extension Duration {
    /// The timeout of calls that transfer a job's memory, such as checkpoint, restore and migration.
    static let memoryTransferTimeout = Duration.seconds(900)
}
