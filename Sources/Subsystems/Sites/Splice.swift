import ClusterModel
import NIO
import Overlay

/// Forwards the bytes of one channel to another on the same event loop, with backpressure.
final class Splice: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// Reading pauses while this many bytes wait for the other channel; one burst of reads may exceed it.
    private static let bufferLimit = 256 << 10
    /// How long buffered bytes may take to drain after their source has closed.
    private static let linger = TimeAmount.seconds(10)

    private let other: any Channel
    private var bufferedBytes = 0
    private var waitingRead: ChannelHandlerContext?
    private var hasEnded = false

    private init(to other: any Channel) { self.other = other }

    /// Forwards between two channels in both directions until one of them closes.
    static func join(_ one: any Channel, _ other: any Channel) throws {
        guard one.isActive, other.isActive else { throw ChannelError.ioOnClosedChannel }
        try one.pipeline.syncOperations.addHandler(Splice(to: other))
        try other.pipeline.syncOperations.addHandler(Splice(to: one))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        let count = bytes.readableBytes
        bufferedBytes += count
        other.writeAndFlush(bytes).assumeIsolated().whenComplete { [self] _ in
            bufferedBytes -= count
            if bufferedBytes < Self.bufferLimit { waitingRead.take()?.read() }
            if hasEnded, bufferedBytes == 0 { other.close(promise: nil) }
        }
    }

    func read(context: ChannelHandlerContext) {
        if bufferedBytes < Self.bufferLimit { context.read() } else { waitingRead = context }
    }

    func channelInactive(context: ChannelHandlerContext) {
        hasEnded = true
        waitingRead = nil
        context.eventLoop.scheduleTask(in: bufferedBytes == 0 ? .zero : Self.linger) { [other] in
            other.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}

/// The rate limiter that all bulk streams to one site share.
final class SharedPacer {
    var pacer = BulkPacer()
}

/// Delays writes to stay within a shared rate limit.
///
/// Its queue is bounded by the backpressure of ``Splice`` or by RPC flow control.
final class PacedWriter: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let shared: SharedPacer
    private var pendingWrites = CircularBuffer<(bytes: ByteBuffer, promise: EventLoopPromise<Void>?)>()
    private var scheduledWrite: Scheduled<Void>?

    init(_ shared: SharedPacer) { self.shared = shared }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        pendingWrites.append((unwrapOutboundIn(data), promise))
    }

    func flush(context: ChannelHandlerContext) {
        while scheduledWrite == nil, let first = pendingWrites.first {
            let now = context.eventLoop.uptime
            let (count, start) = shared.pacer.reserve(first.bytes.readableBytes, now: now)
            guard start > now else {
                send(count, context)
                continue
            }
            scheduledWrite = context.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(start - now)) { [self] in
                send(count, context)
                scheduledWrite = nil
                flush(context: context)
            }
        }
        context.flush()
    }

    private func send(_ count: Int, _ context: ChannelHandlerContext) {
        guard var first = pendingWrites.popFirst(), let part = first.bytes.readSlice(length: count) else { return }
        if first.bytes.readableBytes > 0 { pendingWrites.prepend((first.bytes, first.promise.take())) }
        context.write(wrapOutboundOut(part), promise: first.promise)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        scheduledWrite?.cancel()
        while let first = pendingWrites.popFirst() { first.promise?.fail(ChannelError.ioOnClosedChannel) }
    }
}

extension EventLoop {
    /// The monotonic clock of links.
    var uptime: Duration { .nanoseconds(now.uptimeNanoseconds) }
}
