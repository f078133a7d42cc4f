package import ClusterModel

/// The stable address of a service, and the instances to which it leads.
///
/// Every node gets these, so they contain no names.
package struct StableAddress: Sendable, Hashable, Codable {
    /// An instance.
    package struct Target: Sendable, Hashable, Codable {
        package var address: IPv4Address
        /// The port aliases of the instance's version.
        package var ports: [PortAlias]

        package init(_ address: IPv4Address, ports: [PortAlias] = []) {
            self.address = address
            self.ports = ports
        }
    }

    package var address: IPv4Address
    /// The instances that get new connections.
    package var targets: [Target]
    /// Whether a connection waits while there is no target; otherwise it is refused.
    package var holdsConnections = true
    /// Whether nodes report the use of the address, because the service would otherwise go to sleep.
    package var reportsUse = false

    package init(_ address: IPv4Address, targets: [Target]) {
        self.address = address
        self.targets = targets
    }
}
