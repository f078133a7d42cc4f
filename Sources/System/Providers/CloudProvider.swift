package import ClusterModel

/// A provider that also makes what a site needs around its machines: a network, public addresses and images.
///
/// Every resource gets its owner and name in the request that creates it, so it is found again without any record.
/// Calls are idempotent and do not wait; one that comes too early fails as `uncertain`, and is repeated.
package protocol CloudProvider: Provider {
    /// Throws if no machine can have these options; it does not contact the cloud.
    func check(options: [String: String]) throws(ProviderError)

    /// Makes the missing parts of a network, and opens exactly its ports.
    ///
    /// - Returns: the class options that put a machine into the network.
    func createNetwork(
        _ network: CloudNetwork,
        options: [String: String]
    ) async throws(ProviderError) -> [String: String]

    /// Gives a machine a public address that survives a suspension, and admits the network's open ports to it.
    ///
    /// The address is a resource with the machine's name and owner, and outlives the machine.
    func publish(_ machine: MachineIdentity, in network: CloudNetwork) async throws(ProviderError)

    /// Returns a machine's addresses; nil if it has none yet, or does not exist.
    func addresses(of machine: MachineIdentity) async throws(ProviderError) -> MachineAddresses?

    /// Routes the network's packets for `destination` to a machine, in place of any earlier one.
    ///
    /// Only the network's owner and name are used. The route is removed with the network.
    func route(
        _ destination: String,
        through machine: MachineIdentity,
        in network: CloudNetwork
    ) async throws(ProviderError)

    /// Begins an image of a suspended machine, unless its owner has an image of this name.
    func createImage(_ name: String, from machine: MachineIdentity) async throws(ProviderError)

    /// Lists all that an owner has, except machines.
    func resources(of owner: String) async throws(ProviderError) -> [CloudResource]

    /// Removes a resource.
    ///
    /// It succeeds without effect if the resource is missing or has another owner.
    func remove(_ resource: CloudResource, of owner: String) async throws(ProviderError)
}

extension CloudProvider {
    /// Accepts everything by default, because a program's options are known only to it.
    package func check(options: [String: String]) throws(ProviderError) {}
}

/// A private network with its firewall.
///
/// Its machines reach each other and can connect outwards. From outside, only the open ports of published machines are
/// reachable.
package struct CloudNetwork: Sendable, Equatable {
    /// A port that published machines accept connections on.
    package struct OpenPort: Sendable, Hashable, CustomStringConvertible {
        /// The transport protocol.
        package enum Transport: String, Sendable { case tcp, udp }

        package var transport: Transport
        /// From 1 to 65535.
        package var port: Int
        /// The IPv4 network that may connect, as `ADDRESS/LENGTH`.
        package var source: String

        package init(transport: Transport, port: Int, source: String) {
            self.transport = transport
            self.port = port
            self.source = source
        }

        package var description: String { "\(transport.rawValue):\(port):\(source)" }
    }

    /// At most 50 characters from a-z, 0-9 and `-`, like ``MachineIdentity/clusterID``.
    package var owner: String
    /// A DNS label.
    package var name: String
    /// The machines' IPv4 addresses, as `ADDRESS/LENGTH`.
    package var subnet: String
    package var openPorts: [OpenPort]

    package init(owner: String, name: String, subnet: String = "", openPorts: [OpenPort] = []) {
        self.owner = owner
        self.name = name
        self.subnet = subnet
        self.openPorts = openPorts
    }

    /// The name of the firewall that admits the open ports.
    var publicFirewall: String { name + "-public" }

    func requireSubnet(_ existing: String) throws(ProviderError) {
        guard existing != subnet else { return }
        throw ProviderError(
            .refused,
            "network \(name) has the addresses \(existing), which cannot be changed to \(subnet); write \(existing)"
        )
    }
}

/// The addresses of a machine in a cloud.
package struct MachineAddresses: Sendable, Equatable {
    /// The address in its network, which survives a suspension.
    package var `internal`: IPv4Address
    /// The public address; nil unless the machine is published.
    package var external: IPv4Address?

    package init(internal: IPv4Address, external: IPv4Address? = nil) {
        self.internal = `internal`
        self.external = external
    }
}

/// Something in a cloud that is not a machine.
package struct CloudResource: Sendable, Hashable, CustomStringConvertible {
    /// The kinds of resources, in the order in which they can be removed.
    package enum Kind: String, Sendable, CaseIterable { case address, image, disk, router, subnet, firewall, network }

    package var kind: Kind
    /// The name under which it was created.
    package var name: String
    /// The cloud's identifier; that of an image is a value for the class option `image`.
    package var id: String
    /// False for an image that cannot be booted yet.
    package var isReady: Bool

    package init(kind: Kind, name: String, id: String, isReady: Bool = true) {
        self.kind = kind
        self.name = name
        self.id = id
        self.isReady = isReady
    }

    package var description: String { "\(kind.rawValue) \(name) (\(id))" }
}

extension ProviderError {
    /// The error of a call that needs a machine or network which the cloud does not show yet.
    static func notReady(_ subject: String) -> ProviderError { ProviderError(.uncertain, "\(subject) is not ready") }
}
