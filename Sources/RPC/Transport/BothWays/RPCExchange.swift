package import NIO
package import SwiftProtobuf

/// The caller's side of a bidirectional streaming call, with encoded messages.
///
/// Send in one task and read in another: each direction waits for its reader. Only `replies` tell whether the call
/// succeeded; dropping both them and this cancels it.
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
    /// Throws the call's failure once it has failed. A message that is too long (`exhausted`), comes after `finish`
    /// (`invalid`) or whose task is cancelled (`CancellationError`) is not sent, and the call goes on.
    @discardableResult
    package func send(_ message: ByteBuffer) async throws -> Bool { try await outbox.send(message) }

    /// Half-closes the call; replies continue.
    package func finish() { outbox.finish() }

    /// Ends both directions and cancels the handler, unless the call has ended.
    package func cancel() { storage.abandon() }

    /// Passes another call through this one, in both directions, until this one ends.
    ///
    /// Nothing is taken from `incoming` before the handler reads, so a call that was refused can be offered to another
    /// agent. Throws the failure of whichever side failed, and has then cancelled this call.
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

    /// Gives the messages of an exchange their types.
    package init(bytes: RPCByteExchange) { self.bytes = bytes }

    /// What the handler sends, and how the call ends.
    package var replies: RPCStream<Reply> { RPCStream(bytes: bytes.replies) }

    /// Sends a message once there is credit; false if the call has ended successfully.
    @discardableResult
    package func send(_ message: Further) async throws -> Bool { try await bytes.send(ByteBuffer(message: message)) }

    /// Half-closes the call; replies continue.
    package func finish() { bytes.finish() }

    /// Ends both directions and cancels the handler, unless the call has ended.
    package func cancel() { bytes.cancel() }
}
