import Glibc
import NIO

/// The first bytes of a connection that is a link or a leg, and no call; `proto/links.md` has the layout.
enum Greeting {
    /// TLS begins with 0x16.
    static let mark = Array("GWL1".utf8)
    static let ticketByteCount = 16
    /// The ticket that asks for a link.
    static let link = [UInt8](repeating: 0, count: ticketByteCount)
}

/// Stands before TLS at an agent's port, and takes away the connections that begin with a greeting.
final class GreetingReader: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let take: (_ ticket: [UInt8], _ descriptor: CInt) -> Void
    private var bytes: [UInt8] = []

    /// `take` owns the descriptor: a channel cannot move to the event loop of the relay, but its socket can.
    init(take: @escaping (_ ticket: [UInt8], _ descriptor: CInt) -> Void) { self.take = take }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let view = unwrapInboundIn(data).readableBytesView
        guard (bytes.first ?? view.first) == Greeting.mark[0] else {
            context.fireChannelRead(data)
            return context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        }
        bytes += view
        let count = Greeting.mark.count + Greeting.ticketByteCount
        guard bytes.count >= count else { return }
        defer { context.channel.close(promise: nil) }
        guard bytes.count == count, bytes.starts(with: Greeting.mark) else { return }
        let copy = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_DUPFD_CLOEXEC, 0)
        }
        if let copy, copy >= 0 { take(Array(bytes.suffix(Greeting.ticketByteCount)), copy) }
    }
}
