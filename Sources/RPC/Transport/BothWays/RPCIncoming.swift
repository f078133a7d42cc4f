package import NIO
package import SwiftProtobuf

/// What a caller sends after its request, as the handler reads it.
///
/// It ends only when the caller has finished its side. A call that breaks off throws `CancellationError`, so half a
/// file is never taken for a whole one. Copies share one position: each message is read once.
package struct RPCIncoming: AsyncSequence, Sendable {
    package typealias Element = ByteBuffer
    private let take: (@Sendable () async throws -> ByteBuffer?)?

    /// An empty stream, for a call with a single request.
    package init() { take = nil }

    /// From any source, such as a network in memory; `next` gives nil when the caller has finished.
    package init(next: @escaping @Sendable () async throws -> ByteBuffer?) { take = next }

    /// Whether the call streams both ways; whoever passes it on must then open such a call too.
    package var isExpected: Bool { take != nil }

    /// Iterates over the messages.
    package struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let incoming: RPCIncoming

        package mutating func next() async throws -> ByteBuffer? { try await incoming.take?() }
    }

    package func makeAsyncIterator() -> AsyncIterator { AsyncIterator(incoming: self) }

    /// The same messages, read as one type; what is not of it throws `RPCFailure` with code `invalid`.
    package func decoded<Further: Message>(as type: Further.Type) -> AsyncThrowingMapSequence<Self, Further> {
        map { bytes in
            guard let message = try? Further(serializedBytes: bytes.readableBytesSpan) else {
                throw RPCFailure(
                    .invalid,
                    "the client sent something that is not a \(Further.protoMessageName) message:"
                        + " the versions do not fit, upgrade the older side"
                )
            }
            return message
        }
    }
}
