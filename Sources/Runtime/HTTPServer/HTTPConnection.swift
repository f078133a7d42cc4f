import NIOCore
import NIOHTTP1
import TLS

/// Answers the requests of one connection.
///
/// NIO's pipelining handler holds each request back until the previous one is answered.
final class HTTPConnection: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// The request that is being answered.
    private struct Exchange {
        let head: HTTPRequestHead
        var unreadBody = ByteBuffer()
        var isBodyComplete = false
        var reader: EventLoopPromise<ByteBuffer?>?
        /// The remaining time budget for reading the body; each received byte adds to it.
        var timeBudget: TimeAmount
        var mustSendContinue: Bool
        var hasResponseBegun = false
        var isLast = false
    }

    /// Reading from the socket pauses while this many bytes of a body are unread.
    private static let unreadLimit = 256 << 10
    /// A response is written in chunks of this size, each with its own timeout, so a long response does not time out.
    private static let chunkBytes = 64 << 10
    /// How long the rest of a refused request body is read and discarded.
    ///
    /// Closing with unread data sends a TCP reset, which could make the client lose the response.
    private static let lingerTime = TimeAmount.seconds(2)

    private let limits: HTTPListener.Limits
    private let keepsAlive: Bool
    private let respond: @Sendable (HTTPListener.Request) async -> HTTPListener.Response
    private var context: ChannelHandlerContext?
    private var client: PeerIdentity?
    private var exchange: Exchange?
    /// Numbers the requests, so that the task of an earlier request cannot read the body of a later request.
    private var requestCount = 0
    private var task: Task<Void, Never>?
    private var timer: Scheduled<Void>?
    private var isReadDeferred = false
    private var isLingering = false
    /// A context whose writes bypass the HTTP handlers; nil until the connection switches protocols.
    private var upgraded: ChannelHandlerContext?

    init(
        limits: HTTPListener.Limits,
        keepsAlive: Bool,
        respond: @escaping @Sendable (HTTPListener.Request) async -> HTTPListener.Response
    ) {
        self.limits = limits
        self.keepsAlive = keepsAlive
        self.respond = respond
    }

    // MARK: Channel lifecycle

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        close(after: limits.firstRequestTimeout)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        upgraded = nil
        timer?.cancel()
        task?.cancel()
        exchange?.reader.take()?.fail(HTTPListener.BodyFailure.connectionClosed)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let completion = event as? TLSHandshakeCompletion { client = try? completion.peer.get() }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // After a failed handshake TLS closes the channel itself, once the client could read the alert.
        if let error = error as? TLSError, error.code != .truncated { return }
        abort()
    }

    /// Closes the connection and stops all writes at once, although the channel may take a moment to close.
    private func abort() { context.take()?.close(promise: nil) }

    private func close(after time: TimeAmount) {
        timer?.cancel()
        timer = context?.eventLoop.assumeIsolated().scheduleTask(in: time) { self.abort() }
    }

    // MARK: Requests

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head) where !isLingering: begin(head, on: context.eventLoop)
        case .body(var bytes) where !isLingering:
            guard let timeBudget = exchange?.timeBudget else { return }
            let extraTime = TimeAmount.microseconds(
                Int64(bytes.readableBytes * 1_000_000 / limits.minimumBytesPerSecond)
            )
            exchange?.timeBudget = min(timeBudget + extraTime, limits.stallTimeout)
            exchange?.unreadBody.writeBuffer(&bytes)
            serveReader()
        case .end where !isLingering:
            exchange?.isBodyComplete = true
            serveReader()
        case .end: abort()
        case .head, .body: break
        }
    }

    func read(context: ChannelHandlerContext) {
        isReadDeferred = exchange?.unreadBody.readableBytes ?? 0 >= Self.unreadLimit
        if !isReadDeferred { context.read() }
    }

    private func resumeReading() { if isReadDeferred, let context { read(context: context) } }

    private func begin(_ head: HTTPRequestHead, on loop: any EventLoop) {
        timer?.cancel()
        requestCount += 1
        exchange = Exchange(
            head: head,
            timeBudget: limits.stallTimeout,
            mustSendContinue: head.version == .http1_1
                && head.headers.first(name: "expect")?.lowercased() == "100-continue"
        )
        let bound = NIOLoopBound(self, eventLoop: loop)
        let number = requestCount
        var request = HTTPListener.Request(head.method, head.uri, headers: head.headers)
        request.client = client
        request.readBody = { try await loop.flatSubmit { bound.value.nextChunk(of: number, on: loop) }.get() }
        task = Task(name: "http.request") { [request, respond] in
            let response = await respond(request)
            await HTTPConnection.send(response, through: bound, on: loop)
        }
    }

    private func nextChunk(of number: Int, on loop: any EventLoop) -> EventLoopFuture<ByteBuffer?> {
        guard let context, number == requestCount, let current = exchange, current.reader == nil else {
            return loop.makeFailedFuture(HTTPListener.BodyFailure.connectionClosed)
        }
        if current.mustSendContinue, !current.hasResponseBegun {
            exchange?.mustSendContinue = false
            context.writeAndFlush(wrapOutboundOut(.head(.init(version: .http1_1, status: .continue))), promise: nil)
        }
        let reader = loop.makePromise(of: ByteBuffer?.self)
        let start = NIODeadline.now()
        exchange?.reader = reader
        defer { serveReader() }
        // A WebSocket may stay silent indefinitely, so its reads have no timeout.
        guard upgraded == nil else { return reader.futureResult }
        let limit = loop.assumeIsolated().scheduleTask(in: current.timeBudget) {
            self.exchange?.reader.take()?.fail(HTTPListener.BodyFailure.tooSlow)
        }
        reader.futureResult.assumeIsolated().whenComplete { _ in
            limit.cancel()
            self.exchange?.timeBudget -= NIODeadline.now() - start
        }
        return reader.futureResult
    }

    private func serveReader() {
        guard let chunk = exchange?.unreadBody, chunk.readableBytes > 0 || exchange?.isBodyComplete == true,
            let reader = exchange?.reader.take()
        else { return }
        exchange?.unreadBody = ByteBuffer()
        reader.succeed(chunk.readableBytes > 0 ? chunk : nil)
        resumeReading()
    }

    // MARK: Responses

    private static func send(
        _ response: HTTPListener.Response,
        through bound: NIOLoopBound<HTTPConnection>,
        on loop: any EventLoop
    ) async {
        let write: HTTPListener.Response.Writer = { bytes in
            var rest = bytes
            while let chunk = rest.readSlice(length: min(rest.readableBytes, chunkBytes)), chunk.readableBytes > 0 {
                try await loop.flatSubmit { bound.value.write(chunk, of: response, on: loop) }.get()
            }
        }
        do {
            if response.status == .switchingProtocols {
                try await loop.submit { try bound.value.upgrade(response) }.get()
            }
            switch response.body {
            case .whole(let bytes): try await write(bytes)
            case .stream(let produce): try await produce(write)
            }
            loop.execute { bound.value.finish(response) }
        } catch {
            let hasBegun = try? await loop.submit { bound.value.exchange?.hasResponseBegun ?? true }.get()
            guard let other = error as? HTTPListener.Replacement, hasBegun == false else {
                return loop.execute { bound.value.abort() }
            }
            await send(other.response, through: bound, on: loop)
        }
    }

    private func upgrade(_ response: HTTPListener.Response) throws {
        guard let context, exchange?.isBodyComplete == true else { throw HTTPListener.BodyFailure.connectionClosed }
        let pipeline = context.pipeline.syncOperations
        let input = UpgradedInput { bytes in
            self.exchange?.unreadBody.writeImmutableBuffer(bytes)
            self.serveReader()
        }
        try pipeline.addHandler(input, position: .before(pipeline.handler(type: HTTPResponseEncoder.self)))
        upgraded = try pipeline.context(handler: input)
        writeHeadOnce(of: response, context)
        exchange?.isBodyComplete = false
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
    }

    private func writeHeadOnce(of response: HTTPListener.Response, _ context: ChannelHandlerContext) {
        guard let current = exchange, !current.hasResponseBegun else { return }
        var head = HTTPResponseHead(version: current.head.version, status: response.status, headers: response.headers)
        var isLast = !keepsAlive || !current.head.isKeepAlive || !current.isBodyComplete
        if case .whole(let bytes) = response.body {
            head.headers.replaceOrAdd(name: "content-length", value: "\(bytes.readableBytes)")
        } else if current.head.version == .http1_0 {
            isLast = true
        }
        if isLast { head.headers.add(name: "connection", value: "close") }
        exchange?.hasResponseBegun = true
        exchange?.isLast = isLast
        context.write(wrapOutboundOut(.head(head)), promise: nil)
    }

    private func write(
        _ chunk: ByteBuffer,
        of response: HTTPListener.Response,
        on loop: any EventLoop
    ) -> EventLoopFuture<Void> {
        guard let context, let method = exchange?.head.method else {
            return loop.makeFailedFuture(ChannelError.ioOnClosedChannel)
        }
        writeHeadOnce(of: response, context)
        if let upgraded { return flush(NIOAny(chunk), upgraded) }
        return method == .HEAD
            ? loop.makeSucceededVoidFuture() : flush(wrapOutboundOut(.body(.byteBuffer(chunk))), context)
    }

    private func flush(_ data: NIOAny, _ context: ChannelHandlerContext) -> EventLoopFuture<Void> {
        let limit = context.eventLoop.assumeIsolated().scheduleTask(in: limits.stallTimeout) { self.abort() }
        return context.writeAndFlush(data).always { _ in limit.cancel() }
    }

    private func finish(_ response: HTTPListener.Response) {
        guard let context, upgraded == nil else { return abort() }
        writeHeadOnce(of: response, context)
        guard let done = exchange.take() else { return }
        done.reader?.fail(HTTPListener.BodyFailure.connectionClosed)
        isLingering = done.isLast
        // Set the timer first, because writing the end of the response lets the next request in.
        close(after: done.isLast ? Self.lingerTime : limits.idleTimeout)
        let end = flush(wrapOutboundOut(.end(nil)), context)
        if done.isLast, done.isBodyComplete { end.assumeIsolated().whenComplete { _ in self.abort() } }
        resumeReading()
    }
}

/// Takes the bytes of a connection that has switched protocols, before the HTTP decoder sees them.
private final class UpgradedInput: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let receive: (ByteBuffer) -> Void

    init(receive: @escaping (ByteBuffer) -> Void) { self.receive = receive }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { receive(unwrapInboundIn(data)) }
}
