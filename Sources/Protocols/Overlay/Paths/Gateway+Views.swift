package import ClusterModel

// Routes and problems, as the CLI shows them.

extension Gateway {
    /// The route of packets to a site.
    package struct SiteRoute: Sendable {
        /// The gateways on the path; empty if the site is unreachable.
        package let path: [NodeID]
        package let roundTrip: Duration
        /// When the path last changed; nil if the site has never had a path.
        package let since: Duration?
        /// The number of path changes since the agent started.
        package let changeCount: Int
        /// Explains why this path was chosen or, if the site is unreachable, how to fix that.
        package let explanation: String
    }

    /// How long a fault must last before it is reported.
    package static let reportDelay = Duration.seconds(3)

    /// The state of the link to each other gateway, as measured at this gateway.
    package var links: [(node: NodeID, site: SiteID, link: ProbedLink)] { peers.map { ($0.node, $0.site, $0.link) } }

    /// The path in use, and the reason for it.
    package func route(to site: SiteID) -> SiteRoute {
        let exit = egresses[site]
        let path = egresses[site]?.path ?? []
        return SiteRoute(
            path: path,
            roundTrip: map.measure(path).roundTrip,
            since: exit?.since,
            changeCount: max(0, exit?.changeCount ?? 0),
            explanation: path.isEmpty ? unreachableReason(to: site) : reason(for: path, to: site)
        )
    }

    private func reason(for path: [NodeID], to site: SiteID) -> String {
        let siteGateways = peers.filter { $0.site == site }
        guard let cost = map.cost(path), let end = siteGateways.first(where: { $0.node == path.last }) else {
            return "One of its links has just failed."
        }
        if cost >= PathMap.lastResortCost { return "It passes a drained gateway, because there is no other path." }
        let others = siteGateways.filter { readyTunnel(to: $0) != nil }.compactMap { shortestPaths?[$0.node] }
        if let better = others.first(where: { map.cost($0) ?? .max < cost - 1000 }) {
            let names = better.map(\.rawValue).joined(separator: " > ")
            guard end.avoided.links.isEmpty else { return "\(names) is shorter, but has dropped packets recently." }
            return "It is kept until \(names) (\(Self.text(map.measure(better).roundTrip))) is 10 % better for 3 s."
        }
        let drained = siteGateways.filter(\.advert.isDraining).map { " \($0.node) is drained." }.joined()
        guard path.count > 2 else { return "The direct link is the shortest." + drained }
        let direct = map.measure([node, end.node])
        let fault =
            if end.link.state != .up {
                "is \(end.link.state.rawValue)"
            } else if direct.lostPerMille > PathMap.toleratedPerMille {
                "loses \(direct.lostPerMille / 10) %"
            } else { "takes \(Self.text(direct.roundTrip))" }
        return "It is the shortest: the direct link \(fault)." + drained
    }

    private static func text(_ time: Duration) -> String { "\((time.inSeconds * 1000).text(decimals: 1)) ms" }

    private func unreachableReason(to other: SiteID) -> String {
        let siteGateways = peers.filter { $0.site == other && !$0.advert.keys.isEmpty }
        guard let first = siteGateways.first(where: { $0.link.hop != nil }) ?? siteGateways.first else {
            return
                "No gateway there has published its key: see `godwit site show \(other)`, and `godwitd doctor` on them."
        }
        if let peer = siteGateways.first(where: { !$0.path.isEmpty }) { return packetLossMessage(peer) }
        if let peer = siteGateways.first(where: { $0.link.state == .oneWay }) { return oneWayMessage(peer) }
        let endpoint = first.link.hop?.endpoint ?? first.advert.endpoints.first
        return "Nothing comes from its gateways. If they run, a firewall seems to block UDP port "
            + "\(endpoint?.port ?? first.advert.port) of \(endpoint?.address.description ?? first.node.rawValue): allow it "
            + "outgoing at site \(site) and incoming at site \(other), or port \(advert.port) the other way."
    }

    private func oneWayMessage(_ peer: Peer) -> String {
        "Gateway \(node) hears \(peer.node), but is not heard. A firewall seems to block UDP from port \(advert.port) to "
            + "\(peer.link.hop?.endpoint.description ?? ""): allow it outgoing at site \(site) and incoming at site \(peer.site)."
    }

    private func packetLossMessage(_ peer: Peer) -> String {
        "Probes get from \(node) to \(peer.node), but packets do not. The firewalls of the gateways must accept ICMPv6 echo "
            + "on the interfaces gwt*, and those of relays must forward UDP from their tunnel port."
    }

    /// Describes the problems of links and tunnels, using `date` to format times.
    package func problems(now: Duration, date: (Duration) -> String) -> [String] {
        peers.flatMap { peer in
            let link = peer.link
            let age = now - peer.link.since
            var lines: [String] = []
            // If the site has no path at all, `route(to:)` reports the cause.
            if egresses[peer.site]?.tunnel != nil || peer.site == site {
                if link.state == .oneWay, age > Self.reportDelay { lines.append(oneWayMessage(peer)) }
                if dropsPackets(peer) { lines.append(packetLossMessage(peer)) }
            }
            if link.state == .silent, link.roundTrip != nil, node < peer.node, readyTunnel(to: peer) != nil,
                age > Self.reportDelay, age < .seconds(3600), let endpoint = link.hop?.endpoint
            {
                lines.append(
                    "The link from \(peer.node) to \(node) is silent since \(date(link.since)), so packets take a detour. "
                        + "Check the network, and the firewalls for UDP from and to \(endpoint)."
                )
            }
            if link.state == .up, link.loss >= 0.03 {
                lines.append(
                    "The link from \(peer.node) (site \(peer.site)) to \(node) (site \(site)) loses "
                        + "\(Int(link.loss * 100)) % of its packets. `godwit site links` shows all links."
                )
            }
            if node < peer.node, let id = readyTunnel(to: peer), tunnels[id]?.unansweredEchoes.large ?? 0 >= 8 {
                lines.append(
                    "Large packets are lost between \(node) and \(peer.node). Allow IP fragments on that link, or give "
                        + "the network a smaller `--mtu`."
                )
            }
            return lines
        }
    }
}
