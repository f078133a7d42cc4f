package import FoundationEssentials
import Glibc
package import NIO

/// One end of a TCP connection that is tunnelled through an RPC call.
///
/// Closing the socket resets the connection unless ``finish()`` was called, even if the process dies. This keeps the
/// peer from mistaking truncated data for complete data.
package struct TunnelledSocket: Sendable {
    private let socket: NIOAsyncChannel<ByteBuffer, Never>

    /// Wraps a channel, from a bootstrap's channel initializer.
    package static func wrap(_ channel: any Channel) -> EventLoopFuture<TunnelledSocket> {
        setResetOnClose(true, channel).flatMapThrowing {
            try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
            try channel.syncOptions?.setOption(.tcpOption(.tcp_nodelay), value: 1)
            return TunnelledSocket(socket: try NIOAsyncChannel(wrappingChannelSynchronously: channel))
        }
    }

    /// Runs both directions until both have ended or one fails, and closes the socket.
    ///
    /// `send` is called with the data read from the socket, and with nil at EOF. `receive` must call ``write(_:)`` and
    /// then ``finish()``.
    package func relay(
        send: @escaping @Sendable (Data?) async throws -> Void,
        receive: @escaping @Sendable () async throws -> Void
    ) async throws {
        try await socket.executeThenClose { inbound in
            try await withThrowingTaskGroup { group in
                group.addTask(name: "port.send") {
                    for try await bytes in inbound { try await send(Data(bytes.readableBytesView)) }
                    try Task.checkCancellation()
                    try await send(nil)
                }
                group.addTask(name: "port.receive") {
                    // Close the socket on cancellation, since nothing else ends a write blocked by a peer that stopped
                    // reading.
                    try await withTaskCancellationHandler {
                        try await receive()
                    } onCancel: {
                        socket.channel.close(promise: nil)
                    }
                }
                for try await _ in group {}
            }
        }
    }

    /// Returns when the kernel has taken the bytes.
    package func write(_ bytes: Data) async throws {
        try await socket.channel.writeAndFlush(ByteBuffer(bytes: bytes)).get()
    }

    /// Half-closes the socket.
    ///
    /// Errors are ignored, because reading continues and reports a broken connection.
    package func finish() async {
        try? await Self.setResetOnClose(false, socket.channel).get()
        try? await socket.channel.close(mode: .output).get()
    }

    private static func setResetOnClose(_ resets: Bool, _ channel: any Channel) -> EventLoopFuture<Void> {
        (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: resets ? 1 : 0, l_linger: 0))
            ?? channel.eventLoop.makeSucceededVoidFuture()
    }
}
