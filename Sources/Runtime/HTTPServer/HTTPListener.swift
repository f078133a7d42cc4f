package import NIOCore
package import NIOHTTP1
import NIOPosix
import ServiceLifecycle
import Synchronization
package import TLS

/// Answers GET requests on one port, over plain HTTP or over mutual TLS.
package struct HTTPListener: Service {
    /// What a client asks for.
    package struct Request: Sendable {
        /// The parts of the path, without empty ones and without the query.
        package var path: [String]
        /// The `Host` header, if there is one.
        package var host: String?
        /// The identity in the client's certificate, whose CA but not cluster was verified; nil without TLS.
        package var client: PeerIdentity?

        package init(path: [String], host: String? = nil, client: PeerIdentity? = nil) {
            (self.path, self.host, self.client) = (path, host, client)
        }
    }

    /// What it is answered.
    package struct Response: Sendable {
        package var status: HTTPResponseStatus
        /// The body.
        package var text: String
        /// The media type, without a character set.
        package var type: String

        package init(_ status: HTTPResponseStatus, _ text: String, type: String = "text/plain") {
            (self.status, self.text, self.type) = (status, text, type)
        }
    }

    /// The agent's TLS settings, which decide who is let in, and the certificate to show instead of the node's.
    package typealias Security = (context: TLSContext, certificate: ServerCertificate)

    /// Further connections are closed at once.
    private static let connectionLimit = 256

    private let host: String
    private let port: Int
    private let group: any EventLoopGroup
    private let security: Security?
    private let respond: @Sendable (Request) async -> Response
    private let connections = ConnectionCount()

    package init(
        host: String,
        port: Int,
        group: any EventLoopGroup,
        security: Security? = nil,
        respond: @escaping @Sendable (Request) async -> Response
    ) {
        (self.host, self.port, self.group, self.security, self.respond) = (host, port, group, security, respond)
    }

    package func run() async throws {
        let listener = try await listen()
        try? await gracefulShutdown()
        // Open connections end with the agent's event loops.
        try? await listener.close()
    }

    /// Begins to answer; the channel's address says where, also for port 0.
    func listen() async throws -> any Channel {
        let bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try accept(channel) } }
        do { return try await bootstrap.bind(host: host, port: port).get() } catch {
            throw ListenFailure(
                description: "cannot listen for \(security == nil ? "HTTP" : "HTTPS") on \(host), port \(port): "
                    + "\(error); configure another address or port"
            )
        }
    }

    private func accept(_ channel: any Channel) throws {
        let count = connections.value.add(1, ordering: .relaxed).newValue
        channel.closeFuture.whenComplete { _ in connections.value.subtract(1, ordering: .relaxed) }
        guard count <= Self.connectionLimit else { throw ChannelError.operationUnsupported }
        let pipeline = channel.pipeline.syncOperations
        if let security {
            try pipeline.addHandler(
                TLSHandler(context: security.context, handshakeTimeout: .seconds(10), showing: security.certificate)
            )
        }
        // Before the HTTP handlers, so that it also ends a request that stalls.
        try pipeline.addHandler(IdleStateHandler(readTimeout: .minutes(5)))
        try pipeline.configureHTTPServerPipeline()
        // With TLS each request has its own handshake, so a revoked or expired certificate is refused at once.
        try pipeline.addHandler(HTTPConnection(keepsAlive: security == nil, respond: respond))
    }
}

private struct ListenFailure: Error, CustomStringConvertible {
    let description: String
}

private final class ConnectionCount: Sendable {
    let value = Atomic(0)
}

/// Answers the requests of one connection; the handlers before it hold a request back until the last is answered.
private final class HTTPConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let keepsAlive: Bool
    private let respond: @Sendable (HTTPListener.Request) async -> HTTPListener.Response
    private var client: PeerIdentity?
    private var head: HTTPRequestHead?

    init(keepsAlive: Bool, respond: @escaping @Sendable (HTTPListener.Request) async -> HTTPListener.Response) {
        (self.keepsAlive, self.respond) = (keepsAlive, respond)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): self.head = head
        case .body: break
        case .end:
            guard let head else { return }
            self.head = nil
            let path = head.uri.prefix { $0 != "?" }.split(separator: "/").map(String.init)
            let request = HTTPListener.Request(path: path, host: head.headers.first(name: "host"), client: client)
            let response = context.eventLoop.makeFutureWithTask { [respond] in
                guard [.GET, .HEAD].contains(head.method) else {
                    return HTTPListener.Response(.methodNotAllowed, "Only GET and HEAD are supported.\n")
                }
                return await respond(request)
            }
            response.assumeIsolated().whenSuccess { self.send($0, to: head, context) }
        }
    }

    private func send(_ response: HTTPListener.Response, to request: HTTPRequestHead, _ context: ChannelHandlerContext)
    {
        let body = context.channel.allocator.buffer(string: response.text)
        var headers: HTTPHeaders = [
            "content-type": response.type + "; charset=utf-8", "content-length": "\(body.readableBytes)",
            "server": "godwitd",
        ]
        let isLast = !keepsAlive || !request.isKeepAlive
        if isLast { headers.add(name: "connection", value: "close") }
        let head = HTTPResponseHead(version: request.version, status: response.status, headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        if request.method != .HEAD { context.write(wrapOutboundOut(.body(.byteBuffer(body))), promise: nil) }
        let end = context.writeAndFlush(wrapOutboundOut(.end(nil)))
        if isLast { end.assumeIsolated().whenComplete { _ in context.close(promise: nil) } }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let completion = event as? TLSHandshakeCompletion { client = try? completion.peer.get() }
        if event is IdleStateHandler.IdleStateEvent { context.close(promise: nil) }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // After a failed handshake TLS closes the channel itself, once the client could read the alert.
        if let error = error as? TLSError, error.code != .truncated { return }
        context.close(promise: nil)
    }
}
