import AgentConfiguration
import ClusterModel
import NIO
import TLS
import Transport

extension PeerContext {
    /// Whether a node is reached through uplinks instead of by address.
    ///
    /// That is the case if either that node or the local node is user-owned. A user-owned node communicates only
    /// through its uplink, the agent to which it keeps a connection open.
    func isReachedByUplink(_ node: NodeID) -> Bool {
        directory.uplinks[node] != nil || routes?.ownedLinks.isOwned == true
    }

    /// Connects to a node; `addressIndex` rotates through its known addresses.
    func connect(to node: NodeID, addressIndex: Int = 0, isBulk: Bool = false) async throws -> RPCClient {
        let addresses = isReachedByUplink(node) ? [] : directory.addresses(of: node)
        let address = addresses.isEmpty ? nil : addresses[addressIndex % addresses.count]
        guard address != nil || isReachedByUplink(node) else {
            throw RPCFailure(.unavailable, "its address is not known yet")
        }
        @Sendable func attempt(_ approach: ConnectionRoute) async throws -> RPCClient {
            let client = try await connect(to: address, approach, isBulk: isBulk)
            guard client.peer.node == node, client.peer.owner == nil || isReachedByUplink(node) else {
                await client.close()
                throw RPCFailure(
                    .unavailable,
                    "the peer at \(address?.text() ?? "its link") is \(client.peer), not node \(node): correct "
                        + "`cluster.advertise` of node \(node), or check what else uses its address"
                )
            }
            return client
        }
        guard let routes else { return try await attempt(.direct(within: nil)) }
        guard case let next = try nextHop(to: node), next != node else {
            return try await routes.connect(to: node, isBulk: isBulk, attempt: attempt)
        }
        return try await attempt(.over(tunnel(to: node, through: next), place: "node \(node) behind \(next)"))
    }

    /// Connects to whichever agent of this cluster answers at the address, unless its node is user-owned.
    func connect(to address: PeerAddress) async throws -> RPCClient {
        @Sendable func attempt(_ approach: ConnectionRoute) async throws -> RPCClient {
            let client = try await connect(to: address, approach)
            guard client.peer.owner != nil else { return client }
            await client.close()
            throw RPCFailure(
                .forbidden,
                "\(address.text()) is \(client.peer), which is a user-owned node and is not trusted: name another agent"
            )
        }
        guard let routes else { return try await attempt(.direct(within: nil)) }
        return try await routes.connect(at: address, attempt: attempt)
    }

    private func connect(
        to address: PeerAddress?,
        _ approach: ConnectionRoute,
        isBulk: Bool = false
    ) async throws -> RPCClient {
        var configuration = clientConfiguration
        switch approach {
        case .direct(let time):
            guard let address else { throw RPCFailure(.unavailable, "no link leads to it") }
            if let time { configuration.connectTimeout = TimeAmount(time) }
            return try await RPCClient.connect(
                host: address.host,
                port: address.port ?? PeerAddress.standardPort,
                tls: tls(),
                configuration: configuration,
                group: group
            )
        case .over(let channel, let place):
            if isBulk { configuration.limits.receiveWindowBytes = PeerSettings.relayedWindowBytes }
            let connected = channel.eventLoop.makeSucceededFuture(channel)
            return try await RPCClient.connect(
                over: connected,
                peerName: place,
                tls: tls(),
                configuration: configuration
            )
        }
    }

    /// The RPC client settings for connections between agents.
    private var clientConfiguration: RPCClientConfiguration {
        var limits = RPCLimits.client
        let isWorker = directory.isOnWorker
        limits.handshakeTimeout = isWorker ? settings.workerHandshakeTimeout : settings.connectTimeout
        return RPCClientConfiguration(
            software: software,
            limits: limits,
            connectTimeout: settings.connectTimeout,
            keepaliveInterval: isWorker ? settings.workerKeepaliveInterval : settings.keepaliveInterval
        )
    }
}
