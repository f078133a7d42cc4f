package import ClusterModel

/// Decides to which nodes a node opens links.
///
/// Every node dials the gateways of its site. Gateways, and the nodes of sites without one, also dial other sites. A
/// node without a route is always tried, so sites connect whenever any chain of links is possible.
package struct DialPlan: Sendable {
    /// With this many links to other sites, a node dials only nodes to which it has no route.
    private static let sufficientLinks = (gateway: 16, worker: 2)

    private let withGateway: Set<SiteID>
    /// Gateways, and the nodes of sites that have none.
    private let outward: [Station]
    /// Whether the cluster has any use for links: a second site and a gateway.
    package let needsLinks: Bool

    /// `stations` must contain all known nodes, including this one.
    package init(_ stations: [Station]) {
        let sites = Set(stations.filter(\.isGateway).map(\.site))
        withGateway = sites
        outward = stations.filter { $0.isGateway || !sites.contains($0.site) }
        needsLinks = !sites.isEmpty && stations.contains { $0.site != stations[0].site }
    }

    /// Whether a node has links to other sites itself.
    package func isOutward(_ own: Station) -> Bool { own.isGateway || !withGateway.contains(own.site) }

    /// Whether a node has fewer than `sufficientLinks` links to other sites.
    package func wantsMoreLinks(_ own: Station, linked: Set<Station>) -> Bool {
        linked.count { $0.site != own.site }
            < (own.isGateway ? Self.sufficientLinks.gateway : Self.sufficientLinks.worker)
    }

    /// The nodes that a node should dial now.
    package func wanted(by own: Station, linked: Set<Station>, hasRoute: (NodeID) -> Bool) -> [Station] {
        let isOutward = isOutward(own)
        let wantsMoreLinks = wantsMoreLinks(own, linked: linked)
        return outward.filter { other in
            guard other.node != own.node, !linked.contains(other) else { return false }
            if other.site == own.site { return other.isGateway }
            guard isOutward, own.isGateway || other.isGateway else { return false }
            return wantsMoreLinks && other.isGateway || !hasRoute(other.node)
        }
    }

    /// The backoff after failed connections, which stays short while there is no other route to the node.
    package static func pause(afterFailures count: Int, hasRoute: Bool) -> Duration {
        Backoff(first: .milliseconds(100), maximum: .seconds(hasRoute ? 30 : 1)).delay(attempt: count + 1)
    }
}
