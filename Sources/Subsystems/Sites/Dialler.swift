import AgentConfiguration
import FoundationEssentials
import Glibc
import NIO
import Synchronization
import TLS

/// Why dialling an address produced no link.
struct DialFailure: Error, CustomStringConvertible {
    let description: String
    /// The address that a firewall seems to block; nil if the failure has another cause.
    var blockedAddress: PeerAddress?
}

/// Makes TCP connections, directly or through the site's HTTP proxy.
final class Dialler: Sendable {
    let settings: RelaySettings
    let eventLoop: any EventLoop
    /// The channels that are open or still connecting; nil after `close()`.
    private let channels = Mutex<[ObjectIdentifier: any Channel]?>([:])

    init(settings: RelaySettings, eventLoop: any EventLoop) {
        self.settings = settings
        self.eventLoop = eventLoop
    }

    /// Closes all channels, and refuses further connections.
    func close() async {
        let open = channels.withLock { $0.take() ?? [:] }
        for channel in open.values { try? await channel.close() }
    }

    private func track(_ channel: any Channel) throws {
        let id = ObjectIdentifier(channel)
        guard channels.withLock({ $0?[id] = channel }) != nil else { throw CancellationError() }
        channel.closeFuture.whenComplete { _ in self.channels.withLock { $0?[id] = nil } }
    }

    var bootstrap: ClientBootstrap {
        ClientBootstrap(group: eventLoop)
            .connectTimeout(TimeAmount(settings.dialTimeout))
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.writeBufferWaterMark, value: .init(low: 64 << 10, high: 512 << 10))
            .channelInitializer { channel in channel.eventLoop.makeCompletedFuture { try self.track(channel) } }
    }

    /// Connects to an address, through HTTP CONNECT if requested and a proxy is set; throws `DialFailure`.
    func connect(to address: PeerAddress, throughProxy: Bool) async throws -> any Channel {
        guard throughProxy, let proxy = settings.proxy else { return try await connect(to: address) }
        var request = "CONNECT \(address.text()) HTTP/1.1\r\nHost: \(address.text())\r\n"
        if let secret = settings.proxyCredentials {
            request += "Proxy-Authorization: Basic \(Data(secret.utf8).base64EncodedString())\r\n"
        }
        let channel = try await connect(to: proxy)
        let answer = await exchange(Array((request + "\r\n").utf8), on: channel, until: Array("\r\n\r\n".utf8))
        let line = answer.map { String(decoding: $0.prefix { $0 != UInt8(ascii: "\r") }, as: UTF8.self) }
        let code = line?.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0
        if (200..<300).contains(code) { return channel }
        channel.close(promise: nil)
        let remedy =
            code == 407
            ? "put USER:PASSWORD into the file of `cluster.proxyCredentials`"
            : "it must allow CONNECT to that port, and reach it"
        throw DialFailure(
            description:
                "the proxy \(proxy.text()) answers \(line.map(quoted) ?? "nothing") for \(address.text()): \(remedy)"
        )
    }

    private func connect(to address: PeerAddress) async throws -> any Channel {
        let port = address.port ?? PeerAddress.standardPort
        do {
            guard let numeric = try? SocketAddress(ipAddress: address.host, port: port) else {
                return try await bootstrap.connect(host: address.host, port: port).get()
            }
            return try await bootstrap.connect(to: numeric).get()
        } catch {
            let attempts = (error as? NIOConnectionError)?.connectionErrors
            if attempts?.isEmpty == true {
                throw DialFailure(description: "the name \(address.host) cannot be resolved")
            }
            if ((attempts?.first?.error ?? error) as? IOError)?.errnoCode == ECONNREFUSED {
                throw DialFailure(
                    description:
                        "\(address.text()) refuses: nothing listens there, or a firewall rejects TCP port \(port)"
                )
            }
            throw DialFailure(description: "nothing answers at \(address.text())", blockedAddress: address)
        }
    }

    /// Sends a request and reads the response up to `end`; on a timeout, closes the channel and returns nil.
    func exchange(_ query: [UInt8], on channel: any Channel, until end: [UInt8]) async -> [UInt8]? {
        let answer = eventLoop.makePromise(of: [UInt8]?.self)
        let limit = eventLoop.scheduleTask(in: TimeAmount(settings.dialTimeout)) { channel.close(promise: nil) }
        defer { limit.cancel() }
        channel.closeFuture.whenComplete { _ in answer.succeed(nil) }
        eventLoop.execute {
            try? channel.pipeline.syncOperations.addHandler(DialResponseReader(end: end, responsePromise: answer))
            channel.writeAndFlush(ByteBuffer(bytes: query), promise: nil)
        }
        return try? await answer.futureResult.get()
    }
}

private final class DialResponseReader: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private static let byteLimit = 16 << 10
    private let end: [UInt8]
    private let responsePromise: EventLoopPromise<[UInt8]?>
    private var bytes: [UInt8] = []

    init(end: [UInt8], responsePromise: EventLoopPromise<[UInt8]?>) {
        self.end = end
        self.responsePromise = responsePromise
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        bytes += unwrapInboundIn(data).readableBytesView
        if bytes.firstRange(of: end) != nil {
            context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
            responsePromise.succeed(bytes)
        } else if bytes.count > Self.byteLimit {
            context.close(promise: nil)
        }
    }
}
