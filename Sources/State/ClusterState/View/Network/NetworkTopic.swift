package import JobModel

/// A named group of network facts; a node receives the topics that its role and its jobs require.
struct NetworkTopic: RawRepresentable, Sendable, Hashable, Codable {
    let rawValue: String

    /// The network's settings, the sites' subnets, the firewall rules and the VPN clients.
    static let settings = Self(rawValue: "settings")
    /// The gateways of all sites, and one node of each site.
    static let contacts = Self(rawValue: "contacts")
    /// The nodes of sites without a gateway, which keep their own links to other sites.
    static let borderNodes = Self(rawValue: "borderNodes")
    /// The oldest node that advertises the same address as the receiver.
    static let addressHolder = Self(rawValue: "addressHolder")
    /// The number of nodes at each site.
    static let siteSizes = Self(rawValue: "siteSizes")
    /// The network members that route for their sites.
    static let gateways = Self(rawValue: "gateways")
    /// The network members that run an ingress proxy.
    static let proxies = Self(rawValue: "proxies")
    /// All physical addresses of all nodes.
    static let nodeAddresses = Self(rawValue: "nodeAddresses")
    /// The underlay addresses that are outside the private ranges.
    static let publicUnderlays = Self(rawValue: "publicUnderlays")
    /// The containers that are not isolated.
    static let unisolated = Self(rawValue: "unisolated")
    /// The containers that have left the site from whose subnet they have their address.
    static let migrated = Self(rawValue: "migrated")
    /// The stable addresses of all services, with the addresses of their ready instances.
    static let stableAddresses = Self(rawValue: "stableAddresses")

    private static let routesPrefix = "routes/"

    /// A node's own network report and address leases.
    static func node(_ node: NodeID) -> Self { Self(rawValue: "node/\(node)") }
    /// The nodes through which another node of the site joins gossip.
    static func seeds(_ site: SiteID) -> Self { Self(rawValue: "seeds/\(site)") }
    /// The nodes that advertise an address, oldest first.
    static func advertising(_ address: String) -> Self { Self(rawValue: "advertising/\(address)") }
    /// The network members of a site.
    static func members(_ site: SiteID) -> Self { Self(rawValue: "members/\(site)") }
    /// The addresses and nodes of a site's containers.
    static func routes(_ site: SiteID) -> Self { Self(rawValue: routesPrefix + site.rawValue) }
    /// The containers of an account, or of a job that a firewall rule names.
    static func party(_ party: FirewallRule.Party) -> Self { Self(rawValue: party.description) }
    /// The addresses that an account's jobs have on manually configured bridges.
    static func bridged(_ account: AccountID) -> Self { Self(rawValue: "bridged/\(account)") }
    /// The DNS names of a user's jobs that have their own addresses.
    static func names(_ owner: UserID) -> Self { Self(rawValue: "names/\(owner)") }
    /// The DNS names of a job that a firewall rule opens to others.
    static func names(of job: FirewallRule.Party) -> Self { Self(rawValue: "opened/\(job)") }
    /// The services with routes that are restricted to a site or, with nil, unrestricted.
    static func ingress(_ site: SiteID?) -> Self { Self(rawValue: "ingress/\(site?.rawValue ?? "")") }
    /// A service that its owner's warm functions may call.
    static func service(_ name: String, of owner: UserID) -> Self { Self(rawValue: "service/\(owner)/\(name)") }

    /// Whether the topic lists other nodes' containers for routes or isolation, which the kernel keeps over a restart.
    var isRouting: Bool {
        if case .account = FirewallRule.Party(rawValue) { return true }
        return self == .unisolated || self == .stableAddresses || rawValue.hasPrefix(Self.routesPrefix)
    }
}

/// One fact of a ``NetworkTopic``.
indirect enum NetworkFact: Sendable, Codable, Equatable {
    /// The name of the fact says all.
    case present
    case table(NetworkTable)
    case policy(NetworkPolicy)
    case attachment(NetworkAttachment)
    case lease(AddressLease)
    case contact(NodeContact)
    case size(Int)
    case member(NetworkMember)
    case addresses(AddressBlock)
    case container(PlacedAddress)
    case name(NetworkName)
    case service(ServiceEndpoints)
    case stableAddress(StableAddress)
}

/// The place of a fact.
struct NetworkKey: Sendable, Hashable, Codable {
    let topic: NetworkTopic
    let name: String

    init(_ topic: NetworkTopic, _ name: some CustomStringConvertible) {
        self.topic = topic
        self.name = name.description
    }
}

/// What gossip and the links between sites need to know of a node.
package struct NodeContact: Sendable, Codable, Equatable {
    package let node: NodeID
    package let site: SiteID
    /// The `host:port` at which other agents reach the node.
    package let address: String
    /// Whether the node has the gateway role.
    package let isGateway: Bool
    /// False once it is declared lost.
    package let isLive: Bool
    /// When it first registered.
    package let joined: Timestamp

    package init(_ record: NodeRecord) {
        node = record.node
        site = record.site
        address = record.address
        isGateway = record.role == .gateway
        isLive = record.state.isLive
        joined = record.joined
    }
}

/// A bitmap of IP addresses that differ only in their last byte.
struct AddressBlock: Sendable, Codable, Equatable {
    /// The address whose last byte is zero.
    let base: IPAddress
    private var words: [UInt64] = [0, 0, 0, 0]

    private init(base: IPAddress) { self.base = base }

    static func blocks(of addresses: [IPAddress]) -> [AddressBlock] {
        var blocks: [IPAddress: AddressBlock] = [:]
        for address in addresses {
            let base = IPPrefix(address, length: 8 * (address.bytes.count - 1)).network.address
            let offset = Int(address.bytes[address.bytes.count - 1])
            blocks[base, default: AddressBlock(base: base)].words[offset / 64] |= 1 << UInt64(offset % 64)
        }
        return Array(blocks.values)
    }

    var addresses: [IPAddress] {
        (UInt8.min...UInt8.max).filter(isSet).compactMap { IPAddress(bytes: base.bytes.dropLast() + [$0]) }
    }

    func contains(_ address: IPAddress) -> Bool {
        address.bytes.dropLast() == base.bytes.dropLast() && address.bytes.last.map(isSet) == true
    }

    private func isSet(_ offset: UInt8) -> Bool {
        let word = Int(offset / 64)
        return word < words.count && words[word] >> UInt64(offset % 64) & 1 == 1
    }
}
