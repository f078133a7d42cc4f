package import AgentConfiguration
package import ClusterModel
package import NIO
package import TLS
package import Transport

/// How a connection gets to an agent.
package enum PeerApproach: Sendable {
    /// At its own address; nil waits the usual time for TCP.
    case direct(within: Duration?)
    /// Over a channel that leads to its server.
    case over(any Channel, place: String)
}

/// An agent's links with owned nodes, or as one.
package struct OwnedLinks: Sendable {
    /// Whether this agent's node is owned, and so reaches others only over these links.
    package var isOwned: Bool
    /// The agent that an owned node has dialled.
    package var uplink: NodeID?
    /// The nodes at the other ends of all these links.
    package var neighbours: Set<NodeID> = []

    package init(isOwned: Bool = false) { self.isOwned = isOwned }
}

/// Finds the way to agents that their addresses may not lead to.
package protocol PeerWays: Sendable {
    /// Connects to a node; `attempt` shakes hands, and throws unless that node answers.
    func connect(
        to node: NodeID,
        isBulk: Bool,
        attempt: @Sendable (PeerApproach) async throws -> RPCClient
    ) async throws -> RPCClient

    /// Those that stand now; ``connect(to:isBulk:attempt:)`` reaches their other ends.
    var ownedLinks: OwnedLinks { get }

    /// Connects to whatever agent is at an address.
    func connect(
        at address: PeerAddress,
        attempt: @Sendable (PeerApproach) async throws -> RPCClient
    ) async throws -> RPCClient

    /// Sends a datagram, which may get lost; false when there is no way.
    func send(_ datagram: [UInt8], to node: NodeID) -> Bool

    /// Hands over the datagrams that arrive, on any thread; who they are from is not proved.
    func receiveDatagrams(_ receive: @escaping @Sendable ([UInt8], NodeID) -> Void)

    /// Those of the agents at the other ends of its links.
    func certificates() async -> Set<CertificateSummary>

    /// Ends the links with these certificates, and all that passes over them.
    func disconnect(_ certificates: Set<CertificateSummary>) async
}
