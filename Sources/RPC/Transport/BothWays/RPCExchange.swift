package import NIO
package import SwiftProtobuf

/// The caller's side of a bidirectional streaming call, with encoded messages.
///
/// Send and read in separate tasks, because each direction has backpressure. Only `replies` reports whether the call
/// succeeded. Dropping both `replies` and this value cancels the call.
package struct RPCByteExchange: Sendable {
    package let replies: RPCByteStream
    private let storage: RPCStreamStorage
    private let outbox: Outbox

    init(_ storage: RPCStreamStorage, _ outbox: Outbox) {
        replies = RPCByteStream(storage)
        self.storage = storage
        self.outbox = outbox
    }

    /// Sends a message once there is credit; false if the call has ended successfully.
    ///
    /// Throws the call's failure if it has failed. Three errors reject only this message and leave the call open:
    /// `exhausted` if it is too long, `invalid` after `finish`, and `CancellationError` if the task is cancelled.
    @discardableResult
    package func send(_ message: ByteBuffer) async throws -> Bool { try await outbox.send(message) }

    /// Half-closes the call; replies continue.
    package func finish() { outbox.finish() }

    /// Ends both directions and cancels the handler, unless the call has ended.
    package func cancel() { storage.abandon() }

    /// Proxies another call through this one, in both directions, until this call ends.
    ///
    /// `incoming` is not read until the remote handler starts reading, so a refused call can be retried on another
    /// agent. If either side fails, this cancels the call and throws that failure.
    package func relay(_ incoming: RPCIncoming, to sink: any RPCSink) async throws {
        defer { cancel() }
        try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask {
                try await sendAll(incoming)
                return false
            }
            group.addTask {
                for try await reply in replies { try await sink.send(reply) }
                return true
            }
            while let hasEnded = try await group.next(), !hasEnded {}
            group.cancelAll()
        }
    }

    private func sendAll(_ incoming: RPCIncoming) async throws {
        var messages = incoming.makeAsyncIterator()
        do {
            while try await outbox.waitForCredit() {
                guard let message = try await messages.next() else { return finish() }
                try await send(message)
            }
        } catch {
            // The reply stream reports the call's own failure, after the replies that preceded it.
            if !outbox.hasEnded { throw error }
        }
    }
}

/// A call that streams both ways with typed messages; otherwise like `RPCByteExchange`.
package struct RPCExchange<Further: Message, Reply: Message>: Sendable {
    let bytes: RPCByteExchange

    /// Wraps an untyped exchange.
    package init(bytes: RPCByteExchange) { self.bytes = bytes }

    /// The handler's replies, which throw if the call fails.
    package var replies: RPCStream<Reply> { RPCStream(bytes: bytes.replies) }

    /// Sends a message once there is credit; false if the call has ended successfully.
    @discardableResult
    package func send(_ message: Further) async throws -> Bool { try await bytes.send(ByteBuffer(message: message)) }

    /// Half-closes the call; replies continue.
    package func finish() { bytes.finish() }

    /// Ends both directions and cancels the handler, unless the call has ended.
    package func cancel() { bytes.cancel() }
}
