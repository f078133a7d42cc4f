package import ClusterModel

/// A node of the overlay, with the site and role from its certificate.
package struct OverlayNode: Sendable, Hashable {
    package let node: NodeID
    package let site: SiteID
    /// Whether its certificate has the role of a gateway.
    package let isGateway: Bool

    package init(_ node: NodeID, site: SiteID, isGateway: Bool) {
        self.node = node
        self.site = site
        self.isGateway = isGateway
    }
}

/// The nodes that a stream passes through, including both ends.
package struct SourceRoute: Sendable, Equatable {
    /// The most nodes on a route.
    package static let nodeLimit = 32

    package var overlayNodes: [OverlayNode]
    /// The sum of the round trips of its links.
    package var roundTrip = Duration.zero
    var cost = Duration.zero

    /// The IDs of the nodes on the route.
    package var nodes: [NodeID] { overlayNodes.map(\.node) }
}

/// The link-state database for streams between sites, built from each node's advertised links (its advert).
package struct LinkMap: Sendable {
    /// A fixed cost added to each hop's round trip, so that measurement noise does not cause detours.
    private static let hopCost = Duration.milliseconds(5)
    private static let avoidanceCost = Duration.seconds(60)

    /// The cluster's members, according to this node's copy of the replicated state.
    package var members: [NodeID: OverlayNode] = [:]
    private var adverts: [NodeID: (overlayNode: OverlayNode, sequence: UInt64, links: [NodeID: Duration])] = [:]

    package init() {}

    /// Whether this sequence number is newer than the node's stored advert.
    package func isNewer(_ sequence: UInt64, of node: NodeID) -> Bool { sequence > adverts[node]?.sequence ?? 0 }

    /// Records a node's links with their round trips, unless the stored advert is at least as new.
    package mutating func applyAdvert(_ links: [NodeID: Duration], of overlayNode: OverlayNode, sequence: UInt64) {
        if isNewer(sequence, of: overlayNode.node) { adverts[overlayNode.node] = (overlayNode, sequence, links) }
    }

    /// Removes a node's advert.
    package mutating func forget(_ node: NodeID) { adverts[node] = nil }

    /// The members, and all other nodes that have sent an advert.
    package var overlayNodes: [OverlayNode] {
        members.merging(adverts.mapValues(\.overlayNode)) { first, _ in first }.values.sorted { $0.node < $1.node }
    }

    /// Looks up a node among the cluster's members, and then among the senders of adverts.
    package func overlayNode(_ node: NodeID) -> OverlayNode? { members[node] ?? adverts[node]?.overlayNode }

    /// The round trip of a link; nil if the adverts do not confirm the link.
    ///
    /// Both ends must advertise it, except that a gateway's advert is enough for the workers of its own site.
    package func roundTrip(from one: OverlayNode, to other: OverlayNode) -> Duration? {
        let forward = adverts[one.node]?.links[other.node]
        let reverse = adverts[other.node]?.links[one.node]
        guard one.isGateway || other.isGateway else { return nil }
        if let forward, let reverse { return max(forward, reverse) }
        guard one.site == other.site else { return nil }
        if !other.isGateway { return forward }
        return !one.isGateway && adverts[one.node] == nil ? reverse : nil
    }

    /// Whether all links of a route are still there.
    package func isIntact(_ route: SourceRoute) -> Bool {
        zip(route.overlayNodes, route.overlayNodes.dropFirst()).allSatisfy { roundTrip(from: $0, to: $1) != nil }
    }

    /// The fastest route to each reachable node.
    ///
    /// A route uses `avoided` nodes only if there is no alternative.
    package func routes(from origin: OverlayNode, avoiding avoided: Set<NodeID> = []) -> [NodeID: SourceRoute] {
        var routes = [origin.node: SourceRoute(overlayNodes: [origin])]
        var waiting = [origin][...]
        // Bellman-Ford with a queue; routes have few hops, so few nodes are visited twice.
        while let last = waiting.popFirst() {
            guard let route = routes[last.node], route.overlayNodes.count < SourceRoute.nodeLimit else { continue }
            let penalty = Self.hopCost + (avoided.contains(last.node) ? Self.avoidanceCost : .zero)
            for node in adverts[last.node]?.links.keys.sorted() ?? adverts.keys.sorted() {
                let next = overlayNode(node) ?? OverlayNode(node, site: last.site, isGateway: false)
                guard let time = roundTrip(from: last, to: next) else { continue }
                let cost = route.cost + penalty + time
                if let known = routes[node], known.cost <= cost { continue }
                routes[node] = SourceRoute(
                    overlayNodes: route.overlayNodes + [next],
                    roundTrip: route.roundTrip + time,
                    cost: cost
                )
                if next.isGateway { waiting.append(next) }
            }
        }
        return routes
    }
}
