import AgentConfiguration
import ClusterModel
import Overlay
import Synchronization

// Diagnoses of missing links and of clock skew, for `godwit status` and the log.

extension Relay {
    /// The largest clock skew, in seconds, that is not reported.
    private static let clockTolerance = 2.0

    /// The reasons why this agent cannot link to its seed addresses (`cluster.join`) to find its cluster.
    package nonisolated var seedProblems: [String] { shared.withLock { $0.seedProblems } }

    func advice(_ failure: DialFailure, to site: SiteID?) -> String {
        guard let blocked = failure.blockedAddress else { return "\(failure)." }
        return "\(failure). "
            + Self.firewallAdvice(blocked, from: localNode.site, to: blocked == settings.proxy ? localNode.site : site)
    }

    private static func firewallAdvice(_ address: PeerAddress, from: SiteID, to: SiteID?) -> String {
        let direction =
            from == to
            ? "within site \(from)" : "outgoing at site \(from) and incoming \(to.map { "at site \($0)" } ?? "there")"
        return "A firewall rule seems to be missing: allow TCP port \(address.port ?? PeerAddress.standardPort) of "
            + "\(address.host), \(direction). If the rule exists, a machine or the network is down."
    }

    /// The advice for when site `natSite` may be behind NAT, so that no firewall rule could make it reachable.
    private static func natRemedy(for natSite: SiteID, joining publicSite: SiteID) -> String {
        "If site \(natSite) is behind NAT, it must dial out: its `cluster.join` must name a gateway of site \(publicSite) at "
            + "an address that it can reach. `godwit node invite --site \(publicSite) --role gateway` adds a gateway."
    }

    /// Why a worker that has reached only workers of another site may never hear from the leader.
    var missingGatewayProblem: String? {
        guard !localNode.isGateway, !linkedNodes.contains(where: { $0.isGateway || $0.site == localNode.site }),
            let seed = linkedNodes.min(by: { $0.node < $1.node })
        else { return nil }
        return "Node \(seed.node) in `cluster.join` is not a gateway, so the nodes of site \(seed.site) must reach "
            + "this node directly. " + Self.natRemedy(for: localNode.site, joining: seed.site)
    }

    /// Explains why this node has no link to a site; nil if it has one or has not tried.
    ///
    /// It prefers to name an address that has worked before.
    func unreachableReason(to site: SiteID, evenIfNeverLinked: Bool) -> String? {
        guard !linkedNodes.contains(where: { $0.site == site && ($0.isGateway || localNode.isGateway) }) else {
            return nil
        }
        let failed = attempts.filter {
            ($0.key.overlayNode ?? $0.value.respondingNode)?.site == site && $0.value.failure != nil
        }
        .sorted { $0.key.address.text() < $1.key.address.text() }
        let previouslyLinked = failed.first {
            $0.value.respondingNode != nil || fallbackAddresses.contains($0.key.address)
        }
        if previouslyLinked == nil, let address = externalAddresses[site] {
            return "Site \(site) no longer dials node \(localNode.node). "
                + Self.firewallAdvice(address, from: site, to: localNode.site)
        }
        let chosen =
            previouslyLinked ?? (evenIfNeverLinked ? failed.first { !$0.key.address.isPrivate } ?? failed.first : nil)
        guard let (target, attempt) = chosen, let failure = attempt.failure else { return nil }
        if previouslyLinked == nil, site != localNode.site, failure.blockedAddress == target.address,
            target.address.isPrivate
        {
            return "No link to site \(site): its private address \(target.address.text()) does not answer. "
                + Self.natRemedy(for: site, joining: localNode.site)
                + " If the sites are routed to each other, check the firewall between them."
        }
        return "No link to \(site == localNode.site ? "a gateway of " : "")site \(site): \(advice(failure, to: site))"
    }

    /// Explains why this node cannot reach these sites.
    func unreachableReasons(to sites: [SiteID]) -> [String] {
        guard !sites.isEmpty else { return [] }
        let sitesToExplain = plan.dialsOtherSites(localNode) ? sites : [localNode.site]
        // Prefer sites to which a link once existed. Two sites that both only dial out never have a direct link, so no
        // firewall rule is missing between them.
        let isAlone = !linkedNodes.contains { $0.site != localNode.site }
        let previouslyLinked = sitesToExplain.compactMap { unreachableReason(to: $0, evenIfNeverLinked: false) }
        return previouslyLinked.isEmpty && isAlone
            ? sitesToExplain.compactMap { unreachableReason(to: $0, evenIfNeverLinked: true) } : previouslyLinked
    }

    /// Reports the nodes whose clocks differ from the clocks of most other nodes.
    func clockProblems() -> [String] {
        let offsets = Dictionary(links.values.filter(\.isLive).map { ($0.peer.node, $0.clockOffset) }) { one, _ in one }
        let skewed = offsets.filter { abs($0.value) > Self.clockTolerance }.sorted { $0.key < $1.key }
        func line(_ node: NodeID, _ offset: Double, _ others: String) -> String {
            "The clock of node \(node) is \(abs(offset).text(decimals: 0)) s \(offset > 0 ? "ahead of" : "behind") \(others): "
                + "deadlines, certificates and signed requests depend on it. Set it, as with `timedatectl set-ntp true`."
        }
        if skewed.count > 1, skewed.count * 2 > offsets.count {
            return [line(localNode.node, -skewed[0].value, "the others")]
        }
        guard localNode.isGateway else { return [] }
        return skewed.map {
            line($0.key, $0.value, offsets.count > 1 ? "the others" : "that of node \(localNode.node)")
        }
    }
}

extension PeerAddress {
    /// Whether the address is private: RFC 1918, carrier-grade NAT (RFC 6598) or unique local (RFC 4193).
    var isPrivate: Bool {
        guard let address = IPv4Address(host) else {
            return host.contains(":") && ["fc", "fd"].contains(where: host.lowercased().hasPrefix)
        }
        return ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"].contains {
            IPv4Prefix($0)?.contains(address) == true
        }
    }
}
