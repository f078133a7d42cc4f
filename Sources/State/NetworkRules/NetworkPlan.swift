package import ClusterModel

/// A node in the cluster's network.
package struct NetworkMember: Sendable, Hashable {
    package var node: NodeID
    package var site: SiteID
    /// In the subnet of its site.
    package var address: IPv4Address
    /// Where the nodes of its site reach it.
    package var underlay: IPAddress
    /// See ``NetworkReport/publicAddresses``.
    package var publicAddresses: [IPAddress] = []
    /// Whether it carries its site's packets: by its role, or as one of the first two nodes of a site without such.
    package var isGateway = false
    /// Whether others are to take over what it carries.
    package var isDraining = false
    /// False once it is declared lost.
    package var isLive = true

    /// The VXLAN between the nodes of a site.
    package static let link = "godwit-site"
    /// On that link; it follows from the address, so nobody asks for it.
    package var hardwareAddress: [UInt8] { [0x02, 0x68] + address.bytes }

    /// A live worker.
    package init(node: NodeID, site: SiteID, address: IPv4Address, underlay: IPAddress) {
        self.node = node
        self.site = site
        self.address = address
        self.underlay = underlay
    }
}

/// Where the address of a container is.
package struct PlacedAddress: Sendable, Hashable {
    package var address: IPv4Address
    package var node: NodeID
    package var job: JobID
    /// The job's.
    package var name: String
    /// The job's.
    package var owner: UserID?
    /// The job's.
    package var account: AccountID?
    /// Whether it reaches only its account's containers and the internet, unless a rule allows more.
    package var isIsolated = false
    /// Whether nobody may open a TCP connection to it, whatever the rules say.
    package var refusesConnections = false
    /// Whether the container is still on its way there.
    package var isArriving = false

    /// Of a container that is there.
    package init(address: IPv4Address, node: NodeID, job: JobID, name: String) {
        self.address = address
        self.node = node
        self.job = job
        self.name = name
    }
}

/// All that one node's interfaces and routes follow from.
package struct NetworkPlan: Sendable, Equatable {
    package var settings: NetworkSettings
    /// By name.
    package var sites: [SiteNetwork]
    /// Of all sites, by name.
    package var members: [NetworkMember]
    /// This node.
    package var own: NetworkMember
    /// Of all sites, by address.
    package var containers: [PlacedAddress]
    /// Of all gateways, by name.
    package var guests: [VPNClient] = []

    /// Nil while the network is off, or the node has no address in it.
    package init?(of node: NodeID, _ table: NetworkTable, members: [NetworkMember], containers: [PlacedAddress]) {
        guard let settings = table.settings, let own = members.first(where: { $0.node == node }) else { return nil }
        self.settings = settings
        sites = table.sites
        self.members = members
        self.own = own
        self.containers = containers.sorted { $0.address < $1.address }
    }

    /// The addresses of a site.
    package func site(_ site: SiteID) -> SiteNetwork? { sites.first { $0.site == site } }

    /// The nodes of a site.
    package func members(of site: SiteID) -> [NetworkMember] { members.filter { $0.site == site } }

    /// Those of them that carry its packets.
    package func gateways(of site: SiteID) -> [NetworkMember] { members(of: site).filter(\.isGateway) }

    /// What is reached through a site's gateways: its subnet, LANs and guests, and containers that have moved there.
    package func prefixes(of name: SiteID) -> [IPPrefix] {
        guard let site = site(name) else { return [] }
        let nodes = Set(members(of: name).map(\.node))
        let moved = containers.filter { !site.subnet.contains($0.address) && nodes.contains($0.node) }
        return settings.both(site.subnet) + site.lans + moved.flatMap { settings.both($0.address) }
            + guests.filter { nodes.contains($0.entrance.node) }.flatMap { settings.both($0.address) }
    }

    /// The ranges, and the subnets outside them: all that containers, nodes and guests have.
    package var containerNetworks: [IPPrefix] {
        let outside = sites.map(\.subnet).filter { !settings.range.contains($0.address) }
        return ([settings.range] + outside).map { IPPrefix($0) } + [settings.range6]
    }
}
