package import JobModel

// Applies commands of the cluster network, and derives the addresses of nodes and jobs.

extension ClusterState {
    /// The nodes that have an address in the network, sorted by name.
    ///
    /// A view has those of its own site, and the gateways of all sites.
    package var networkMembers: [NetworkMember] {
        networkView.isEmpty ? networkMembers(network.attachments, among: nodes) : networkView.members
    }

    /// The members of whole sites, given the attachments and records of all their nodes.
    func networkMembers(_ attachments: [NetworkAttachment], among nodes: [NodeRecord]) -> [NetworkMember] {
        let sitesWithGateway = Set(nodes.filter { $0.role == .gateway && $0.state != .left }.map(\.site))
        var counts: [SiteID: Int] = [:]
        return attachments.compactMap { attachment in
            let report = attachment.report
            let record = node(attachment.report.node)
            guard var member = network.member(report.node) else { return nil }
            counts[report.site, default: 0] += 1
            member.isGateway =
                sitesWithGateway.contains(report.site) ? record?.role == .gateway : counts[report.site] ?? 0 <= 2
            member.isDraining = record?.isDraining ?? false
            member.isLive = record?.state.isLive ?? true
            return member
        }
    }

    /// A node's plan with all nodes and containers of the full state; nil while the node has no address in the network.
    package func networkPlan(of node: NodeID) -> NetworkPlan? {
        let members = networkMembers
        var containers = placedAddresses
        for index in containers.indices {
            containers[index].site = network.attachment(of: containers[index].node)?.report.site
        }
        let underlays = members.map(\.underlay)
        let addresses = underlays + members.flatMap(\.publicAddresses) + nodes.compactMap(\.numericAddress)
        var plan = NetworkPlan(of: node, network, members: members, containers: containers)
        let balanced = services.compactMap(balancing).sorted { $0.stable.address < $1.stable.address }
        plan?.services = balanced.map(\.stable)
        plan?.serviceOwners = balanced.map(\.owner)
        plan?.vpnClients = networkPolicy.guests
        plan?.isPrivate = access.isEnforced(.privacy)
        plan?.sharingAccounts = sharingAccounts
        plan?.publicUnderlays = Set(underlays.filter { !$0.isPrivate })
        plan?.publicAddresses = Set(addresses.filter { !$0.isPrivate })
        return plan
    }

    /// The accounts whose members' containers may connect to each other.
    package var sharingAccounts: Set<AccountID> { Set(shares.accounts.filter { $0.sharesWork == true }.map(\.name)) }

    var placedAddresses: [PlacedAddress] {
        jobs(in: .withOwnAddress).compactMap(\.placedAddress) + addressLeases.map(\.placedAddress)
    }

    /// The addresses that are reserved for containers which successive array tasks reuse.
    package var addressLeases: [AddressLease] { jobTable.addressLeases }

    /// The address leases on a node that no task currently uses.
    package func idleAddressLeases(on node: NodeID) -> [AddressLease] {
        addressLeases.filter { $0.node == node && jobTable.isIdle($0) }
    }

    mutating func accept(_ command: NetworkCommand) throws(Refusal) -> Acceptance {
        var affectedNodes = nodes
        if case .reportNetwork(let report) = command, !nodes.isEmpty {
            guard let record = node(report.node), record.state != .left, record.site == report.site else {
                throw Refusal(.stale, "Node \(report.node) does not belong to site \(report.site).")
            }
            affectedNodes = [record]
        }
        let wasEnabled = network.settings != nil
        try network.apply(command, in: { [self] in networkContext }, audit: &auditLog)
        if network.settings == nil { networkPolicy.removeAllVPNClients() }
        var acceptance = Acceptance()
        acceptance.changedNodes = affectedNodes.map(\.node).filter {
            nodeTable.setNetwork(network.offer(of: $0), on: $0)
        }
        if !wasEnabled, network.settings != nil, has(.privacy), let time = command.time {
            isolateUnstartedJobs(at: time, into: &acceptance, where: \.specification.isIsolated)
        }
        return acceptance
    }

    /// Adds the node's network to a command that starts a job, unless the node has a manually configured bridge.
    func withNodeNetwork(_ command: JobCommand) -> JobCommand {
        // Replace a /32 subnet too, because every site would route that address to whichever node claimed it.
        guard case .begin(let job, let node, let time, let requestedNetwork) = command,
            requestedNetwork == nil || requestedNetwork?.isRouted == true || requestedNetwork?.subnet.length == 32
        else { return command }
        return .begin(job: job, node: node, time: time, network: network.offer(of: node))
    }

    var networkContext: NetworkContext {
        var cluster = NetworkContext()
        cluster.sites = Set(members.lazy.filter { $0.state != .left }.map(\.site))
        cluster.jobs = jobs(in: .withOwnAddress).compactMap { job in
            job.routedAddress.map { ($0, job.specification.name) }
        }
        for lease in addressLeases { cluster.jobs.append((lease.address, lease.name)) }
        for record in members where record.state != .left {
            let reported = network.attachment(of: record.node)?.report.underlay
            if let address = reported ?? record.numericAddress {
                cluster.machines.append((IPPrefix(address), "the address of node \(record.node)"))
            }
            if let bridge = record.network, !bridge.isRouted {
                cluster.machines.append((IPPrefix(bridge.subnet), "the network.subnet of node \(record.node)"))
            }
        }
        return cluster
    }
}

extension AddressLease {
    /// The address as routes and firewalls see it, which is the same for all tasks that use the lease.
    package var placedAddress: PlacedAddress {
        // The `[]` suffix keeps a firewall rule that names the array from applying to its tasks.
        var placed = PlacedAddress(address: address, node: node, job: array, name: "\(name)[]")
        placed.owner = owner
        placed.account = account
        placed.isIsolated = true
        return placed
    }
}

extension JobRecord {
    /// The job's IP address, if it is in the cluster network.
    package var routedAddress: IPv4Address? { address?.isRouted == true ? address?.address : nil }

    /// The node to which the job's address is routed; after a migration's hand-over, the destination.
    package var placedAddress: PlacedAddress? {
        guard let routedAddress, let node else { return nil }
        var placed = PlacedAddress(address: routedAddress, node: node, job: id, name: networkName)
        placed.isMigratingIn = migrations.current?.phase == .handedOver
        placed.refusesConnections = specification.type.isOwnerOnly || isGPUServer
        if isGPUServer { placed.soleClient = resources.remoteGPU?.peerAddress }
        placed.owner = submitter
        placed.account = shareAccount
        placed.isIsolated = specification.isIsolated
        placed.loginPorts = loginPorts
        return placed
    }

    /// The ports of a service or instance that a route with a login leads to.
    var loginPorts: [Int] {
        guard let service = specification.service else { return [] }
        let ports = service.routes.filter { $0.options.login != nil }.compactMap { $0.options.port ?? service.port }
        return Set(ports).sorted()
    }

    /// The job's name in DNS and in firewall rules.
    ///
    /// The instances of a service use the service's name.
    package var networkName: String {
        role.sharesParentsName ? String(specification.name.prefix { $0 != "[" }) : specification.name
    }
}
