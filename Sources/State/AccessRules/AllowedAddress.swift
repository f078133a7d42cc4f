package import JobModel

/// A TCP port in the nodes' networks to which users who are not administrators may forward connections.
package struct AllowedAddress: Sendable, Codable, Hashable, CustomStringConvertible {
    /// The network, without host bits.
    package let network: IPv4Prefix
    /// A TCP port.
    package let port: UInt16
    /// The node that may connect; nil for any.
    ///
    /// This matters because a private address can belong to a different machine in each site.
    package let node: NodeID?

    /// Creates an entry, clearing the host bits of `network`.
    package init(_ network: IPv4Prefix, port: UInt16, node: NodeID? = nil) {
        self.network = network.network
        self.port = port
        self.node = node
    }

    /// Whether this entry allows a node to connect to an address and port.
    ///
    /// Services on loopback addresses trust every caller, so a network wider than /8, such as 0.0.0.0/0, does not cover
    /// those addresses.
    package func covers(_ address: IPv4Address, port: UInt16, from node: NodeID) -> Bool {
        port == self.port && self.node ?? node == node && network.contains(address)
            && (address.isUnicastHost || network.length >= 8)
    }

    package var description: String { "\(network):\(port) from \(node.map { "node \($0)" } ?? "any node")" }
}
