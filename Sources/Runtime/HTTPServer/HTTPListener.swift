package import NIOCore
package import NIOHTTP1
import NIOPosix
import ServiceLifecycle
import Synchronization
package import TLS

/// Answers HTTP requests on one port, with or without TLS.
package struct HTTPListener: Service {
    /// How a listener uses TLS.
    package enum Security: Sendable {
        /// Mutual TLS with the agent's trust settings.
        ///
        /// The server presents the given certificate instead of the node's.
        case mutual(TLSContext, showing: ServerCertificate)
        /// TLS without client certificates.
        ///
        /// The function is called for each connection, so that a renewed certificate takes effect.
        case server(@Sendable () -> ServerCertificate)
    }

    /// Limits on the resources that clients can use.
    package struct Limits: Sendable {
        /// The allowed HTTP methods; nil passes every method to the handler.
        package var methods: [HTTPMethod]? = [.GET, .HEAD]
        /// The maximum number of connections.
        ///
        /// When it is exceeded, the address or user with the most connections loses its newest one.
        package var connections = 256
        /// The maximum size of the request line and all headers.
        package var headerBytes = 32 << 10
        /// The time allowed from connecting until the headers of the first request are complete.
        package var firstRequestTimeout = TimeAmount.seconds(10)
        /// The time from the end of a response until the headers of the next request are complete.
        package var idleTimeout = TimeAmount.minutes(5)
        /// The longest pause in sending a body, or in reading a response.
        package var stallTimeout = TimeAmount.seconds(30)
        /// The minimum upload rate.
        ///
        /// Reading a slower request body fails.
        package var minimumBytesPerSecond = 1024

        package init() {}
    }

    private let host: String
    private let port: Int
    private let group: any EventLoopGroup
    private let security: Security?
    private let limits: Limits
    private let respond: @Sendable (Request) async -> Response
    private let connections: OpenConnections

    package init(
        host: String,
        port: Int,
        group: any EventLoopGroup,
        security: Security? = nil,
        limits: Limits = Limits(),
        respond: @escaping @Sendable (Request) async -> Response
    ) {
        self.host = host
        self.port = port
        self.group = group
        self.security = security
        self.limits = limits
        connections = OpenConnections(limit: limits.connections)
        self.respond = { request in
            guard let methods = limits.methods, !methods.contains(request.method) else { return await respond(request) }
            return Response(
                .methodNotAllowed,
                "Only \(methods.map(\.rawValue).joined(separator: " and ")) are supported.\n"
            )
        }
    }

    package func run() async throws {
        let listener = try await listen()
        try? await gracefulShutdown()
        // Open connections end with the event loops.
        try? await listener.close()
    }

    /// Starts listening; the channel's local address has the actual port, also for port 0.
    package func listen() async throws -> any Channel {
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

    /// Starts listening on the Unix socket whose path was given as the host, and replaces one that is left over.
    package func listenOnUnixSocket() async throws -> any Channel {
        try await ServerBootstrap(group: group)
            .childChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try accept(channel) } }
            .bind(unixDomainSocketPath: host, cleanupExistingSocketFile: true).get()
    }

    private func accept(_ channel: any Channel) throws {
        guard connections.admit(channel) else { throw ChannelError.operationUnsupported }
        let pipeline = channel.pipeline.syncOperations
        var keepsAlive = true
        switch security {
        case .mutual(let context, let certificate):
            try pipeline.addHandler(
                TLSHandler(context: context, handshakeTimeout: limits.firstRequestTimeout, showing: certificate)
            )
            // Each request has its own handshake, so a revoked or expired certificate is refused at once.
            keepsAlive = false
        case .server(let certificate):
            try pipeline.addHandler(TLSHandler(serving: certificate(), handshakeTimeout: limits.firstRequestTimeout))
        case nil: break
        }
        var decoder = NIOHTTPDecoderLimitConfiguration()
        decoder.maxHeaderFieldSize = limits.headerBytes
        decoder.maxHeaderListSize = limits.headerBytes
        try pipeline.configureHTTPServerPipeline(
            withEncoderConfiguration: HTTPResponseEncoder.Configuration(),
            withDecoderLimitConfiguration: decoder
        )
        let id = ObjectIdentifier(channel)
        let connection = HTTPConnection(limits: limits, keepsAlive: keepsAlive) { request in
            var request = request
            request.countAgainstUser = { connections.assign(id, toUser: $0) }
            return await respond(request)
        }
        try pipeline.addHandler(connection)
    }
}

private struct ListenFailure: Error, CustomStringConvertible {
    let description: String
}

private final class OpenConnections: Sendable {
    private let state: Mutex<(table: ConnectionTable<ObjectIdentifier>, channels: [ObjectIdentifier: any Channel])>

    init(limit: Int) { state = Mutex((ConnectionTable(limit: limit), [:])) }

    /// Returns whether the new connection is accepted, which may evict another connection.
    func admit(_ channel: any Channel) -> Bool {
        let id = ObjectIdentifier(channel)
        let address = channel.remoteAddress?.ipAddress
        let evictedChannel = state.withLock { state in
            state.channels[id] = channel
            return state.table.add(id, of: .init(address: address ?? "")).flatMap {
                state.channels.removeValue(forKey: $0)
            }
        }
        guard evictedChannel !== channel else { return false }
        evictedChannel?.close(promise: nil)
        channel.closeFuture.whenComplete { _ in
            self.state.withLock { state in
                state.table.remove(id)
                state.channels[id] = nil
            }
        }
        return true
    }

    func assign(_ id: ObjectIdentifier, toUser user: String) { state.withLock { $0.table.assign(id, to: .user(user)) } }
}
