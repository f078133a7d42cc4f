package import ClusterModel

/// A node in the cluster's network.
package struct NetworkMember: Sendable, Hashable, Codable {
    package var node: NodeID
    package var site: SiteID
    /// The node's overlay address, in the subnet of its site.
    package var address: IPv4Address
    /// The physical address at which the nodes of its site reach it.
    package var underlay: IPAddress
    /// The node's additional public addresses, which isolated containers must not reach.
    package var publicAddresses: [IPAddress] = []
    /// Whether the node routes traffic for its site.
    ///
    /// If no node of a site has the gateway role, its first two nodes act as gateways.
    package var isGateway = false
    /// Whether other gateways should take over its traffic.
    package var isDraining = false
    /// False once it is declared lost.
    package var isLive = true

    /// The name of the VXLAN interface that connects the nodes of a site.
    package static let vxlanInterface = "godwit-site"
    /// The node's MAC address on the VXLAN, derived from its IP address so that no ARP is needed.
    package var hardwareAddress: [UInt8] { [0x02, 0x68] + address.bytes }

    /// Creates a member that is live and not a gateway.
    package init(node: NodeID, site: SiteID, address: IPv4Address, underlay: IPAddress) {
        self.node = node
        self.site = site
        self.address = address
        self.underlay = underlay
    }
}

/// A container's IP address, and the node to which it is routed.
package struct PlacedAddress: Sendable, Hashable, Codable {
    package var address: IPv4Address
    package var node: NodeID
    /// The site of that node; set in a ``NetworkPlan``.
    package var site: SiteID?
    package var job: JobID
    /// The job's name in DNS and in firewall rules.
    package var name: String
    package var owner: UserID?
    package var account: AccountID?
    /// Whether the container reaches only its ``PeerGroup`` and the internet, unless a firewall rule allows more.
    package var isIsolated = false
    /// Whether nobody may open a TCP connection to it, whatever the rules say.
    package var refusesConnections = false
    /// The one address that is exempt from ``refusesConnections``: the client of a remote GPU's server.
    package var soleClient: IPv4Address?
    /// The TCP ports behind a route's login, which accept only nodes and the owner's containers.
    @OmitEmpty package var loginPorts: [Int] = []
    /// Whether the container is still migrating to that node.
    package var isMigratingIn = false

    package init(address: IPv4Address, node: NodeID, job: JobID, name: String) {
        self.address = address
        self.node = node
        self.job = job
        self.name = name
    }
}

/// The isolated containers that may connect to each other without a firewall rule.
package struct PeerGroup: Sendable, Hashable {
    package let account: AccountID
    /// The one user whose containers these are; nil for those of all members.
    package let user: UserID?

    package init(account: AccountID, user: UserID?) {
        self.account = account
        self.user = user
    }

    /// Whether a container belongs to the group.
    ///
    /// A leader of an earlier release names no owners of other nodes' containers. Only the account counts then.
    package func includes(_ container: PlacedAddress) -> Bool {
        container.account == account && (user == nil || container.owner == nil || container.owner == user)
    }
}

/// The input from which one node's interfaces and routes are computed.
package struct NetworkPlan: Sendable, Equatable {
    package var settings: NetworkSettings
    /// The networks of all sites, sorted by site name.
    package var sites: [SiteNetwork]
    /// At least the nodes of this site and the gateways of all sites, sorted by name.
    package var members: [NetworkMember]
    /// This node.
    package var localMember: NetworkMember
    /// At least the containers that concern this node's routes or firewall, sorted by address.
    package var containers: [PlacedAddress]
    /// The stable addresses of all services, sorted.
    package var services: [StableAddress] = []
    /// The owners and accounts of at least the stable addresses that concern this node's firewall, sorted by address.
    ///
    /// While a service has no instance, the firewall judges its stable address as it would an instance's.
    package var serviceOwners: [PlacedAddress] = []
    /// The VPN clients of all gateways, sorted by name.
    package var vpnClients: [VPNClient] = []
    /// The underlay addresses of all nodes that are outside the private ranges.
    package var publicUnderlays: Set<IPAddress> = []
    /// All physical addresses of all nodes that are outside the private ranges.
    package var publicAddresses: Set<IPAddress> = []
    /// Whether the security setting `privacy` is enforced.
    package var isPrivate = false
    /// The accounts whose members' containers may connect to each other.
    package var sharingAccounts: Set<AccountID> = []
    /// Whether it comes from a stored view, which may be older than the kernel's firewall and routes.
    package var mayBeOutdated = false

    /// Nil while the network is off, or the node has no address in it.
    package init?(of node: NodeID, _ table: NetworkTable, members: [NetworkMember], containers: [PlacedAddress]) {
        guard let settings = table.settings, let own = members.first(where: { $0.node == node }) else { return nil }
        self.settings = settings
        sites = table.sites
        self.members = members
        self.localMember = own
        self.containers = containers.sorted { $0.address < $1.address }
    }

    /// The addresses of a site.
    package func site(_ site: SiteID) -> SiteNetwork? { sites.first { $0.site == site } }

    /// The nodes of a site.
    package func members(of site: SiteID) -> [NetworkMember] { members.filter { $0.site == site } }

    /// The gateways of a site.
    package func gateways(of site: SiteID) -> [NetworkMember] { members(of: site).filter(\.isGateway) }

    /// The prefixes that are routed through a site's gateways.
    ///
    /// These are its subnet, its LANs, its VPN clients, and the containers that have migrated there.
    package func prefixes(of name: SiteID) -> [IPPrefix] {
        guard let site = site(name) else { return [] }
        let nodes = Set(members(of: name).map(\.node))
        let moved = containers.filter { !site.subnet.contains($0.address) && $0.site == name }
        return settings.dualStack(site.subnet) + site.lans + moved.flatMap { settings.dualStack($0.address) }
            + vpnClients.filter { nodes.contains($0.entrance.node) }.flatMap { settings.dualStack($0.address) }
    }

    /// All networks in which containers, nodes and VPN clients have addresses.
    package var containerNetworks: [IPPrefix] {
        let outside = sites.map(\.subnet).filter { !settings.range.contains($0.address) }
        return ([settings.range] + outside).map { IPPrefix($0) } + [settings.range6]
    }
}
