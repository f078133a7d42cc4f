import ClusterModel
import ClusterState
import Tunnels

/// Creates a node's bridge, its VXLAN to the other nodes of the site, and the routes between them.
struct SiteInterfaces {
    private let kernel: any KernelNetwork
    /// The interfaces for floating addresses; the first is the VXLAN.
    private(set) var floatingInterfaces: [FloatingInterface] = []
    /// Problems that did not prevent creating the interfaces.
    private(set) var problems: [String] = []
    /// Whether none of the machine's own routes overlaps the site's subnet.
    private(set) var isSubnetFree = true

    init(_ kernel: any KernelNetwork) { self.kernel = kernel }

    /// Throws if the plan's addresses or interface names are already in use on this machine.
    func requireNoConflicts(for plan: NetworkPlan) throws {
        // Refuse to take an address in one of the machine's own networks, where it may belong to the machine's router.
        let taken = [plan.settings.gateway, plan.localMember.address].flatMap { plan.settings.dualStack($0) }
        for (prefix, sentence) in plan.collisions(with: try kernel.machineRoutes()) {
            if taken.contains(where: prefix.overlaps) { throw NetworkProblem(sentence) }
        }
        // Interface names are fixed, so only one agent can use a network namespace.
        guard let bridge = try kernel.link(NetworkNames.bridge), bridge.isManaged, let owner = bridge.alias,
            owner != plan.localMember.node.rawValue
        else { return }
        throw NetworkProblem(
            "The machine's interfaces belong to node \(owner). If that node is gone, run `ip link delete group \(SystemNetwork.mark)`."
        )
    }

    /// Configures everything that does not depend on where containers run.
    mutating func configure(_ plan: NetworkPlan) throws {
        let settings = plan.settings
        let own = plan.localMember
        let bridge = NetworkNames.bridge
        let site = NetworkNames.site
        try kernel.ensureLink(bridge, .bridge, mtu: settings.mtu, hardwareAddress: RoutedNetwork.hardwareAddress)
        if try kernel.link(bridge)?.alias == nil {
            try kernel.bringUpLink(bridge, mtu: settings.mtu, alias: own.node.rawValue)
        }
        try kernel.setAddresses(settings.dualStack(settings.gateway).map(\.address), on: bridge)
        for family in ["ipv4", "ipv6"] {
            // Resolve the address of a migrating container every 40 ms, for ten seconds.
            try kernel.setSysctl("\(family)/neigh/\(bridge)/retrans_time_ms", to: "40")
            try kernel.setSysctl("\(family)/neigh/\(bridge)/mcast_solicit", to: "250")
        }
        let vxlan = LinkKind.vxlan(local: own.underlay, port: NetworkNames.port)
        try kernel.ensureLink(site, vxlan, mtu: settings.mtu, hardwareAddress: own.hardwareAddress)
        try kernel.setAddresses(settings.dualStack(own.address).map(\.address), on: site)
        try kernel.setVXLANEndpoints(plan.forwardingEntries, on: site)
        try kernel.setNeighbours(plan.siteNeighbours, on: site)

        let routes = try kernel.machineRoutes()
        let collisions = plan.collisions(with: routes)
        try kernel.setRules(plan.rules.union(collisions.map { .except($0.prefix) }))
        problems = collisions.prefix(3).map(\.sentence)
        isSubnetFree = !collisions.contains { plan.site(own.site)?.claims[0].prefix.overlaps($0.prefix) == true }
        if let other = plan.gateways(of: own.site).first(where: { $0.underlay.isIPv6 != own.underlay.isIPv6 }) {
            problems.append(
                "It is at \(own.underlay) and \(other.node) at \(other.underlay). Set cluster.advertise to one address family."
            )
        }
        try makeFloatingInterfaces(plan, routes)
    }

    func applyRoutes(_ plan: NetworkPlan) throws {
        try kernel.setNeighbours(plan.bridgeNeighbours, on: NetworkNames.bridge)
        try kernel.setRoutes(plan.siteRoutes, of: .site)
    }

    private mutating func makeFloatingInterfaces(_ plan: NetworkPlan, _ routes: [KernelRoute]) throws {
        guard let site = plan.site(plan.localMember.site) else { return }
        let router = plan.localMember.isGateway ? plan.settings.dualStack(site.router).map(\.address) : []
        floatingInterfaces = [
            FloatingInterface(
                link: NetworkNames.site,
                hardwareAddress: plan.localMember.hardwareAddress,
                addresses: router
            )
        ]
        for (number, address) in site.gatewayAddresses.enumerated() where plan.localMember.isGateway {
            do {
                floatingInterfaces.append(
                    try floatingInterface(address, named: NetworkNames.lanPrefix + "\(number)", plan, routes)
                )
            } catch {
                problems.append("It cannot hold the gateway address \(address). \(error)")
            }
        }
        for link in try kernel.links() where link.name.hasPrefix(NetworkNames.lanPrefix) {
            if !floatingInterfaces.contains(where: { $0.link == link.name }) { try kernel.removeLink(link.name) }
        }
    }

    /// Creates a macvlan on the LAN for a floating address, so that the machine's own interface stays unchanged.
    private func floatingInterface(
        _ address: IPAddress,
        named name: String,
        _ plan: NetworkPlan,
        _ routes: [KernelRoute]
    ) throws -> FloatingInterface {
        let onLink = routes.filter { $0.via == nil && $0.prefix.contains(address) }
        guard let device = onLink.max(by: { $0.prefix.length < $1.prefix.length })?.device,
            let parent = try kernel.link(device)
        else { throw NetworkProblem("Give the machine an address of its own in that LAN.") }
        try kernel.ensureLink(name, .macvlan(parent: parent.index), mtu: parent.mtu)
        // The reverse path filter drops all packets to an interface without an address, so give it one that also
        // remains during a failover.
        try kernel.setAddresses([IPAddress(plan.localMember.address)], on: name)
        guard let link = try kernel.link(name) else {
            throw NetworkProblem("Another program has removed the interface \(name).")
        }
        return FloatingInterface(link: name, hardwareAddress: link.hardwareAddress, addresses: [address])
    }
}
