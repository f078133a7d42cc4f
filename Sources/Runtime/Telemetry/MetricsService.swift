package import NIOCore
import NIOHTTP1
import NIOPosix
import ServiceLifecycle

/// Serves `/metrics` (Prometheus text) and `/health` over plain HTTP on a loopback address.
///
/// The port carries no secrets and no commands; still it is refused on any other address unless the configuration says
/// so.
package struct MetricsService: Service {
    private let host: String
    private let port: Int
    private let group: any EventLoopGroup
    private let registry: MetricsRegistry
    private let problems: @Sendable () async -> [String]

    /// Serves a registry; `problems` lists what is wrong with the agent, one line each.
    package init(
        host: String,
        port: Int,
        group: any EventLoopGroup,
        registry: MetricsRegistry,
        problems: @escaping @Sendable () async -> [String]
    ) {
        (self.host, self.port, self.group) = (host, port, group)
        (self.registry, self.problems) = (registry, problems)
    }

    package func run() async throws {
        let listener = try await listen()
        try? await gracefulShutdown()
        // Who is connected still stays so until the agent's event loops end.
        try? await listener.close()
    }

    /// Begins to answer; the channel's address says where, also for port 0.
    func listen() async throws -> any Channel {
        try await ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.configureHTTPServerPipeline()
                    try pipeline.addHandlers(
                        // Whoever collects metrics comes back every minute at least.
                        IdleStateHandler(readTimeout: .minutes(5)),
                        MetricsConnection(answer: answer)
                    )
                }
            }
            .bind(host: host, port: port).get()
    }

    @Sendable private func answer(_ path: String) async -> MetricsAnswer {
        // A slash too many makes no difference.
        switch path.split(separator: "/").joined(separator: "/") {
        case "metrics":
            return MetricsAnswer(.ok, registry.render(), type: "text/plain; version=0.0.4")
        case "health":
            let lines = await problems()
            let text = (lines.isEmpty ? ["ok"] : lines).joined(separator: "\n") + "\n"
            return MetricsAnswer(lines.isEmpty ? .ok : .serviceUnavailable, text)
        default: return MetricsAnswer(.notFound, "Only /metrics and /health are here.\n")
        }
    }
}

/// What is sent for a path.
private struct MetricsAnswer: Sendable {
    var status: HTTPResponseStatus
    var type: String
    var text: String

    init(_ status: HTTPResponseStatus, _ text: String, type: String = "text/plain") {
        (self.status, self.text, self.type) = (status, text, type + "; charset=utf-8")
    }
}

/// Answers the requests of one connection; those before it in the pipeline hold the next one back until this one is
/// answered.
private final class MetricsConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let answer: @Sendable (String) async -> MetricsAnswer
    private var request: HTTPRequestHead?

    init(answer: @escaping @Sendable (String) async -> MetricsAnswer) { self.answer = answer }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): request = head
        case .body: break
        case .end:
            guard let head = request else { return }
            request = nil
            let path = head.uri.prefix { $0 != "?" }
            let answered = context.eventLoop.makeFutureWithTask { [answer] in
                guard [.GET, .HEAD].contains(head.method) else {
                    return MetricsAnswer(.methodNotAllowed, "Only GET is understood.\n")
                }
                return await answer(String(path))
            }
            answered.assumeIsolated().whenSuccess { self.send($0, to: head, context) }
        }
    }

    private func send(_ answer: MetricsAnswer, to request: HTTPRequestHead, _ context: ChannelHandlerContext) {
        let body = context.channel.allocator.buffer(string: answer.text)
        var headers: HTTPHeaders = [
            "content-type": answer.type, "content-length": "\(body.readableBytes)", "server": "godwitd",
        ]
        if !request.isKeepAlive { headers.add(name: "connection", value: "close") }
        let head = HTTPResponseHead(version: request.version, status: answer.status, headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        if request.method != .HEAD { context.write(wrapOutboundOut(.body(.byteBuffer(body))), promise: nil) }
        let end = context.writeAndFlush(wrapOutboundOut(.end(nil)))
        if !request.isKeepAlive { end.assumeIsolated().whenComplete { _ in context.close(promise: nil) } }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is IdleStateHandler.IdleStateEvent {
            context.close(promise: nil)
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
