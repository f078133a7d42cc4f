import SwiftProtobuf
import Transport

/// A stream of replies from an agent.
///
/// Each loop over the stream makes a new call, which ends when the loop exits. A slow loop applies backpressure to the
/// agent.
public struct GodwitStream<Element: Sendable>: AsyncSequence, Sendable {
    private let open: @Sendable () throws -> Source

    /// Gives the elements of the next message; nil at the end.
    fileprivate typealias Source = @Sendable () async throws -> [Element]?

    init<Reply: Message>(
        _ control: ControlClient,
        call: @escaping @Sendable (ControlClient) throws -> RPCStream<Reply>,
        elements: @escaping @Sendable (Reply) -> [Element]
    ) {
        open = {
            let replies = try call(control)
            return {
                // The stream holds the read position, so a new iterator continues where the last one stopped.
                var reader = replies.makeAsyncIterator()
                return try await reader.next().map(elements)
            }
        }
    }

    /// An iterator that keeps the call and its connection open for as long as it exists.
    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let stream: GodwitStream
        fileprivate var source: Source?
        fileprivate var bufferedElements: ArraySlice<Element> = []

        /// The next element, or nil at the end; throws ``GodwitError`` or `CancellationError`.
        public mutating func next() async throws -> Element? {
            while bufferedElements.isEmpty {
                let source = try source ?? stream.open()
                self.source = source
                guard let elements = try await withPublicErrors({ try await source() }) else { return nil }
                bufferedElements = elements[...]
            }
            return bufferedElements.popFirst()
        }
    }

    /// Creates an iterator, which starts the call on its first `next()`.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(stream: self) }
}
