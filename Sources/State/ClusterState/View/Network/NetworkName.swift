package import JobModel

/// A job's name in the cluster's DNS, with one of its addresses.
package struct NetworkName: Sendable, Codable, Equatable {
    let name: String
    let owner: UserID
    let address: IPv4Address
    let isRouted: Bool
    let isIsolated: Bool
    /// The users whom a firewall rule allows to connect to the job, and who know it as `NAME.OWNER`.
    var allowedUsers: [UserID] = []

    /// Nil for a job that has no name in DNS, such as a task or an instance that is not ready.
    init?(_ job: JobRecord, at address: IPv4Address) {
        guard !job.role.sharesParentsName || job.isServing, isDNSLabel(job.networkName),
            !job.specification.hasOnlyLoopback
        else { return nil }
        name = job.networkName
        owner = job.submitter
        self.address = address
        isRouted = job.address?.isRouted ?? true
        isIsolated = job.specification.isIsolated
    }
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
    /// A job without its own address resolves to its node's address, and a service to its ready instances. A view has
    /// its site's nodes, the gateways, its node's jobs, and the containers of the users whose containers it hosts.
    package var networkNames: NetworkNameList {
        guard !networkView.isEmpty else { return NetworkNameList(members: networkMembers, jobs: names(of: activeJobs)) }
        let listed = networkView.all { if case .name(let name) = $0 { name } else { nil } }
        return NetworkNameList(
            members: networkMembers,
            jobs: listed.sorted { $0.address < $1.address } + names(of: activeJobs.filter { $0.address == nil })
        )
    }

    /// The names of the full state that begin with this DNS label.
    package func networkNames(labelled label: String) -> NetworkNameList {
        let named = jobTable.liveJobs(named: label).flatMap { jobTable.view($0)?.instances ?? [$0] }
        let member = network.member(NodeID(rawValue: label))
        return NetworkNameList(members: member.map { [$0] } ?? [], jobs: names(of: named))
    }

    private func names(of jobs: some Sequence<JobRecord>) -> [NetworkName] {
        var usersByRule: [Int: Set<UserID>] = [:]
        return jobs.compactMap { job in
            guard let address = job.address?.address ?? job.node.flatMap(network.member)?.address,
                var name = NetworkName(job, at: address)
            else { return nil }
            var users: Set<UserID> = []
            for rule in networkPolicy.rules where !rule.denies && rule.to == .job(name.name, of: name.owner) {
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
