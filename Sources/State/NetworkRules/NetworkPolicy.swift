package import ClusterModel
package import StateCore

/// Changes the firewall rules and the VPN clients of the cluster network.
///
/// In stored names, a *guest* is a VPN client and an *entrance* is a VPN endpoint.
package enum NetworkPolicyCommand: SubsystemCommand {
    case addSiteRule(FirewallRule, by: UserID, time: Timestamp)
    case removeSiteRule(number: Int, by: UserID, time: Timestamp)
    case addGuest(name: String, key: [UInt8], gateway: NodeID, until: Timestamp?, by: UserID, time: Timestamp)
    case removeGuest(name: String, by: UserID, time: Timestamp)
    /// Removes the VPN clients that have expired.
    case expireVPNClients(time: Timestamp)
    /// A gateway reports its VPN endpoint.
    case reportVPNEndpoint(VPNEndpoint)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case addSiteRule, removeSiteRule, addGuest, removeGuest
        case expireVPNClients = "expireGuests"
        case reportVPNEndpoint = "reportEntrance"
    }

    package var requiredVersion: Int {
        if case .addSiteRule(let rule, _, _) = self, rule.namesAccount { 10 } else { 9 }
    }

    package var time: Timestamp? {
        switch self {
        case .addSiteRule(_, _, let time), .removeSiteRule(_, _, let time), .addGuest(_, _, _, _, _, let time),
            .removeGuest(_, _, let time), .expireVPNClients(let time):
            time
        case .reportVPNEndpoint: nil
        }
    }
}

/// The WireGuard endpoint at which VPN clients connect to a gateway.
package struct VPNEndpoint: Sendable, Codable, Equatable {
    package let node: NodeID
    /// The WireGuard public key, which is not rotated because the clients' configuration files contain it.
    package let key: [UInt8]
    package let address: IPAddress
    /// The UDP port.
    package let port: UInt16

    package init(node: NodeID, key: [UInt8], address: IPAddress, port: UInt16) {
        self.node = node
        self.key = key
        self.address = address
        self.port = port
    }

    /// Whether the address is outside the private ranges.
    package var isPublic: Bool { !Firewall.privateNetworks.contains { $0.contains(address) } }
}

/// A machine without an agent that has an address in the cluster's network.
package struct VPNClient: Sendable, Codable, Equatable {
    /// The client's name, which is a DNS label.
    package let name: String
    /// WireGuard's public key.
    package let key: [UInt8]
    package let address: IPv4Address
    /// The gateway's VPN endpoint, as written in the client's configuration file.
    package let entrance: VPNEndpoint
    /// The expiry time; nil if the client never expires.
    package let until: Timestamp?

    /// Whether the client has expired.
    package func isExpired(at time: Timestamp) -> Bool { until.map { $0 <= time } ?? false }
}

/// The firewall rules and VPN clients of the cluster network.
package struct NetworkPolicy: Sendable, Codable, Equatable {
    /// The size limits, which are low because a packet may be tested against every rule.
    package static let limits = (rules: 256, ports: 16, guests: 1024)

    /// The rules, newest first; the first match decides.
    package private(set) var rules: [FirewallRule] = []
    /// The VPN clients, sorted by name.
    package private(set) var guests: [VPNClient] = []
    /// The gateways' VPN endpoints, sorted by node.
    package private(set) var entrances: [VPNEndpoint] = []
    private var lastRule = 0
    /// The offset of the last address that was assigned to a VPN client.
    ///
    /// Addresses are assigned round-robin, so that a new client does not inherit the access of a removed client.
    private var lastGuest: UInt32 = 0

    package init() {}

    /// A gateway's VPN endpoint; nil until the gateway has reported it.
    package func vpnEndpoint(at node: NodeID) -> VPNEndpoint? { entrances.first { $0.node == node } }

    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(
        _ command: NetworkPolicyCommand,
        in network: NetworkTable,
        gateways: [NodeID],
        audit: inout AuditLog
    ) throws(Refusal) {
        switch command {
        case .addSiteRule(var rule, let user, let time):
            try check(rule, in: network)
            // A rule that is added again becomes the newest.
            let others = rules.filter { $0.summary != rule.summary }
            guard others.count < Self.limits.rules else {
                throw Refusal(
                    .exhausted,
                    "There are \(others.count) rules. Remove one with `godwit site firewall remove`."
                )
            }
            lastRule += 1
            rule.number = lastRule
            rules = [rule] + others
            audit.add("Added rule \(rule.number): \(rule.summary).", by: user.rawValue, at: time)
        case .removeSiteRule(let number, let user, let time):
            guard let ruleIndex = rules.firstIndex(where: { $0.number == number }) else {
                throw Refusal(.notFound, "There is no rule \(number). `godwit site firewall list` shows every rule.")
            }
            audit.add("Removed rule \(number): \(rules.remove(at: ruleIndex).summary).", by: user.rawValue, at: time)
        case .addGuest(let name, let key, let gateway, let until, let user, let time):
            let place = try nextFreeAddress(in: network.requireEnabled().vpnClientRange)
            guard gateways.contains(gateway), let entrance = vpnEndpoint(at: gateway) else {
                let gatewayList = entrances.map(\.node).filter(gateways.contains).map(\.rawValue).joined(
                    separator: ", "
                )
                throw gatewayList.isEmpty
                    ? Refusal(.conflict, "No gateway accepts VPN clients yet. `godwit status` says what is wrong.")
                    : Refusal(
                        .notFound,
                        "'\(gateway)' is not a gateway that accepts VPN clients. Name one of \(gatewayList)."
                    )
            }
            try add(VPNClient(name: name, key: key, address: place.address, entrance: entrance, until: until), at: time)
            lastGuest = place.offset
            let end = until.map { ", until \($0)" } ?? ""
            audit.add(
                "VPN client \(name) has \(place.address) at gateway \(gateway)\(end).",
                by: user.rawValue,
                at: time
            )
        case .removeGuest(let name, let user, let time):
            try requireClient(name)
            remove(name)
            audit.add("Removed VPN client \(name).", by: user.rawValue, at: time)
        case .expireVPNClients(let time):
            for client in guests where client.isExpired(at: time) {
                remove(client.name)
                audit.add("VPN client \(client.name) has expired.", by: "leader", at: time)
            }
        case .reportVPNEndpoint(let entrance):
            guard gateways.contains(entrance.node), entrance.key.count == 32 else {
                throw Refusal(.stale, "Node \(entrance.node) is not a gateway with a key of 32 bytes.")
            }
            entrances.removeAll { $0.node == entrance.node || !gateways.contains($0.node) }
            entrances.insert(entrance, at: entrances.firstSortedIndex { $0.node >= entrance.node })
        }
    }

    /// Removes all VPN clients and endpoints when the network is disabled.
    package mutating func removeAllVPNClients() {
        for client in guests { remove(client.name) }
        entrances = []
    }

    /// Removes a VPN client and its rules, which a later client of that name must not inherit.
    private mutating func remove(_ name: String) {
        guests.removeAll { $0.name == name }
        rules.removeAll { [$0.from, $0.to].contains(.guest(name)) }
    }

    private mutating func add(_ client: VPNClient, at time: Timestamp) throws(Refusal) {
        guard isDNSLabel(client.name) else {
            throw Refusal(.invalid, "A VPN client's name is 1 to 63 of a-z, 0-9 and '-', such as ada-laptop.")
        }
        guard client.key.count == 32 else { throw Refusal(.invalid, "A public key of WireGuard has 32 bytes.") }
        guard !client.isExpired(at: time) else {
            throw Refusal(.invalid, "That date is in the past. Name a later one.")
        }
        if let other = guests.first(where: { $0.name == client.name || $0.key == client.key })?.name {
            let what = other == client.name ? "exists already" : "has that key"
            throw Refusal(.conflict, "VPN client \(other) \(what). Run `godwit site vpn remove \(other)` first.")
        }
        guests.insert(client, at: guests.firstSortedIndex { $0.name >= client.name })
    }

    private func nextFreeAddress(in block: IPv4Prefix) throws(Refusal) -> (offset: UInt32, address: IPv4Address) {
        let size = block.last.rawValue - block.address.rawValue - 1
        let used = Set(guests.map(\.address))
        for step in 0..<size where guests.count < Self.limits.guests {
            let offset = (lastGuest + step) % size + 1
            let address = IPv4Address(rawValue: block.address.rawValue + offset)
            if !used.contains(address) { return (offset, address) }
        }
        throw Refusal(
            .exhausted,
            "At most \(guests.count) VPN clients fit. Remove one with `godwit site vpn remove`."
        )
    }

    private func requireClient(_ name: String) throws(Refusal) {
        guard guests.contains(where: { $0.name == name }) else {
            throw Refusal(.notFound, "There is no VPN client \(name). `godwit site vpn list` shows every VPN client.")
        }
    }

    private func check(_ rule: FirewallRule, in network: NetworkTable) throws(Refusal) {
        _ = try network.requireEnabled()
        guard rule.ports.count <= Self.limits.ports else {
            throw Refusal(.invalid, "A rule has at most \(Self.limits.ports) ports. Write a range, such as 8000-8099.")
        }
        guard rule.from != .names, rule.to != .names || rule.ports.isEmpty else {
            throw Refusal(.invalid, "'names' is only valid after --to, and without --port.")
        }
        if case .network(let one) = rule.from, case .network(let other) = rule.to,
            one.address.isIPv6 != other.address.isIPv6
        {
            throw Refusal(.invalid, "No packet goes from \(rule.from) to \(rule.to). Write both in IPv4, or in IPv6.")
        }
        for party in [rule.from, rule.to] {
            switch party {
            case .guest(let name): try requireClient(name)
            case .site(let site) where network.site(site) == nil:
                throw Refusal(
                    .notFound,
                    "There is no site \(site) in the network. `godwit network show` shows every site."
                )
            case .network(let prefix) where prefix != prefix.network:
                throw Refusal(
                    .invalid,
                    "\(prefix) is an address within a network. Write \(prefix.network), or \(prefix.address)."
                )
            default: break
            }
        }
    }
}
