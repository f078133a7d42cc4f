package import NIO
package import SwiftProtobuf

/// The messages that a caller streams to the handler after its first request.
///
/// The sequence ends normally only when the caller half-closes. An aborted call throws `CancellationError`, so a
/// truncated upload never looks complete. Copies share one read position.
package struct RPCIncoming: AsyncSequence, Sendable {
    package typealias Element = ByteBuffer
    private let take: (@Sendable () async throws -> ByteBuffer?)?

    /// An empty stream, for a call with a single request.
    package init() { take = nil }

    /// Creates a stream from any source, such as an in-memory network.
    ///
    /// `next` returns nil when the caller has finished.
    package init(next: @escaping @Sendable () async throws -> ByteBuffer?) { take = next }

    /// Whether the call is bidirectional, in which case a proxy must forward it as a bidirectional call.
    package var isBidirectional: Bool { take != nil }

    /// Iterates over the messages.
    package struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let incoming: RPCIncoming

        package mutating func next() async throws -> ByteBuffer? { try await incoming.take?() }
    }

    package func makeAsyncIterator() -> AsyncIterator { AsyncIterator(incoming: self) }

    /// Decodes each message as `type`, throwing `RPCFailure` with code `invalid` for one that does not parse.
    package func decoded<Further: Message>(as type: Further.Type) -> AsyncThrowingMapSequence<Self, Further> {
        map { bytes in
            guard let message = try? Further(serializedBytes: bytes.readableBytesSpan) else {
                throw RPCFailure(
                    .invalid,
                    "the client sent something that is not a \(Further.protoMessageName) message:"
                        + " the versions are incompatible, upgrade the older side"
                )
            }
            return message
        }
    }
}
