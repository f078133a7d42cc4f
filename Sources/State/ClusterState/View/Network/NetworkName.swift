package import JobModel

/// A job's name in the cluster's DNS, with one of its addresses.
package struct NetworkName: Sendable, Codable, Hashable {
    /// What the address belongs to.
    enum Kind: String, Sendable, Codable {
        case job
        case stableAddress
        /// A ready instance of a service that has no stable address.
        case instance
    }

    let kind: Kind
    let name: String
    let owner: UserID
    let address: IPv4Address
    /// Whether it is an address of a container or a node in the cluster network, which has an IPv6 address too.
    let isRouted: Bool
    let isIsolated: Bool
    let stack: StackMember?
    let aliases: [String]?
    /// The users whom a firewall rule allows to connect to the job, and who know it as `NAME.OWNER`.
    var allowedUsers: [UserID] = []

    /// Nil for a job that has no name in DNS, such as a task or an instance that is not ready.
    init?(_ job: JobRecord, at address: IPv4Address) {
        guard !job.role.sharesParentsName || job.isServing, isDNSLabel(job.networkName),
            !job.specification.hasOnlyLoopback
        else { return nil }
        kind = .job
        name = job.networkName
        owner = job.submitter
        self.address = address
        isRouted = job.address?.isRouted ?? true
        isIsolated = job.specification.isIsolated
        stack = job.specification.stack
        aliases = nil
    }

    /// The name of a service, for its stable address or else for one of its instances.
    init(_ service: JobRecord, at address: IPv4Address, of instance: JobRecord?) {
        kind = instance == nil ? .stableAddress : .instance
        name = service.specification.name
        owner = service.submitter
        self.address = address
        isRouted = instance?.address?.isRouted ?? false
        isIsolated = (instance ?? service).specification.isIsolated
        stack = service.specification.stack
        aliases = service.specification.service?.aliases.nilIfEmpty
    }

    /// An instance's entry under `NAME.instances`.
    init(listing instance: NetworkName) {
        kind = .job
        name = instance.name + ".instances"
        owner = instance.owner
        address = instance.address
        isRouted = instance.isRouted
        isIsolated = instance.isIsolated
        stack = instance.stack.map { StackMember(stack: $0.stack, name: $0.name + ".instances") }
        aliases = nil
    }

    /// Whether a rule allows some party to connect to this job.
    func isOpened(by rule: FirewallRule) -> Bool { !rule.denies && rule.to == .job(name, of: owner) }
}

/// Names of nodes and jobs under `.godwit`.
package struct NetworkNameList: Sendable, Codable, Equatable {
    var members: [NetworkMember] = []
    var jobs: [NetworkName] = []

    /// The names as two hosts(5) files: one for isolated containers, and one for all others.
    ///
    /// Each job also has names in its owner's domain, which only the owner's containers know. An isolated job has only
    /// those names.
    package func hosts(
        in settings: NetworkSettings,
        domain: (UserID) throws -> String
    ) rethrows -> (shared: String, isolated: String) {
        func lines(_ names: [String], _ address: IPv4Address, isRouted: Bool = true) -> String {
            let text = names.joined(separator: " ")
            return "\(address) \(text)\n" + (isRouted ? "\(settings.ipv6(address)) \(text)\n" : "")
        }
        var shared = ""
        for member in members where isDNSLabel(member.node.rawValue) && isDNSLabel(member.site.rawValue) {
            shared += lines(["\(member.node).\(member.site).godwit"], member.address)
        }
        var isolated = shared
        for job in jobs {
            let ownerDomain = try domain(job.owner)
            // If `NAME.godwit` is not found, resolvers retry with their search domain appended, so list that form too.
            var privateNames = ["\(job.name).\(ownerDomain)", "\(job.name).godwit.\(ownerDomain)"]
            if !job.isIsolated {
                shared += lines(["\(job.name).godwit", privateNames[0]], job.address, isRouted: job.isRouted)
                privateNames = []
            }
            privateNames += try job.allowedUsers.map { "\(job.name).\(job.owner).\(try domain($0))" }
            guard !privateNames.isEmpty else { continue }
            // A reverse lookup returns the first name of an address, so that name must not reveal the job.
            let anonymousName = "\(job.address)".replacing(".", with: "-") + ".godwit"
            isolated += lines([anonymousName] + privateNames, job.address, isRouted: job.isRouted)
        }
        return (shared, isolated)
    }
}

extension ClusterState {
    /// The names that this state knows with all their addresses.
    ///
    /// A job without its own address resolves to its node's address. A view has its site's nodes, the gateways, its
    /// node's jobs, the containers and services of the users whose containers it hosts, and those that rules open to
    /// them.
    package var networkNames: NetworkNameList {
        guard !networkView.isEmpty else {
            return NetworkNameList(members: networkMembers, jobs: names(of: activeJobs, and: services))
        }
        let listed = Set(networkView.all { if case .name(let name) = $0 { name } else { nil } })
        return NetworkNameList(
            members: networkMembers,
            jobs: listed.sorted { $0.address < $1.address }
                + names(of: activeJobs.filter { $0.address == nil }, and: [])
        )
    }

    /// The names of the full state that begin with this DNS label.
    package func networkNames(labelled label: String) -> NetworkNameList {
        let named = jobTable.liveJobs(named: label)
        let services = named.compactMap(jobTable.view)
        let jobs = named.filter { $0.service == nil } + services.flatMap(\.instances)
        let member = network.member(NodeID(rawValue: label))
        return NetworkNameList(members: member.map { [$0] } ?? [], jobs: names(of: jobs, and: services))
    }

    /// A service's name, which leads to its stable address or else to its ready instances.
    func networkNames(of service: ServiceView) -> [NetworkName] {
        guard isDNSLabel(service.record.specification.name) else { return [] }
        let instances = service.instances.filter(\.isServing).compactMap { job in
            job.address.map { NetworkName(service.record, at: $0.address, of: job) }
        }
        guard let address = stableAddress(of: service) else { return instances }
        return [NetworkName(service.record, at: address, of: nil)] + instances.map(NetworkName.init(listing:))
    }

    private func names(of jobs: [JobRecord], and services: [ServiceView]) -> [NetworkName] {
        let jobNames = jobs.compactMap { job -> NetworkName? in
            guard job.service == nil, job.instance == nil || job.address == nil else { return nil }
            let address = job.address?.address ?? job.node.flatMap(network.member)?.address
            return address.flatMap { NetworkName(job, at: $0) }
        }
        var usersByRule: [Int: Set<UserID>] = [:]
        return (jobNames + services.flatMap(networkNames(of:))).map { found in
            var name = found
            var users: Set<UserID> = []
            for rule in networkPolicy.rules where name.isOpened(by: rule) {
                let allowed = usersByRule[rule.number] ?? owners(in: rule.from)
                usersByRule[rule.number] = allowed
                users.formUnion(allowed)
            }
            name.allowedUsers = users.sorted()
            return name
        }
    }

    private func owners(in party: FirewallRule.Party) -> Set<UserID> {
        switch party {
        case .job(_, let user): [user]
        case .account: Set(placedAddresses.filter(party.includes).compactMap(\.owner))
        case .containers: Set(placedAddresses.compactMap(\.owner))
        default: []
        }
    }
}
