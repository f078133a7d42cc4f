package import ClusterModel

/// Decides to which nodes a node opens links.
///
/// Every node dials the gateways of its own site. Gateways, and the nodes of sites that have no gateway, also dial
/// other sites. A peer to which there is no route yet is always dialled, so two sites become connected whenever some
/// chain of links between them is possible.
package struct DialPlan: Sendable {
    /// With this many links to other sites, a node dials only nodes to which it has no route.
    private static let sufficientLinks = (gateway: 16, worker: 2)

    private let sitesWithGateway: Set<SiteID>
    /// The nodes that dial other sites: gateways, and the nodes of sites that have no gateway.
    private let borderNodes: [OverlayNode]
    /// Whether the cluster needs links at all, which is the case if it has a gateway and at least two sites.
    package let needsLinks: Bool

    /// `overlayNodes` must contain all known nodes, including this one.
    package init(_ overlayNodes: [OverlayNode]) {
        let sites = Set(overlayNodes.filter(\.isGateway).map(\.site))
        sitesWithGateway = sites
        borderNodes = overlayNodes.filter { $0.isGateway || !sites.contains($0.site) }
        needsLinks = !sites.isEmpty && overlayNodes.contains { $0.site != overlayNodes[0].site }
    }

    /// Whether a node connects to other sites directly, rather than through a gateway of its site.
    package func dialsOtherSites(_ own: OverlayNode) -> Bool { own.isGateway || !sitesWithGateway.contains(own.site) }

    /// Whether a node has fewer than `sufficientLinks` links to other sites.
    package func wantsMoreLinks(_ own: OverlayNode, linked: Set<OverlayNode>) -> Bool {
        linked.count { $0.site != own.site }
            < (own.isGateway ? Self.sufficientLinks.gateway : Self.sufficientLinks.worker)
    }

    /// The nodes that a node should dial now.
    package func nodesToDial(
        from own: OverlayNode,
        linked: Set<OverlayNode>,
        hasRoute: (NodeID) -> Bool
    ) -> [OverlayNode] {
        let dialsOtherSites = dialsOtherSites(own)
        let wantsMoreLinks = wantsMoreLinks(own, linked: linked)
        return borderNodes.filter { other in
            guard other.node != own.node, !linked.contains(other) else { return false }
            if other.site == own.site { return other.isGateway }
            guard dialsOtherSites, own.isGateway || other.isGateway else { return false }
            return wantsMoreLinks && other.isGateway || !hasRoute(other.node)
        }
    }

    /// The backoff after failed connections, which stays short while there is no other route to the node.
    package static func backoff(afterFailures count: Int, hasRoute: Bool) -> Duration {
        Backoff(first: .milliseconds(100), maximum: .seconds(hasRoute ? 30 : 1)).delay(attempt: count + 1)
    }
}
