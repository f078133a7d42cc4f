package import ClusterModel

// Resolves the sources and destinations of firewall rules.

extension FirewallRule.Party {
    /// Whether its addresses change as jobs start and end.
    var dependsOnJobs: Bool {
        switch self {
        case .job, .account: true
        case .containers, .guests, .names, .site, .guest, .network: false
        }
    }

    /// Whether this is the job or the account of a container.
    package func includes(_ container: PlacedAddress) -> Bool {
        switch self {
        case .job(let name, let owner): container.name == name && container.owner == owner
        case .account(let account): container.account == account
        case .containers, .guests, .names, .site, .guest, .network: false
        }
    }
}

extension NetworkPlan {
    /// The jobs and accounts in those rules that can match a packet on this node, which hosts these containers.
    ///
    /// A gateway forwards any packet. On another node, one end of each packet is the node or one of its containers.
    package func parties(
        of rules: [FirewallRule],
        concerning hosted: [PlacedAddress],
        isGateway: Bool
    ) -> [FirewallRule.Party] {
        let candidates = rules.map { [$0.from, $0.to] }.filter { $0.contains(where: \.dependsOnJobs) }
        guard !candidates.isEmpty else { return [] }
        let local =
            (hosted.map(\.address) + [localMember.address]).flatMap { settings.dualStack($0) }
            + [IPPrefix(localMember.underlay)]
        func mayBeLocal(_ party: FirewallRule.Party) -> Bool {
            party == .containers || hosted.contains(where: party.includes)
                || fixedPrefixes(of: party).contains { local.contains(where: $0.overlaps) }
        }
        return candidates.filter { isGateway || $0.contains(where: mayBeLocal) }.joined().filter(\.dependsOnJobs)
    }

    /// The addresses of a party that does not depend on jobs.
    func fixedPrefixes(of party: FirewallRule.Party) -> [IPPrefix] {
        switch party {
        case .job, .account: []
        case .containers: sites.flatMap { settings.dualStack($0.subnet) }
        case .guests: settings.dualStack(settings.vpnClientRange)
        case .names: settings.dualStack(settings.gateway)
        case .site(let name): site(name).map { settings.dualStack($0.subnet) + $0.lans } ?? []
        case .guest(let name): vpnClients.filter { $0.name == name }.flatMap { settings.dualStack($0.address) }
        // Covers the matching IPv6 network too, which would otherwise bypass the rule.
        case .network(let prefix):
            prefix.address.ipv4.map { settings.dualStack(IPv4Prefix($0, length: prefix.length)) } ?? [prefix]
        }
    }
}

extension IPAddress {
    /// Whether it is in a private or link-local range.
    package var isPrivate: Bool { Firewall.privateNetworks.contains { $0.contains(self) } }
}
