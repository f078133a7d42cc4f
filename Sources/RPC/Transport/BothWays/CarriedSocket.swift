package import FoundationEssentials
import Glibc
package import NIO

/// One end of a TCP connection whose bytes a call carries.
///
/// It is reset unless all was written and ``finish()`` was called, also when the process dies: the program at its other
/// end must not take half an answer for a whole one.
package struct CarriedSocket: Sendable {
    private let socket: NIOAsyncChannel<ByteBuffer, Never>

    /// Takes a channel over; for the initializer of a bootstrap.
    package static func wrap(_ channel: any Channel) -> EventLoopFuture<CarriedSocket> {
        resetAtClose(true, channel).flatMapThrowing {
            try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
            try channel.syncOptions?.setOption(.tcpOption(.tcp_nodelay), value: 1)
            return CarriedSocket(socket: try NIOAsyncChannel(wrappingChannelSynchronously: channel))
        }
    }

    /// Runs both directions until both have ended or one fails, and closes the socket.
    ///
    /// `send` gets what the socket reads, and nil at its end; `receive` is to call ``write(_:)`` and ``finish()``.
    package func carry(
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
                    // Only closing the socket ends a write to a peer that does not read.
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

    /// Says that nothing more is written; reading goes on, and tells if the connection has broken.
    package func finish() async {
        try? await Self.resetAtClose(false, socket.channel).get()
        try? await socket.channel.close(mode: .output).get()
    }

    private static func resetAtClose(_ resets: Bool, _ channel: any Channel) -> EventLoopFuture<Void> {
        (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: resets ? 1 : 0, l_linger: 0))
            ?? channel.eventLoop.makeSucceededVoidFuture()
    }
}
