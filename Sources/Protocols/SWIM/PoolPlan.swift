package import ClusterModel

/// Assigns the cluster's nodes to gossip pools.
///
/// With several sites, each site with a gateway has its own pool, so that its failure detection does not depend on WAN
/// links. The common pool contains those gateways and the nodes of all sites without their own pool. A node in two
/// pools relays membership changes between them (bridging). The same list of nodes gives the same plan on every node.
package struct PoolPlan: Sendable, Equatable {
    /// A node of the cluster; its site and role are those of its certificate.
    package struct Node: Sendable, Hashable {
        package var node: NodeID
        package var site: SiteID
        /// Whether its role is `gateway`.
        package var isGateway: Bool

        package init(node: NodeID, site: SiteID, isGateway: Bool) {
            self.node = node
            self.site = site
            self.isGateway = isGateway
        }
    }

    /// The pool that detects this node's failure.
    package let homePool: PoolName
    /// Whether this node is a gateway in both its site's pool and the common pool.
    package let isGateway: Bool
    /// The members of each non-empty pool, in the order of the input list.
    package let members: [PoolName: [NodeID]]
    /// Whether members of the common pool are at more than one site.
    package let commonSpansSites: Bool

    /// The plan for `own` in a cluster of these nodes; `own` need not be among them.
    package init(own: Node, nodes: [Node]) {
        let all = nodes.contains { $0.node == own.node } ? nodes : nodes + [own]
        let sites = Set(all.map(\.site))
        let withGateway = sites.count > 1 ? Set(all.filter(\.isGateway).map(\.site)) : []
        func home(_ node: Node) -> PoolName { withGateway.contains(node.site) ? PoolName(node.site) : .common }
        var members: [PoolName: [NodeID]] = [:]
        var commonSites: Set<SiteID> = []
        for node in all {
            members[home(node), default: []].append(node.node)
            guard home(node) == .common || node.isGateway else { continue }
            commonSites.insert(node.site)
            if home(node) != .common { members[.common, default: []].append(node.node) }
        }
        self.homePool = home(own)
        isGateway = own.isGateway && home(own) != .common
        self.members = members
        commonSpansSites = commonSites.count > 1
    }

    /// Whether this node must bridge in place of its site's gateways, because none of them is alive.
    ///
    /// The alive member with the lowest key then joins the common pool. `view` has the members of the home pool.
    package func mustActAsBridge(own: MemberKey, view: [Member], gateways: Set<NodeID>) -> Bool {
        guard homePool != .common, !isGateway else { return false }
        let aliveMembers = view.filter { $0.status == .alive }
        guard !aliveMembers.contains(where: { gateways.contains($0.node) }) else { return false }
        return aliveMembers.map(\.key).min() == own
    }
}
