package import ClusterModel
package import StateCore

/// The address assignments of the cluster network.
package struct NetworkTable: Sendable, Codable, Equatable {
    /// The network's settings; nil while it is disabled.
    package private(set) var settings: NetworkSettings?
    /// The networks of all sites, sorted by site name.
    package private(set) var sites: [SiteNetwork] = []
    /// The nodes that have an address, sorted by name.
    package private(set) var attachments: [NetworkAttachment] = []

    package init() {}

    /// A site's network; nil until a node of the site has reported.
    package func site(_ site: SiteID) -> SiteNetwork? {
        let position = sites.firstSortedIndex { $0.site >= site }
        return position < sites.count && sites[position].site == site ? sites[position] : nil
    }

    /// A node's place in the network; nil until the node has reported.
    package func attachment(of node: NodeID) -> NetworkAttachment? {
        let position = attachments.firstSortedIndex { $0.report.node >= node }
        return position < attachments.count && attachments[position].report.node == node ? attachments[position] : nil
    }

    /// A node's addresses, without its role and state; nil until the node has reported.
    package func member(_ node: NodeID) -> NetworkMember? {
        guard let attachment = attachment(of: node), let site = site(attachment.report.site) else { return nil }
        let address = site.address(ofNode: attachment.index)
        var member = NetworkMember(node: node, site: site.site, address: address, underlay: attachment.report.underlay)
        member.publicAddresses = attachment.report.publicAddresses
        return member
    }

    /// The same settings and sites with other attachments, which must be sorted by name.
    package func withAttachments(_ attachments: [NetworkAttachment]) -> NetworkTable {
        var table = self
        table.attachments = attachments
        return table
    }

    /// The nodes whose attachments were added, changed or removed.
    package func changedNodes(since older: NetworkTable) -> [NodeID] {
        guard attachments != older.attachments else { return [] }
        var remaining = older.attachments[...]
        var changed: [NodeID] = []
        for attachment in attachments {
            let node = attachment.report.node
            while let first = remaining.first, first.report.node < node {
                changed.append(remaining.removeFirst().report.node)
            }
            let before = remaining.first?.report.node == node ? remaining.removeFirst() : nil
            if before != attachment { changed.append(node) }
        }
        return changed + remaining.map(\.report.node)
    }

    /// The network that a node offers to containers; nil unless the node is ready.
    package func offer(of node: NodeID) -> NodeNetwork? {
        guard let report = attachment(of: node)?.report, report.isReady else { return nil }
        return offer(at: report.site)
    }

    /// The network that a site's nodes offer, or that its first node would; nil if it can have no subnet.
    package func offer(at name: SiteID) -> NodeNetwork? {
        guard let site = site(name) ?? (try? record(of: name, subnet: nil)) else { return nil }
        var offer = NodeNetwork(subnet: site.subnet, range: site.containerRange)
        offer.isRouted = true
        return offer
    }

    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(
        _ command: NetworkCommand,
        in cluster: () -> NetworkContext,
        audit: inout AuditLog
    ) throws(Refusal) {
        switch command {
        case .setNetwork(let newSettings, let user, let time):
            guard newSettings != settings else { return }
            try set(newSettings, in: cluster())
            let stateText = newSettings.map { "on, with \($0.range), \($0.range6) and an MTU of \($0.mtu)" } ?? "off"
            audit.add("The cluster's network is \(stateText).", by: user.rawValue, at: time)
        case .setSiteNetwork(let change, let user, let time):
            let site = try updatedSite(change, in: cluster())
            store(site)
            let parts =
                site.lans.map { ", the LAN \($0)" } + site.gatewayAddresses.map { ", the gateway address \($0)" }
            audit.add("Site \(site.site) has the subnet \(site.subnet)\(parts.joined()).", by: user.rawValue, at: time)
        case .reportNetwork(let report): try recordReport(report)
        }
    }

    /// Frees the address of a node that has left, and the subnets of sites that no node or job uses any more.
    package mutating func forget(_ node: NodeID, in cluster: NetworkContext) {
        attachments.removeAll { $0.report.node == node }
        sites = sites.compactMap { site in
            if cluster.sites.contains(site.site) { return site }
            let isUsed = cluster.jobs.contains { site.subnet.contains($0.address) }
            return isUsed ? SiteNetwork(site: site.site, subnet: site.subnet) : nil
        }
    }

    private mutating func set(_ newSettings: NetworkSettings?, in cluster: NetworkContext) throws(Refusal) {
        try Self.requireAddressUnused(cluster.jobs.first)
        guard let newSettings else { return self = NetworkTable() }
        try Self.check(IPPrefix(newSettings.range), "The range", lengths: 8...22)
        try Self.check(newSettings.range6, "The IPv6 range", lengths: 96...96)
        guard (1280...8920).contains(newSettings.mtu) else { throw Refusal(.invalid, "The MTU is 1280 to 8920.") }
        if let settings, (settings.range, settings.range6) != (newSettings.range, newSettings.range6) {
            throw Refusal(.conflict, "The network is on with other ranges. Run `godwit network disable` first.")
        }
        for range in newSettings.claims { try Self.requireNoOverlap(range, from: cluster.machines) }
        settings = newSettings
    }

    private func updatedSite(_ change: SiteNetworkChange, in cluster: NetworkContext) throws(Refusal) -> SiteNetwork {
        let settings = try requireEnabled()
        let existing = site(change.site)
        guard existing != nil || cluster.sites.contains(change.site) else {
            throw Refusal(.notFound, "There is no site \(change.site). `godwit site list` shows every site.")
        }
        var site = try record(of: change.site, subnet: change.subnet)
        site.lans = change.lans ?? site.lans
        site.gatewayAddresses = Set(change.gatewayAddresses ?? site.gatewayAddresses).sorted()
        guard site.lans.count <= 16, site.gatewayAddresses.count <= 16 else {
            throw Refusal(.invalid, "A site has at most 16 LANs and 16 gateway addresses.")
        }
        var usedPrefixes = sites.filter { $0.site != site.site }.flatMap(\.claims)
        if site.subnet != existing?.subnet {
            try Self.check(IPPrefix(site.subnet), "A subnet", lengths: 8...26)
            try Self.requireAddressUnused(cluster.jobs.first { existing?.subnet.contains($0.address) == true })
            let first = (IPPrefix(settings.block(0)), "the cluster's own block")
            try Self.requireNoOverlap(site.claims[0], from: usedPrefixes + [first] + cluster.machines)
            guard indices(at: site.site).allSatisfy({ $0 < site.nodeLimit }) else { throw site.subnetFullRefusal }
        }
        usedPrefixes += [site.claims[0]] + settings.claims
        for lan in site.claims.dropFirst() {
            try Self.check(lan.prefix, "A LAN", lengths: 8...128)
            try Self.requireNoOverlap(lan, from: usedPrefixes)
            usedPrefixes.append(lan)
        }
        for address in site.gatewayAddresses {
            guard site.lans.contains(where: { $0.contains(address) && $0.address != address }) else {
                throw Refusal(
                    .invalid,
                    "The gateway address \(address) is in no LAN of site \(site.site). Name its network with --lan, or "
                        + "say --gateway-address none."
                )
            }
            let claim = (IPPrefix(address), "the gateway address of site \(site.site)")
            try Self.requireNoOverlap(claim, from: cluster.machines.filter { $0.prefix == claim.0 })
        }
        return site
    }

    private mutating func recordReport(_ report: NetworkReport) throws(Refusal) {
        let limits = NetworkReport.limits
        guard report.problems.count <= limits.count, report.publicAddresses.count <= NetworkReport.addressLimit,
            report.problems.allSatisfy({ $0.unicodeScalars.count <= limits.length })
        else { throw Refusal(.invalid, "The report of node \(report.node) is too long.") }
        let site = try record(of: report.site, subnet: nil)
        let existing = attachment(of: report.node).flatMap { $0.report.site == report.site ? $0.index : nil }
        let used = existing == nil ? indices(at: report.site) : []
        guard let index = existing ?? (0..<site.nodeLimit).first(where: { !used.contains($0) }) else {
            throw site.subnetFullRefusal
        }
        store(site)
        attachments.removeAll { $0.report.node == report.node }
        let position = attachments.firstSortedIndex { $0.report.node >= report.node }
        attachments.insert(NetworkAttachment(index: index, report: report), at: position)
    }

    /// A site's record with the given subnet; with nil, the site keeps its subnet or gets the lowest free block.
    private func record(of name: SiteID, subnet: IPv4Prefix?) throws(Refusal) -> SiteNetwork {
        let settings = try requireEnabled()
        let free = (1..<settings.blockCount).lazy.map(settings.block).filter { block in
            !sites.contains { $0.subnet.contains(block.address) || block.contains($0.subnet.address) }
        }
        guard let subnet = subnet ?? site(name)?.subnet ?? free.first else {
            throw Refusal(
                .exhausted,
                "No subnet of \(settings.range) is left. Name another with `godwit network set \(name) --subnet`."
            )
        }
        var record = site(name) ?? SiteNetwork(site: name, subnet: subnet)
        record.subnet = subnet
        return record
    }

    private func indices(at site: SiteID) -> Set<Int> {
        Set(attachments.filter { $0.report.site == site }.map(\.index))
    }

    private mutating func store(_ site: SiteNetwork) {
        sites.removeAll { $0.site == site.site }
        sites.insert(site, at: sites.firstSortedIndex { $0.site >= site.site })
    }

    /// The settings; throws if the network is disabled.
    package func requireEnabled() throws(Refusal) -> NetworkSettings {
        guard let settings else { throw Refusal(.conflict, "The network is off. Run `godwit network enable` first.") }
        return settings
    }

    private static func check(_ prefix: IPPrefix, _ what: String, lengths: ClosedRange<Int>) throws(Refusal) {
        guard lengths.contains(prefix.length) else {
            let allowed = (lengths.count > 1 ? "/\(lengths.lowerBound) to " : "") + "/\(lengths.upperBound)"
            throw Refusal(.invalid, "\(what) is a \(allowed), and \(prefix) is not.")
        }
        guard prefix == prefix.network else {
            throw Refusal(.invalid, "\(prefix) is an address within a network. Write \(prefix.network).")
        }
        guard prefix.address.ipv4?.isUnicastHost ?? (0x20...0xFD).contains(prefix.address.bytes[0]) else {
            throw Refusal(.invalid, "\(prefix) cannot be routed. Use a private network.")
        }
    }

    private static func requireNoOverlap(_ claim: NetworkClaim, from others: [NetworkClaim]) throws(Refusal) {
        guard let other = others.first(where: { $0.prefix.overlaps(claim.prefix) }) else { return }
        throw Refusal(
            .conflict,
            "\(claim.prefix), \(claim.owner), would overlap \(other.prefix), \(other.owner). Choose another."
        )
    }

    private static func requireAddressUnused(_ job: (address: IPv4Address, name: String)?) throws(Refusal) {
        guard let (address, name) = job else { return }
        throw Refusal(
            .conflict,
            "Job '\(name)' has the address \(address). Wait for its end, or run `godwit job cancel \(name)`."
        )
    }
}

/// A network, with a description of its owner for messages.
package typealias NetworkClaim = (prefix: IPPrefix, owner: String)

extension NetworkSettings {
    /// The IPv4 and IPv6 ranges.
    package var claims: [NetworkClaim] { [IPPrefix(range), range6].map { ($0, "the cluster's range") } }
}

extension SiteNetwork {
    /// The subnet, then the LANs.
    package var claims: [NetworkClaim] {
        [(IPPrefix(subnet), "the subnet of site \(site)")] + lans.map { ($0, "a LAN of site \(site)") }
    }

    fileprivate var subnetFullRefusal: Refusal {
        Refusal(
            .exhausted,
            "\(subnet) has room for \(nodeLimit) nodes. Name a larger one with `godwit network set \(site) --subnet`."
        )
    }
}
