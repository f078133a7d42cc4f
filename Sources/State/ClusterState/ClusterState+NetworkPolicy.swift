package import JobModel

// Firewall rules, VPN clients and DNS names of the cluster network.
extension ClusterState {
    /// The DNS names under `.godwit` as two hosts(5) files: one for isolated containers, and one for all others.
    ///
    /// A job without its own address resolves to its node's address, and a service to its ready instances. Each job
    /// also has names in its owner's domain, which only the owner's containers know. An isolated job has only those
    /// names.
    package func hosts(
        in plan: NetworkPlan,
        domain: (UserID) throws -> String
    ) rethrows -> (shared: String, isolated: String) {
        func lines(_ names: [String], _ address: IPv4Address, isRouted: Bool = true) -> String {
            let text = names.joined(separator: " ")
            return "\(address) \(text)\n" + (isRouted ? "\(plan.settings.ipv6(address)) \(text)\n" : "")
        }
        var nodes = [NodeID?: IPv4Address]()
        var shared = ""
        for member in plan.members {
            nodes[member.node] = member.address
            guard isDNSLabel(member.node.rawValue), isDNSLabel(member.site.rawValue) else { continue }
            shared += lines(["\(member.node).\(member.site).godwit"], member.address)
        }
        var isolated = shared
        for job in activeJobs where !job.role.sharesParentsName || job.isServing {
            guard isDNSLabel(job.networkName), !job.specification.hasOnlyLoopback,
                let address = job.address?.address ?? nodes[job.node]
            else { continue }
            let name = job.networkName
            let ownerDomain = try domain(job.submitter)
            let isRouted = job.address?.isRouted ?? true
            // If `NAME.godwit` is not found, resolvers retry with their search domain appended, so list that form too.
            var privateNames = ["\(name).\(ownerDomain)", "\(name).godwit.\(ownerDomain)"]
            if !job.specification.isIsolated {
                shared += lines(["\(name).godwit", privateNames[0]], address, isRouted: isRouted)
                privateNames = []
            }
            privateNames += try firewallAliases(of: job, in: plan, domain: domain)
            // A reverse lookup returns the first name of an address, so that name must not reveal the job.
            let anonymousName = "\(address)".replacing(".", with: "-") + ".godwit"
            if !privateNames.isEmpty { isolated += lines([anonymousName] + privateNames, address, isRouted: isRouted) }
        }
        return (shared, isolated)
    }

    /// The job's `NAME.OWNER` aliases, one in the domain of each user whom a firewall rule allows to connect to this
    /// job.
    private func firewallAliases(
        of job: JobRecord,
        in plan: NetworkPlan,
        domain: (UserID) throws -> String
    ) rethrows -> [String] {
        var users: Set<UserID> = []
        for rule in networkPolicy.rules where !rule.denies && rule.to == .job(job.networkName, of: job.submitter) {
            switch rule.from {
            case .job(_, let user): users.insert(user)
            case .account(let name): users.formUnion(plan.containers.filter { $0.account == name }.compactMap(\.owner))
            case .containers: users.formUnion(plan.containers.compactMap(\.owner))
            default: break
            }
        }
        return try users.sorted().map { "\(job.networkName).\(job.submitter).\(try domain($0))" }
    }

    mutating func accept(_ command: NetworkPolicyCommand) throws(Refusal) -> Acceptance {
        try networkPolicy.apply(
            command,
            in: network,
            gateways: networkMembers.filter(\.isGateway).map(\.node),
            audit: &auditLog
        )
        return Acceptance()
    }
}
