package import ClusterModel

/// The settings of the cluster network.
package struct NetworkSettings: Sendable, Codable, Equatable {
    /// The port at ``gateway`` to which the DNS queries of isolated containers are redirected.
    package static let isolatedDNSPort: UInt16 = 7453
    /// The ports at ``gateway`` of the DNS servers that each answer one user's or one stack's containers.
    ///
    /// They lie above Linux's ephemeral ports.
    package static let scopedDNSPorts: ClosedRange<UInt16> = 61001...62000

    /// The IPv4 range, divided into blocks: the first for the cluster itself, and one for each site.
    ///
    /// The default is 10.208.0.0/12.
    package var range = IPv4Prefix(IPv4Address(rawValue: 0x0AD0_0000), length: 12)
    /// The 96-bit prefix that forms an IPv6 address together with an IPv4 address.
    package var range6: IPPrefix
    /// The MTU of containers and tunnels; the default fits WireGuard over IPv6 on a link with an MTU of 1500.
    package var mtu = 1420

    package init() {
        guard let prefix = IPPrefix("fd67:6f64:7769::/96") else { preconditionFailure("the default is a prefix") }
        range6 = prefix
    }

    /// The default gateway of containers, which is the same on every node.
    package var gateway: IPv4Address { IPv4Address(rawValue: range.address.rawValue + 1) }

    /// The lower half of the first block, which holds ``gateway`` and then ``stableAddresses``.
    package var stableAddressBlock: IPv4Prefix { IPv4Prefix(range.address, length: blockLength + 1) }

    /// The stable addresses of services.
    package var stableAddresses: IPv4Range {
        IPv4Range(IPv4Address(rawValue: gateway.rawValue + 1), stableAddressBlock.last)
    }

    /// ``stableAddresses`` as networks, for sets that must not include ``gateway``.
    package var stableAddressPrefixes: [IPPrefix] {
        (stableAddressBlock.length + 1...31).map { length in
            IPPrefix(
                IPv4Prefix(IPv4Address(rawValue: range.address.rawValue + (1 << UInt32(32 - length))), length: length)
            )
        }
    }

    /// The stable address at a position; nil if the range is too small for it.
    package func stableAddress(at index: Int) -> IPv4Address? {
        guard (0..<stableAddresses.count).contains(index) else { return nil }
        return IPv4Address(rawValue: stableAddresses.first.rawValue + UInt32(index))
    }

    /// The addresses of VPN clients: the upper half of the first block.
    package var vpnClientRange: IPv4Prefix { IPv4Prefix(block(0).last, length: blockLength + 1).network }

    /// The IPv6 address that corresponds to an IPv4 address.
    package func ipv6(_ address: IPv4Address) -> IPAddress { range6.embedding(address) }

    /// An IPv4 network together with its corresponding IPv6 network.
    package func dualStack(_ prefix: IPv4Prefix) -> [IPPrefix] {
        [IPPrefix(prefix), IPPrefix(ipv6(prefix.address), length: 96 + prefix.length)]
    }

    /// An IPv4 address together with its corresponding IPv6 address.
    package func dualStack(_ address: IPv4Address) -> [IPPrefix] { dualStack(IPv4Prefix(address, length: 32)) }

    /// The network configuration of a container with this address.
    package func network(ofContainer address: IPv4Prefix) -> ContainerNetwork {
        var network = ContainerNetwork(address: address, gateway: gateway)
        network.routed = RoutedNetwork(mtu: mtu, range6: range6)
        return network
    }

    private var blockLength: Int { min(24, range.length + 8) }
    var blockCount: Int { 1 << (blockLength - range.length) }

    func block(_ index: Int) -> IPv4Prefix {
        let offset = UInt32(index) << (32 - blockLength)
        return IPv4Prefix(IPv4Address(rawValue: range.address.rawValue + offset), length: blockLength)
    }
}

extension NetworkTable {
    private static let defaultStableAddressCount = NetworkSettings().stableAddresses.count

    /// How many stable addresses there are, or would be with the default range while the network is disabled.
    package var stableAddressCount: Int { settings?.stableAddresses.count ?? Self.defaultStableAddressCount }
}

/// The addresses of one site.
package struct SiteNetwork: Sendable, Codable, Equatable {
    package var site: SiteID
    /// The site's subnet: three quarters for containers that start here, and the last quarter for nodes.
    package var subnet: IPv4Prefix
    /// The site's LANs, which contain its machines outside the cluster.
    package var lans: [IPPrefix] = []
    /// The floating addresses through which machines in ``lans`` reach the cluster; one gateway holds them at a time.
    package var gatewayAddresses: [IPAddress] = []

    /// The floating address through which workers reach other sites; it moves with `gatewayAddresses`.
    package var router: IPv4Address { IPv4Address(rawValue: subnet.last.rawValue - 1) }

    /// The addresses for containers.
    package var containerRange: IPv4Range {
        let first = subnet.address.rawValue
        return IPv4Range(IPv4Address(rawValue: first + 1), IPv4Address(rawValue: first + 3 * quarter - 1))
    }

    /// The addresses for nodes.
    var nodeRange: IPv4Prefix { IPv4Prefix(subnet.last, length: subnet.length + 2).network }

    private var quarter: UInt32 { 1 << (30 - subnet.length) }
    var nodeLimit: Int { Int(quarter) - 3 }

    /// The address of the node that has this number within the site.
    package func address(ofNode index: Int) -> IPv4Address {
        IPv4Address(rawValue: containerRange.last.rawValue + 2 + UInt32(index))
    }
}

/// A node's report on its part of the cluster network.
package struct NetworkReport: Sendable, Codable, Equatable {
    /// The maximum number of `problems`, and the maximum length of each in characters.
    package static let limits = (count: 8, length: 500)
    static let addressLimit = 32

    package var node: NodeID
    package var site: SiteID
    /// The physical address at which the other nodes of the site reach this node.
    package var underlay: IPAddress
    /// The node's additional public addresses, which isolated containers must not reach.
    @OmitEmpty package private(set) var publicAddresses: [IPAddress] = []
    /// Whether the node can attach containers to the cluster network.
    package var isReady = false
    /// The node's network problems, replicated so that `godwit status` shows them on any agent.
    package var problems: [String] = []

    /// Creates the report of a node that is not ready yet.
    package init(node: NodeID, site: SiteID, underlay: IPAddress) {
        self.node = node
        self.site = site
        self.underlay = underlay
    }

    /// Stores the public addresses among those of the node's interfaces, up to `addressLimit`.
    package mutating func setPublicAddresses(among all: [IPAddress]) {
        let found = all.filter { address in
            address != underlay && !Firewall.privateNetworks.contains { $0.contains(address) }
        }
        publicAddresses = Array(found.prefix(Self.addressLimit))
    }
}

/// A node that has an address in the network.
package struct NetworkAttachment: Sendable, Codable, Equatable {
    /// The node's index within its site, from which its address is derived.
    package var index: Int
    /// The node's latest report.
    package var report: NetworkReport
}
