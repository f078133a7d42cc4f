import SwiftProtobuf
import Transport

/// A stream of replies from an agent.
///
/// Each loop over it is a call of its own, which ends when the loop is left. A slow loop makes the agent wait.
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
                // The position is the stream's, not an iterator's.
                var reader = replies.makeAsyncIterator()
                return try await reader.next().map(elements)
            }
        }
    }

    /// Takes the elements out; keeps the call and its connection open as long as it lives.
    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let stream: GodwitStream
        fileprivate var source: Source?
        fileprivate var waiting: ArraySlice<Element> = []

        /// The next element, or nil at the end; throws ``GodwitError`` or `CancellationError`.
        public mutating func next() async throws -> Element? {
            while waiting.isEmpty {
                let source = try source ?? stream.open()
                self.source = source
                guard let elements = try await withPublicErrors({ try await source() }) else { return nil }
                waiting = elements[...]
            }
            return waiting.popFirst()
        }
    }

    /// Makes a reader; its call begins when it is first asked.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(stream: self) }
}
