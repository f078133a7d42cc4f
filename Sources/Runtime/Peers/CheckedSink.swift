package import NIO
package import Transport

/// Passes a stream on for as long as a check succeeds.
package struct CheckedSink: RPCSink {
    private let sink: any RPCSink
    /// Throws if the stream must end.
    package let check: @Sendable () async throws -> Void

    /// Wraps a sink; `check` throws if a message may not be sent.
    package init(_ sink: any RPCSink, check: @escaping @Sendable () async throws -> Void) {
        self.sink = sink
        self.check = check
    }

    package func reply(_ bytes: ByteBuffer) { sink.reply(bytes) }

    package func send(_ bytes: ByteBuffer) async throws {
        try await check()
        try await sink.send(bytes)
    }
}
