import JobModel

// Which facts the full state yields, and which topics a node receives.
extension ClusterState {
    /// The number of a site's oldest live nodes through which its other nodes join gossip.
    private static let seedCount = 16

    /// The topics that a node needs; `isGateway` means that it routes for its site in the cluster network.
    func networkTopics(of node: NodeID, leases: [AddressLease], isGateway: Bool) -> Set<NetworkTopic> {
        var topics: Set<NetworkTopic> = [.settings, .contacts, .node(node)]
        if let record = self.node(node) {
            topics.insert(.seeds(record.site))
            if record.isIngress { topics.formUnion([.ingress(nil), .ingress(record.site)]) }
        }
        var hosted = leases.map(\.placedAddress)
        var accounts = Set(leases.map(\.account))
        var owners = Set(leases.map(\.owner))
        for job in jobs(in: .on(node)) {
            // The names are sent at the assignment, so that they resolve from the container's first moment.
            if job.specification.network != nil { owners.insert(job.submitter) }
            if let placed = job.placedAddress { hosted.append(placed) }
            if job.specification.isIsolated || !job.loginPorts.isEmpty { accounts.insert(job.shareAccount) }
            if job.instance != nil { topics.insert(.proxies) }
            if let name = job.specification.function?.service { topics.insert(.service(name, of: job.submitter)) }
        }
        topics.formUnion(accounts.flatMap { [NetworkTopic.party(.account($0)), .bridged($0)] })
        if !accounts.isEmpty { topics.insert(.nodeAddresses) }
        guard network.settings != nil else { return topics }
        topics.insert(.gateways)
        guard let member = network.member(node),
            let plan = NetworkPlan(of: node, network, members: [member], containers: hosted)
        else { return topics }
        topics.formUnion([.members(member.site), .routes(member.site), .publicUnderlays, .stableAddresses])
        topics.formUnion(owners.map { NetworkTopic.names($0) })
        if isGateway { topics.insert(.migrated) }
        if hosted.contains(where: { $0.isIsolated || access.isEnforced(.privacy) }) { topics.insert(.unisolated) }
        let parties = plan.parties(of: networkPolicy.rules, concerning: hosted, isGateway: isGateway)
        if !hosted.isEmpty { topics.formUnion(parties.map { NetworkTopic.names(of: $0) }) }
        return topics.union(parties.map(NetworkTopic.party))
    }

    var settingsFacts: [NetworkKey: NetworkFact] {
        [
            NetworkKey(.settings, "table"): .table(network.withAttachments([])),
            NetworkKey(.settings, "policy"): .policy(networkPolicy),
        ]
    }

    func networkFacts(at site: SiteID) -> [NetworkKey: NetworkFact] {
        let records = nodes(in: site)
        var facts = contactFacts(records.filter { $0.owner == nil && $0.state != .left }.map(NodeContact.init))
        let attachments = network.attachments.filter { $0.report.site == site }
        for attachment in attachments {
            facts[NetworkKey(.node(attachment.report.node), "attachment")] = .attachment(attachment)
        }
        let members = networkMembers(attachments, among: records)
        for member in members {
            facts[NetworkKey(.members(site), member.node)] = .member(member)
            if member.isGateway { facts[NetworkKey(.gateways, member.node)] = .member(member) }
            if node(member.node)?.isIngress == true { facts[NetworkKey(.proxies, member.node)] = .member(member) }
        }
        let underlays = members.map(\.underlay)
        let all = underlays + members.flatMap(\.publicAddresses) + records.compactMap(\.numericAddress)
        for block in AddressBlock.blocks(of: all) {
            facts[NetworkKey(.nodeAddresses, "\(site) \(block.base)")] = .addresses(block)
        }
        for block in AddressBlock.blocks(of: underlays) where !block.base.isPrivate {
            facts[NetworkKey(.publicUnderlays, "\(site) \(block.base)")] = .addresses(block)
        }
        return facts
    }

    /// The facts about the members of one site.
    private func contactFacts(_ unsorted: [NodeContact]) -> [NetworkKey: NetworkFact] {
        let contacts = unsorted.sorted { ($0.joined, $0.node) < ($1.joined, $1.node) }
        guard let oldest = contacts.first else { return [:] }
        var facts: [NetworkKey: NetworkFact] = [NetworkKey(.siteSizes, oldest.site): .size(contacts.count)]
        func add(_ selected: some Sequence<NodeContact>, to topic: NetworkTopic) {
            for contact in selected { facts[NetworkKey(topic, contact.node)] = .contact(contact) }
        }
        let gateways = contacts.filter(\.isGateway)
        let live = contacts.filter(\.isLive)
        add(gateways.contains(where: \.isLive) ? gateways : gateways + [live.first ?? oldest], to: .contacts)
        add(live.prefix(Self.seedCount), to: .seeds(oldest.site))
        add(gateways.isEmpty ? contacts : [], to: .borderNodes)
        for contact in contacts {
            // With its top bit set, each time has the same number of digits, so the names sort by age.
            let age = String(UInt64(clamping: contact.joined.rawValue) | 1 << 63, radix: 16)
            facts[NetworkKey(.advertising(contact.address), age + contact.node.rawValue)] = .contact(contact)
        }
        return facts
    }

    func networkFacts(of job: JobRecord) -> [NetworkKey: NetworkFact] {
        guard !job.state.isFinal, let address = job.address?.address else { return [:] }
        guard let placed = job.placedAddress else {
            // An address on a manually configured bridge is not routed, but the account's jobs may fetch from it.
            return [NetworkKey(.bridged(job.shareAccount), address): .present]
        }
        let names = job.instance == nil ? [NetworkName(job, at: address)].compactMap(\.self) : []
        return containerFacts(placed).merging(nameFacts(names)) { $1 }
    }

    private func nameFacts(_ names: [NetworkName]) -> [NetworkKey: NetworkFact] {
        var facts: [NetworkKey: NetworkFact] = [:]
        for name in names {
            facts[NetworkKey(.names(name.owner), name.address)] = .name(name)
            guard networkPolicy.rules.contains(where: name.isOpened) else { continue }
            facts[NetworkKey(.names(of: .job(name.name, of: name.owner)), name.address)] = .name(name)
        }
        return facts
    }

    func networkFacts(of lease: AddressLease) -> [NetworkKey: NetworkFact] {
        containerFacts(lease.placedAddress).merging([NetworkKey(.node(lease.node), lease.address): .lease(lease)]) {
            $1
        }
    }

    private func containerFacts(_ container: PlacedAddress) -> [NetworkKey: NetworkFact] {
        var facts: [NetworkKey: NetworkFact] = [:]
        // Each topic adds fields to those of the topics before it. Without them, a container counts as isolated.
        var shown = PlacedAddress(address: container.address, node: container.node, job: JobID(rawValue: ""), name: "")
        func add(to topic: NetworkTopic) { facts[NetworkKey(topic, container.address)] = .container(shown) }
        shown.isIsolated = true
        shown.site = network.attachment(of: container.node)?.report.site
        if let site = shown.site {
            add(to: .routes(site))
            if network.site(site)?.subnet.contains(container.address) == false { add(to: .migrated) }
        }
        shown.isIsolated = container.isIsolated
        if !container.isIsolated { add(to: .unisolated) }
        guard let account = container.account, let owner = container.owner else { return facts }
        shown.account = account
        shown.owner = owner
        shown.loginPorts = container.loginPorts
        let party = FirewallRule.Party.job(container.name, of: owner)
        // Both topics get the same fact, so that it does not matter which of them a node reads.
        if networkPolicy.rules.contains(where: { $0.from == party || $0.to == party }) {
            shown.name = container.name
            add(to: .party(party))
        }
        add(to: .party(.account(account)))
        return facts
    }

    func networkFacts(of service: ServiceView) -> [NetworkKey: NetworkFact] {
        let endpoints = ServiceEndpoints(service, secrets: secrets)
        let record = service.record
        var topics: [NetworkTopic] = []
        if !endpoints.routes.isEmpty { topics = endpoints.allowedSites?.map { .ingress($0) } ?? [.ingress(nil)] }
        if !record.specification.type.isOwnerOnly {
            topics.append(.service(record.specification.name, of: record.submitter))
        }
        var facts = nameFacts(networkNames(of: service).filter { $0.isRouted || $0.kind == .stableAddress })
        for topic in topics { facts[NetworkKey(topic, record.id)] = .service(endpoints) }
        guard let (stable, owner) = balancing(of: service) else { return facts }
        facts[NetworkKey(.stableAddresses, stable.address)] = .stableAddress(stable)
        return facts.merging(containerFacts(owner)) { $1 }
    }
}

extension NodeRecord {
    /// The IP address that the node advertises; nil if it advertises a host name.
    var numericAddress: IPAddress? {
        let host = address[..<(address.lastIndex(of: ":") ?? address.endIndex)]
        return IPAddress(String(host.filter { $0 != "[" && $0 != "]" }))
    }
}
