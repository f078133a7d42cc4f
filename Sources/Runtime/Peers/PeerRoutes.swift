package import AgentConfiguration
package import ClusterModel
package import NIO
package import TLS
package import Transport

/// How a connection gets to an agent.
package enum ConnectionRoute: Sendable {
    /// Directly to its address; nil uses the default connect timeout.
    case direct(within: Duration?)
    /// Over a channel that leads to its server.
    case over(any Channel, place: String)
}

/// An agent's persistent links that have a user-owned node at either end.
package struct OwnedLinks: Sendable {
    /// Whether this agent's node is user-owned, and so reaches other nodes only over these links.
    package var isOwned: Bool
    /// The agent that this node has connected to, if this node is user-owned.
    package var uplink: NodeID?
    /// The nodes at the other ends of all these links.
    package var neighbours: Set<NodeID> = []

    package init(isOwned: Bool = false) { self.isOwned = isOwned }
}

/// Finds routes to agents that may not be directly reachable.
package protocol PeerRoutes: Sendable {
    /// Connects to a node; `attempt` performs the handshake, and throws unless that node answers.
    func connect(
        to node: NodeID,
        isBulk: Bool,
        attempt: @Sendable (ConnectionRoute) async throws -> RPCClient
    ) async throws -> RPCClient

    /// The links that are up; ``connect(to:isBulk:attempt:)`` reaches their other ends.
    var ownedLinks: OwnedLinks { get }

    /// Connects to whatever agent is at an address.
    func connect(
        at address: PeerAddress,
        attempt: @Sendable (ConnectionRoute) async throws -> RPCClient
    ) async throws -> RPCClient

    /// Sends an unreliable datagram; false if there is no route.
    func send(_ datagram: [UInt8], to node: NodeID) -> Bool

    /// Delivers incoming datagrams on any thread; their senders are not authenticated.
    func receiveDatagrams(_ receive: @escaping @Sendable ([UInt8], NodeID) -> Void)

    /// The certificates of the agents at the other ends of the links.
    func certificates() async -> Set<CertificateSummary>

    /// Closes the links to peers with these certificates, and every connection that is relayed over those links.
    func disconnect(_ certificates: Set<CertificateSummary>) async
}
