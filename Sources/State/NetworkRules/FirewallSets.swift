import ClusterModel

/// The named sets of a node's packet filter, which hold everything that changes with jobs and nodes.
///
/// A node enforces isolation for the containers that it hosts, against lists of the peers that they may have. An
/// unknown address is on no list, so it is refused. Other containers appear only where they concern this node.
struct FirewallSets {
    /// The sets for accounts are declared in groups of this size, so that a new account rarely changes the chains.
    private static let accountGroupSize = 4

    /// The address sets by name; each exists for both address families.
    private(set) var addresses: [String: [IPPrefix]] = [:]
    /// The pairs of MAC and IPv6 address with which local containers may send.
    let senders: [String]
    /// The pairs of a client and a local server that accepts no other connections.
    let soleClients: [String]
    /// The MAC addresses of the site's lost workers and lost gateways.
    let lost: (workers: [String], gateways: [String])
    /// The names of the sets that each hold the isolated containers of one account.
    private(set) var accountNames: [String] = []
    /// The local containers that have a DNS server of their own scope, each with its port.
    private let nameServers: [(key: IPv4Address, value: UInt16)]

    init(
        _ plan: NetworkPlan,
        rules: [FirewallRule],
        incomingAddresses: [IPv4Address],
        nameServers: [IPv4Address: UInt16]
    ) {
        self.nameServers = nameServers.sorted { $0.key < $1.key }
        let settings = plan.settings
        let own = plan.localMember
        func prefixes(_ containers: [PlacedAddress]) -> [IPPrefix] {
            containers.flatMap { settings.dualStack($0.address) }
        }
        let here = Set(plan.containers.filter { $0.node == own.node }.map(\.address) + incomingAddresses)
        let hosted = plan.containers.filter { here.contains($0.address) }
        let isolated = here.subtracting(hosted.filter { !$0.isIsolated }.map(\.address))
        // Under `privacy` all containers check their peers, because a sender's node may not have learned yet that an
        // address has passed to a job of another account.
        let checked = plan.isPrivate ? here : isolated
        let nodeRanges = plan.sites.flatMap { settings.dualStack($0.nodeRange) }
        let lans = plan.sites.flatMap(\.lans)
        let neighbours = plan.members(of: own.site)
        let lostMembers = neighbours.filter { !$0.isLive }
        senders = here.sorted().map { "\(Firewall.text($0.hardwareAddress)) . \(settings.ipv6($0))" }
        soleClients = hosted.compactMap { server in server.soleClient.map { "\($0) . \(server.address)" } }.sorted()
        lost = (
            lostMembers.filter { !$0.isGateway }.map { Firewall.text($0.hardwareAddress) },
            lostMembers.filter(\.isGateway).map { Firewall.text($0.hardwareAddress) }
        )

        addresses["containers"] =
            plan.sites.flatMap { settings.dualStack($0.subnet) }
            + (plan.services.isEmpty ? [] : settings.stableAddressPrefixes)
        addresses["here"] = here.sorted().flatMap { settings.dualStack($0) }
        addresses["isolated"] = isolated.sorted().flatMap { settings.dualStack($0) }
        addresses["checked"] = checked.sorted().flatMap { settings.dualStack($0) }
        addresses["unisolated"] =
            nodeRanges + prefixes(checked.isEmpty ? [] : plan.containers.filter { !$0.isIsolated })
        addresses["workspaces"] = prefixes(hosted.filter(\.refusesConnections))
        addresses["cluster"] = plan.containerNetworks
        addresses["routed"] = plan.containerNetworks + lans
        let underlays = plan.publicUnderlays.sorted().map { IPPrefix($0) }
        addresses["guarded"] = plan.containerNetworks + lans + underlays + Firewall.privateNetworks
        addresses["nodes"] = isolated.isEmpty ? [] : plan.publicAddresses.sorted().map { IPPrefix($0) }
        addresses["tunnelled"] = plan.containerNetworks + plan.sites.filter { $0.site != own.site }.flatMap(\.lans)
        addresses["neighbours"] = Set(neighbours.map(\.underlay)).sorted().map { IPPrefix($0) }

        let lostNodes = Set(lostMembers.map(\.node))
        let liveNodes = Set(lost.gateways.isEmpty ? [] : neighbours.filter(\.isLive).map(\.node))
        addresses["stranded"] = nodeRanges + prefixes(plan.containers.filter { lostNodes.contains($0.node) })
        addresses["running"] = prefixes(plan.containers.filter { liveNodes.contains($0.node) })

        let accounts = Set(hosted.filter(\.isIsolated).compactMap(\.account)).sorted()
        let known = plan.containers + plan.serviceOwners
        let peers = Dictionary(grouping: known.filter(\.isIsolated), by: \.account)
        for slot in 0..<(accounts.count / Self.accountGroupSize + 1) * Self.accountGroupSize {
            accountNames.append("account\(slot)")
            addresses["account\(slot)"] = slot < accounts.count ? prefixes(peers[accounts[slot]] ?? []) : []
        }
        let needed = plan.parties(of: rules, concerning: hosted, isGateway: own.isGateway)
        for party in rules.flatMap({ [$0.from, $0.to] }) where party.dependsOnJobs {
            addresses[Self.name(of: party, in: rules)] =
                needed.contains(party) ? prefixes(known.filter(party.includes)) : []
        }
    }

    /// The name of the set with the containers of a job or an account that one of the rules names.
    static func name(of party: FirewallRule.Party, in rules: [FirewallRule]) -> String {
        let index = rules.firstIndex { $0.from == party || $0.to == party } ?? 0
        return "party\(2 * index + (rules[index].from == party ? 0 : 1))"
    }

    /// The sets in nft(8) syntax, without elements.
    var declarations: String {
        let intervals = addresses.keys.sorted().map { name in
            "set \(name)_ip {\ntype ipv4_addr; flags interval; auto-merge\n}\n"
                + "set \(name)_ip6 {\ntype ipv6_addr; flags interval; auto-merge\n}\n"
        }
        let names =
            "set name_clients {\ntype ipv4_addr . inet_service\n}\n"
            + "map name_servers {\ntype ipv4_addr : inet_service\n}\n"
        let pairs = "set sole_clients {\ntype ipv4_addr . ipv4_addr\n}\n"
        return names + pairs + "set senders {\ntype ether_addr . ipv6_addr\n}\n"
            + "set lost_workers {\ntype ether_addr\n}\nset lost_gateways {\ntype ether_addr\n}\n" + intervals.joined()
    }

    /// The elements of each set.
    var elements: [String: [String]] {
        var elements = ["senders": senders, "lost_workers": lost.workers, "lost_gateways": lost.gateways]
        elements["sole_clients"] = soleClients
        elements["name_clients"] = nameServers.map { "\($0.key) . \($0.value)" }
        elements["name_servers"] = nameServers.map { "\($0.key) : \($0.value)" }
        for (name, prefixes) in addresses {
            elements[name + "_ip"] = prefixes.filter { !$0.address.isIPv6 }.map(\.description)
            elements[name + "_ip6"] = prefixes.filter(\.address.isIPv6).map(\.description)
        }
        return elements
    }
}
