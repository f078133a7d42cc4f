import Glibc
import NIO

/// The first bytes of a connection that is for the relay between sites instead of for RPCs.
///
/// Such a connection is either a ``Link`` (a control connection) or a ``Segment`` (one hop of a relayed stream). The
/// greeting is `magic` followed by a ticket that says which. See `proto/links.md`.
enum Greeting {
    /// The prefix that distinguishes a greeting from a TLS handshake, which begins with 0x16.
    static let magic = Array("GWL1".utf8)
    static let ticketByteCount = 16
    /// The ticket that requests a link; any other ticket identifies a segment.
    static let linkTicket = [UInt8](repeating: 0, count: ticketByteCount)
}

/// Runs before TLS on an agent's port, and diverts the connections that begin with a greeting to the relay.
final class GreetingReader: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let onGreeting: (_ ticket: [UInt8], _ descriptor: CInt) -> Void
    private var bytes: [UInt8] = []

    /// `onGreeting` receives a duplicate of the socket's descriptor, and must close it.
    ///
    /// The socket is passed because a channel cannot move to the relay's event loop.
    init(onGreeting: @escaping (_ ticket: [UInt8], _ descriptor: CInt) -> Void) { self.onGreeting = onGreeting }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let view = unwrapInboundIn(data).readableBytesView
        guard (bytes.first ?? view.first) == Greeting.magic[0] else {
            context.fireChannelRead(data)
            return context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        }
        bytes += view
        let count = Greeting.magic.count + Greeting.ticketByteCount
        guard bytes.count >= count else { return }
        defer { context.channel.close(promise: nil) }
        guard bytes.count == count, bytes.starts(with: Greeting.magic) else { return }
        let copy = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_DUPFD_CLOEXEC, 0)
        }
        if let copy, copy >= 0 { onGreeting(Array(bytes.suffix(Greeting.ticketByteCount)), copy) }
    }
}
