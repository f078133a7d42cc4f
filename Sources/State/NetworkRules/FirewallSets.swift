import ClusterModel

/// The named sets of a node's packet filter, which hold everything that changes with jobs and nodes.
///
/// A node enforces isolation for the containers that it hosts, against lists of the peers that they may have. An
/// unknown address is on no list, so it is refused. Other containers appear only where they concern this node.
struct FirewallSets {
    /// The sets for peer groups are declared in batches of this size, so that a new user rarely changes the chains.
    private static let batchSize = 4

    /// The address sets by name; each exists for both address families.
    private(set) var addresses: [String: [IPPrefix]] = [:]
    /// The pairs of MAC and IPv6 address with which local containers may send.
    let senders: [String]
    /// The pairs of a client and a local server that accepts no other connections.
    let soleClients: [String]
    /// The MAC addresses of the site's lost workers and lost gateways.
    let lost: (workers: [String], gateways: [String])
    /// The names of the sets that each hold the isolated containers of one ``PeerGroup``.
    private(set) var groupNames: [String] = []
    /// The elements of the sets that guard the local ports behind a login, by the set's name.
    private var logins: [String: [String]] = [:]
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
        // address has passed to a job of another user.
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
        addresses["agents"] = nodeRanges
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

        let hostedGroups = hosted.filter(\.isIsolated).compactMap { container in
            container.account.map {
                PeerGroup(account: $0, user: plan.sharingAccounts.contains($0) ? nil : container.owner)
            }
        }
        let groups = Set(hostedGroups).sorted {
            ($0.account.rawValue, $0.user?.rawValue ?? "") < ($1.account.rawValue, $1.user?.rawValue ?? "")
        }
        let known = plan.containers + plan.serviceOwners
        let byAccount = Dictionary(grouping: known.filter(\.isIsolated), by: \.account)
        let peers = groups.map { group in (byAccount[group.account] ?? []).filter(group.includes) }
        for slot in 0..<(groups.count / Self.batchSize + 1) * Self.batchSize {
            groupNames.append("peers\(slot)")
            addresses["peers\(slot)"] = slot < peers.count ? prefixes(peers[slot]) : []
        }
        addLogins(of: hosted, in: plan)
        let needed = plan.parties(of: rules, concerning: hosted, isGateway: own.isGateway)
        for party in rules.flatMap({ [$0.from, $0.to] }) where party.dependsOnJobs {
            addresses[Self.name(of: party, in: rules)] =
                needed.contains(party) ? prefixes(known.filter(party.includes)) : []
        }
    }

    /// Lists the ports behind a login, and pairs their containers with the other containers of their owners.
    private mutating func addLogins(of hosted: [PlacedAddress], in plan: NetworkPlan) {
        let ports = hosted.flatMap { server in server.loginPorts.map { (server: server.address, port: $0) } }
        let pairs = hosted.flatMap { server -> [(client: IPv4Address, server: IPv4Address)] in
            guard !server.loginPorts.isEmpty, let account = server.account else { return [] }
            let owner = PeerGroup(account: account, user: server.owner)
            return plan.containers.filter(owner.includes).map { ($0.address, server.address) }
        }
        let settings = plan.settings
        logins["login_ports_ip"] = ports.map { "\($0.server) . \($0.port)" }
        logins["login_ports_ip6"] = ports.map { "\(settings.ipv6($0.server)) . \($0.port)" }
        logins["login_owners_ip"] = pairs.map { "\($0.client) . \($0.server)" }
        logins["login_owners_ip6"] = pairs.map { "\(settings.ipv6($0.client)) . \(settings.ipv6($0.server))" }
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
        let loginSets = [("ip", "ipv4_addr"), ("ip6", "ipv6_addr")].map { family, type in
            "set login_ports_\(family) {\ntype \(type) . inet_service\n}\n"
                + "set login_owners_\(family) {\ntype \(type) . \(type)\n}\n"
        }
        let concatenations: String = names + pairs + loginSets.joined()
        return concatenations + "set senders {\ntype ether_addr . ipv6_addr\n}\n"
            + "set lost_workers {\ntype ether_addr\n}\nset lost_gateways {\ntype ether_addr\n}\n" + intervals.joined()
    }

    /// The elements of each set.
    var elements: [String: [String]] {
        var elements = ["senders": senders, "lost_workers": lost.workers, "lost_gateways": lost.gateways]
        elements["sole_clients"] = soleClients
        elements.merge(logins) { $1 }
        elements["name_clients"] = nameServers.map { "\($0.key) . \($0.value)" }
        elements["name_servers"] = nameServers.map { "\($0.key) : \($0.value)" }
        for (name, prefixes) in addresses {
            elements[name + "_ip"] = prefixes.filter { !$0.address.isIPv6 }.map(\.description)
            elements[name + "_ip6"] = prefixes.filter(\.address.isIPv6).map(\.description)
        }
        return elements
    }
}
