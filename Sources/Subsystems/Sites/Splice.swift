import ClusterModel
import NIO
import Overlay

/// Writes what one channel reads to another on the same event loop, and reads no faster than that one takes it.
final class Splice: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// Bytes that may wait for the other channel, beside one burst of reads.
    private static let heldLimit = 256 << 10
    /// How long they may wait when their sender has gone.
    private static let linger = TimeAmount.seconds(10)

    private let other: any Channel
    private var held = 0
    private var waitingRead: ChannelHandlerContext?
    private var hasEnded = false

    private init(to other: any Channel) { self.other = other }

    /// Joins two channels until one of them ends.
    static func join(_ one: any Channel, _ other: any Channel) throws {
        guard one.isActive, other.isActive else { throw ChannelError.ioOnClosedChannel }
        try one.pipeline.syncOperations.addHandler(Splice(to: other))
        try other.pipeline.syncOperations.addHandler(Splice(to: one))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        let count = bytes.readableBytes
        held += count
        other.writeAndFlush(bytes).assumeIsolated().whenComplete { [self] _ in
            held -= count
            if held < Self.heldLimit { waitingRead.take()?.read() }
            if hasEnded, held == 0 { other.close(promise: nil) }
        }
    }

    func read(context: ChannelHandlerContext) {
        if held < Self.heldLimit { context.read() } else { waitingRead = context }
    }

    func channelInactive(context: ChannelHandlerContext) {
        hasEnded = true
        waitingRead = nil
        context.eventLoop.scheduleTask(in: held == 0 ? .zero : Self.linger) { [other] in other.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}

/// The pace that all bulk to one site shares.
final class SharedPace {
    var pace = Pace()
}

/// Lets bytes out in their turn; what waits here is bounded by the splice or by the credit of calls.
final class PacedWriter: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let shared: SharedPace
    private var waiting = CircularBuffer<(bytes: ByteBuffer, promise: EventLoopPromise<Void>?)>()
    private var turn: Scheduled<Void>?

    init(_ shared: SharedPace) { self.shared = shared }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        waiting.append((unwrapOutboundIn(data), promise))
    }

    func flush(context: ChannelHandlerContext) {
        while turn == nil, let first = waiting.first {
            let now = context.eventLoop.uptime
            let (count, start) = shared.pace.reserve(first.bytes.readableBytes, now: now)
            guard start > now else {
                send(count, context)
                continue
            }
            turn = context.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(start - now)) { [self] in
                send(count, context)
                turn = nil
                flush(context: context)
            }
        }
        context.flush()
    }

    private func send(_ count: Int, _ context: ChannelHandlerContext) {
        guard var first = waiting.popFirst(), let part = first.bytes.readSlice(length: count) else { return }
        if first.bytes.readableBytes > 0 { waiting.prepend((first.bytes, first.promise.take())) }
        context.write(wrapOutboundOut(part), promise: first.promise)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        turn?.cancel()
        while let first = waiting.popFirst() { first.promise?.fail(ChannelError.ioOnClosedChannel) }
    }
}

extension EventLoop {
    /// The steady clock of links.
    var uptime: Duration { .nanoseconds(now.uptimeNanoseconds) }
}
