import ClusterModel
import ControlMessages
import FoundationEssentials
import Glibc
package import Methods
package import NIO
import SwiftProtobuf
import TLS
import Transport

// A user-owned node keeps one link to another agent, its uplink, and is reachable only through that link. A tunnel
// carries an end-to-end TLS connection through intermediate agents, which cannot read it.

extension Method<WireTunnelPiece, WireTunnelPiece> {
    /// Carries the bytes of a connection to a node's server; the first reply confirms that the tunnel is open.
    static let tunnel = Self(
        .tunnel,
        routing: .local,
        permission: .node,
        on: .wrappedContent,
        streaming: .bidirectional,
        isLongRunning: { _ in true }
    )
}

extension PeerContext {
    /// The maximum number of agents that relay a tunnel.
    ///
    /// For comparison, a tunnel between two pilots (agents inside batch jobs) at different sites needs four relays.
    static let hopLimit = 6
    private static let openingTimeout = TimeAmount.seconds(15)

    /// The next agent on the route to a node, or the node itself if no relay is needed.
    func nextHop(to node: NodeID) throws -> NodeID {
        let links = routes?.ownedLinks ?? OwnedLinks()
        let uplinks = directory.uplinks
        var hop = node
        for _ in 0..<Self.hopLimit {
            // A cluster member uses a link only for a registered user-owned node, so that a user-owned node cannot
            // attract another member's traffic by taking its name.
            if links.neighbours.contains(hop), links.isOwned || uplinks[hop] != nil { return hop }
            guard let hopUplink = uplinks[hop] else { break }
            guard hopUplink != localNode else {
                throw RPCFailure(.unavailable, "node \(hop) has no link to node \(localNode) now")
            }
            hop = hopUplink
        }
        guard links.isOwned else {
            guard uplinks[hop] == nil else { throw RPCFailure(.unavailable, "its uplinks form a cycle") }
            return hop
        }
        guard let uplink = links.uplink else {
            throw RPCFailure(.unavailable, "node \(localNode) has no link to any agent of `cluster.join`")
        }
        return uplink
    }

    /// Opens a raw connection to a node's server through another agent.
    func tunnel(to node: NodeID, through hop: NodeID) async throws -> any Channel {
        // Each tunnel has its own connection, so that a checkpoint transfer cannot delay a lease renewal.
        let client = try await connect(to: hop)
        let loop = group.next()
        let (channel, socket) = try await socketPair(on: loop) { $0.eventLoop.makeSucceededVoidFuture() }
        let opened = loop.makePromise(of: Void.self)
        let request = ByteBuffer(message: WireTunnelPiece.with { $0.node = node.rawValue })
        let relayTask = Task(name: "tunnel.carry") {
            let exchange = RPCExchange<WireTunnelPiece, WireTunnelPiece>(
                bytes: client.exchange(.tunnel, payload: request, timeout: nil)
            )
            do {
                try await socket.relay { data in
                    guard let data else { throw TunnelEnd() }
                    try await exchange.send(.with { $0.data = data })
                } receive: {
                    for try await piece in exchange.replies {
                        opened.succeed()
                        if !piece.data.isEmpty { try await socket.write(piece.data) }
                    }
                    await socket.finish()
                }
            } catch let failure as RPCFailure { opened.fail(failure) } catch {}
            opened.fail(RPCFailure(.unavailable, "node \(hop) did not open a tunnel to it"))
            await client.close()
        }
        let limit = loop.scheduleTask(in: Self.openingTimeout) { relayTask.cancel() }
        defer { limit.cancel() }
        do { try await opened.futureResult.get() } catch {
            channel.close(promise: nil)
            throw error
        }
        return channel
    }
}

extension PeerConnections {
    /// The route that relays tunnels to other nodes.
    ///
    /// For a tunnel that ends at this node, it calls `serve` on the channel's event loop.
    package func tunnelRoute(serve: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>) -> Route {
        Route(bidirectional: .tunnel) { [self, context, node] request, further, replies in
            guard request.node != node.rawValue else {
                let (_, socket) = try await socketPair(on: context.group.next(), initializer: serve)
                return try await Self.relayTunnel(socket, further, replies)
            }
            let target = NodeID(rawValue: request.node)
            let call = replies.call
            if isDNSLabel(request.node) { _ = await context.directory.knows(target, over: self) }
            let isForeign = call.peer.owner.map { context.directory.uplinks[target] != nil && target.owner != $0 }
            guard isDNSLabel(request.node), isForeign != true, request.hopCount < PeerContext.hopLimit else {
                throw RPCFailure(.forbidden, "node \(node) refuses to open a tunnel to \(quoted(request.node))")
            }
            let client = try await context.connect(to: context.nextHop(to: target))
            let nextRequest = WireTunnelPiece.with { ($0.node, $0.hopCount) = (request.node, request.hopCount + 1) }
            do {
                try await client.exchange(.tunnel, payload: ByteBuffer(message: nextRequest), timeout: nil)
                    .relay(call.incoming, to: call.sink)
            } catch {
                await client.close()
                throw error
            }
            await client.close()
        }
    }

    private static func relayTunnel(
        _ socket: TunnelledSocket,
        _ further: AsyncThrowingMapSequence<RPCIncoming, WireTunnelPiece>,
        _ replies: Replies<WireTunnelPiece>
    ) async throws {
        do {
            try await socket.relay { data in
                guard let data else { throw TunnelEnd() }
                try await replies.send(.with { $0.data = data })
            } receive: {
                try await replies.send(WireTunnelPiece())
                for try await piece in further { try await socket.write(piece.data) }
                await socket.finish()
            }
        } catch is TunnelEnd {}
    }
}

extension Route {
    /// The route for an agent without peer connections, which refuses every tunnel.
    package static var withoutTunnels: Route {
        Route(bidirectional: .tunnel) { _, _, _ in
            throw RPCFailure(.unimplemented, "this agent does not support tunnels")
        }
    }
}

/// The connection that a tunnel carries has ended, which ends both directions.
private struct TunnelEnd: Error {}

/// Creates two connected sockets: one for the RPC client or server, and one that the tunnel reads and writes.
private func socketPair(
    on loop: any EventLoop,
    initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
) async throws -> (any Channel, TunnelledSocket) {
    var ends: [Int32] = [-1, -1]
    guard unsafe socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else {
        throw RPCFailure(.exhausted, "no socket is left for a tunnel (errno \(errno)); raise the limit of open files")
    }
    let channel: any Channel
    do {
        channel = try await ClientBootstrap(group: loop).channelInitializer(initializer).withConnectedSocket(ends[0])
            .get()
    } catch {
        close(ends[1])
        throw error
    }
    return (
        channel,
        try await ClientBootstrap(group: loop).withConnectedSocket(ends[1], channelInitializer: TunnelledSocket.wrap)
    )
}
