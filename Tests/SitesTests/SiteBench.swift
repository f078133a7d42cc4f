import AgentConfiguration
import ClusterModel
import ControlMessages
import Foundation
import Logging
import Methods
import NIO
import Overlay
import Raft
import Synchronization
import TLS
import Transport

@testable import Peers
@testable import Sites

/// Relays, servers and connections of several sites, with real TLS on the loopback.
final class SiteBench {
    struct Agent: Sendable {
        let relay: Relay
        let server: RPCServer
        let peers: PeerConnections
        let directory: PeerDirectory
        let revocations: RevocationList
        let address: PeerAddress
        let following: Task<Void, Never>

        /// The address of every other node leads back here, as where sites use the same private addresses.
        func client(
            _ name: String,
            _ lane: MethodLane = .cluster,
            at other: PeerAddress? = nil
        ) async throws -> RPCClient {
            let node = NodeID(rawValue: name)
            directory.learn(node, address: other ?? address, from: .replicated)
            return try await awaited {
                relay.routes[node] == nil ? nil : try? await peers.client(of: node, lane, within: nil)
            }
        }

        func route(to name: String) async -> [String]? {
            await relay.trace(from: relay.localNode, to: overlayNode(name), isConnected: true)?.hops.map(\.node)
        }
    }

    private struct OnlyEcho: RPCHandler {
        func handle(_ call: RPCCall) async throws {}
    }

    static var now: Timestamp { Timestamp(seconds: Date().timeIntervalSince1970) }
    /// Longer than any test, so that a busy machine ends nothing.
    private static let never = Duration.seconds(600)

    let authority: CertificateAuthority
    var roster = Roster(isLeaderless: true)
    var silenceLimit = never
    private var agents: [Agent] = []

    private init() throws { authority = try .create(cluster: ClusterID(rawValue: "flock"), now: Self.now) }

    static func with(_ body: (SiteBench) async throws -> Void) async throws {
        let bench = try SiteBench()
        var failure: (any Error)?
        do { try await body(bench) } catch { failure = error }
        for agent in bench.agents {
            agent.following.cancel()
            await agent.relay.close()
            await agent.peers.shutdown()
        }
        for agent in bench.agents { await agent.server.shutdown(grace: .zero) }
        if let failure { throw failure }
    }

    /// An agent without any state, which tells nobody its address: it is dialled only as a seed.
    @discardableResult
    func start(
        _ name: String,
        joining seeds: [Agent] = [],
        proxy: (PeerAddress, secret: String)? = nil,
        clock: Duration = .zero,
        on loop: any EventLoop = MultiThreadedEventLoopGroup.singleton.next()
    ) async throws -> Agent {
        let (own, revocations, directory) = (overlayNode(name), RevocationList(), PeerDirectory())
        let bundle = try authority.issueNode(
            own.node,
            site: own.site,
            role: own.isGateway ? .gateway : .worker,
            now: Self.now
        )
        let tls = try (
            TLSContext(.server, bundle, revocations: revocations), TLSContext(.client, bundle, revocations: revocations)
        )
        var settings = RelaySettings(seeds: seeds.map(\.address), proxy: proxy?.0, proxyCredentials: proxy?.secret)
        (settings.silenceLimit, settings.timeout, settings.dialTimeout) = (silenceLimit, Self.never, Self.never)
        let logger = Logger(label: name) { _ in SwiftLogNoOpLogHandler() }
        let relay = Relay(settings, tls: tls, eventLoop: loop, logger: logger) { Self.now + clock }
        var configuration = RPCServerConfiguration(software: "test")
        configuration.limits.handshakeTimeout = TimeAmount(Self.never)
        configuration.makePreTLSHandler = { relay.greetingReader() }
        let group = MultiThreadedEventLoopGroup.singleton
        let server = RPCServer(configuration: configuration, tls: tls.0, group: group, handler: OnlyEcho())
        let port = try await server.start(host: "127.0.0.1", port: 0).port ?? 0
        var peerSettings = PeerSettings()
        (peerSettings.keepaliveInterval, peerSettings.connectTimeout) = (TimeAmount(Self.never), TimeAmount(Self.never))
        let peers = PeerConnections(
            node: own.node,
            member: RaftMemberID(rawValue: 1),
            directory: directory,
            software: "test",
            group: group,
            settings: peerSettings,
            routes: relay,
            generator: SeededGenerator(seed: 1),
            tls: { tls.1 }
        )
        await relay.start(server, at: []) { peers.routeAppeared(to: $0) }
        let following = Task { [roster] in
            _ = try? await until {
                await relay.updateRoster(roster)
                return false
            }
        }
        let agent = Agent(
            relay: relay,
            server: server,
            peers: peers,
            directory: directory,
            revocations: revocations,
            address: try PeerAddress("127.0.0.1:\(port)"),
            following: following
        )
        agents.append(agent)
        return agent
    }
}

/// Asks until there is a value; the suite's time limit ends it otherwise.
func awaited<Value>(_ look: () async -> Value?) async throws -> Value {
    while true {
        if let value = await look() { return value }
        try await Task.sleep(for: .milliseconds(20))  // polls: what sockets change on event loops
    }
}

func until(_ isTrue: () async -> Bool) async throws { try await awaited { await isTrue() ? () : nil } }

extension RPCClient {
    /// Whether so many bytes come back as they were sent.
    func echoes(_ count: Int = 1000) async -> Bool {
        let bytes = ByteBuffer(string: String(repeating: "0123456789", count: count / 10))
        return (try? await call(.echo, payload: bytes, timeout: nil)) == bytes
    }
}

/// An HTTP proxy that lets `ada:secret` connect to one address.
final class TestProxy: ChannelInboundHandler, RemovableChannelHandler, Sendable {
    typealias InboundIn = ByteBuffer

    let tunnels = Atomic(0)
    private let target: PeerAddress

    init(to target: PeerAddress) { self.target = target }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let (request, channel) = (String(buffer: unwrapInboundIn(data)), context.channel)
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        guard request.hasPrefix("CONNECT \(target.text()) HTTP/1.1"), request.contains("Basic YWRhOnNlY3JldA==") else {
            return channel.writeAndFlush(ByteBuffer(string: "HTTP/1.1 407 Who\r\n\r\nsorry"), promise: nil)
        }
        tunnels.add(1, ordering: .relaxed)
        ClientBootstrap(group: channel.eventLoop).connect(host: target.host, port: target.port ?? 0).whenSuccess {
            try? Splice.join(channel, $0)
            channel.writeAndFlush(ByteBuffer(string: "HTTP/1.1 200 OK\r\n\r\n"), promise: nil)
        }
    }
}
