package import NIO
package import SwiftProtobuf
package import Transport

/// A method and its handler.
package struct Route: Sendable {
    /// Throws if the caller's lineage, which distinguishes a recovered cluster from the original, is not this agent's.
    package typealias LineageCheck = (UInt64) throws -> Void

    package let method: MethodDescriptor
    /// Reads the request and answers it.
    package let handler: @Sendable (RPCCall, LineageCheck) async throws -> Void
    /// A synchronous handler for the event loop; nil if the route needs a task.
    package var inlineHandler: (@Sendable (RPCRequest, LineageCheck) throws -> ByteBuffer)?
    /// Whether the reply of `inlineHandler` may be deferred and batched with others.
    package var mayDeferReply: @Sendable (RPCRequest) -> Bool = { _ in false }
    /// Adapts a unary reply that another agent may have produced.
    package var redactReply: (@Sendable (ByteBuffer, RPCRequest) async throws -> ByteBuffer)?
}

extension Route {
    /// Creates a route for a unary method.
    package init<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ answer: @escaping @Sendable (Request, RPCCall) async throws -> Reply
    ) {
        precondition(method.descriptor.streaming == .unary, "\(method.descriptor.number) is declared as a stream")
        self.method = method.descriptor
        self.handler = { call, check in call.reply(try await answer(method.read(call.request, check), call)) }
    }

    /// Creates a route for a server-streaming method; the stream ends when `answer` returns.
    package init<Request, Reply>(
        streaming method: Method<Request, Reply>,
        _ answer: @escaping @Sendable (Request, Replies<Reply>) async throws -> Void
    ) {
        precondition(
            method.descriptor.streaming == .serverStream,
            "\(method.descriptor.number) is not declared as a stream of replies"
        )
        self.method = method.descriptor
        self.handler = { call, check in try await answer(method.read(call.request, check), Replies(call: call)) }
    }

    /// Handles a bidirectional stream.
    ///
    /// The sequence of further requests ends when the caller finishes, and throws if the caller aborts.
    package init<Request, Reply>(
        bidirectional method: Method<Request, Reply>,
        _ answer:
            @escaping @Sendable (Request, AsyncThrowingMapSequence<RPCIncoming, Request>, Replies<Reply>) async throws
            -> Void
    ) {
        precondition(
            method.descriptor.streaming == .bidirectional,
            "\(method.descriptor.number) is not declared to stream both ways"
        )
        self.method = method.descriptor
        self.handler = { call, check in
            try await answer(
                method.read(call.request, check),
                call.incoming.decoded(as: Request.self),
                Replies(call: call)
            )
        }
    }

    /// Answers on the event loop, in the order of arrival.
    ///
    /// `answer` must take only microseconds. If it throws, it must have changed nothing, because it is called again
    /// from a task to report the error.
    package init<Request, Reply>(
        inline method: Method<Request, Reply>,
        _ answer: @escaping @Sendable (Request, RPCRequest) throws -> Reply
    ) {
        self.init(method) { try answer($0, $1.request) }
        inlineHandler = { request, check in ByteBuffer(message: try answer(method.read(request, check), request)) }
    }
}

/// Sends the replies of a streaming call.
package struct Replies<Reply: Message>: Sendable {
    package let call: RPCCall

    /// Sends a reply, with backpressure; throws `CancellationError` if the caller has gone.
    package func send(_ reply: Reply) async throws { try await call.send(reply) }
}

extension Method {
    fileprivate func read(_ request: RPCRequest, _ check: Route.LineageCheck) throws -> Request {
        let message: Request = try request.decode()
        if let lineage { try check(message[keyPath: lineage.path]) }
        return message
    }
}
