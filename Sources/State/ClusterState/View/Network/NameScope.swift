package import JobModel

/// The containers that get the same answers from DNS: those of one owner in one stack, or outside any stack.
package struct NameScope: Sendable, Hashable {
    /// The Kubernetes namespace of a service that belongs to no stack.
    private static let defaultNamespace = "default"
    /// The name under which nginx configurations for Kubernetes find the DNS server.
    private static let kubernetesServer = "kube-dns.kube-system.svc.cluster.local"

    package let owner: UserID
    /// The name of the stack; nil outside any stack.
    package let stack: String?
    /// Whether other names come from the server for isolated containers.
    package let isIsolated: Bool

    package init(owner: UserID, stack: String?, isIsolated: Bool) {
        self.owner = owner
        self.stack = stack
        self.isIsolated = isIsolated
    }

    /// The scope's names as a hosts(5) file; `own` are the owner's, and `opened` those that firewall rules add.
    ///
    /// All names are complete, because nginx and musl do not append a search domain.
    func hosts(own: [NetworkName], opened: [NetworkName], in settings: NetworkSettings, domain: String) -> String {
        func short(_ names: [String]) -> [String] { names.flatMap { ["\($0).godwit", $0, "\($0).\(domain)"] } }
        func qualified(_ names: [String], of job: NetworkName) -> [String] {
            let namespace = job.stack?.stack ?? Self.defaultNamespace
            return names.flatMap { name in
                [".godwit", "", ".svc", ".svc.cluster.local"].map { "\(name).\(namespace)\($0)" }
            }
        }
        let neighbours = own.filter { $0.stack?.stack == stack }
        let services = own.filter { $0.kind != .job }
        // A name means what the first group that has it says.
        let groups: [[(NetworkName, [String])]] = [
            neighbours.map { ($0, short([$0.stack?.name ?? $0.name])) },
            neighbours.filter { $0.stack != nil }.map { ($0, short($0.aliases ?? [])) },
            own.map { ($0, short([$0.name])) },
            own.filter { $0.stack == nil }.map { ($0, short($0.aliases ?? [])) },
            services.map { ($0, qualified([$0.stack?.name ?? $0.name], of: $0)) },
            services.map { ($0, qualified($0.aliases ?? [], of: $0)) },
            opened.map { ($0, ["\($0.name).\($0.owner).godwit", "\($0.name).\($0.owner)"]) },
        ]
        var text = "\(settings.gateway) \(Self.kubernetesServer)\n"
        var taken: Set<String> = [Self.kubernetesServer]
        for group in groups {
            for (job, names) in group {
                let line = names.filter { !taken.contains($0) }.joined(separator: " ")
                guard !line.isEmpty else { continue }
                text += "\(job.address) \(line)\n"
                if job.isRouted { text += "\(settings.ipv6(job.address)) \(line)\n" }
            }
            taken.formUnion(group.flatMap(\.1))
        }
        return text
    }
}

extension NetworkNameList {
    /// The hosts(5) file of each scope, given the scope's containers on this node.
    ///
    /// A scope has its owner's names, and those of the jobs that a rule opens to one of its containers.
    package func hosts(
        of scopes: [NameScope: [PlacedAddress]],
        rules: [FirewallRule],
        in settings: NetworkSettings,
        domain: (UserID) throws -> String
    ) rethrows -> [NameScope: String] {
        guard !scopes.isEmpty else { return [:] }
        let byOwner = Dictionary(grouping: jobs, by: \.owner)
        var hosts: [NameScope: String] = [:]
        for (scope, containers) in scopes {
            var opened: [NetworkName] = []
            for rule in rules where rule.from == .containers || containers.contains(where: rule.from.includes) {
                guard case .job(_, let owner) = rule.to, isDNSLabel(owner.rawValue) else { continue }
                opened += (byOwner[owner] ?? []).filter { $0.isOpened(by: rule) && !opened.contains($0) }
            }
            let own = byOwner[scope.owner] ?? []
            hosts[scope] = scope.hosts(own: own, opened: opened, in: settings, domain: try domain(scope.owner))
        }
        return hosts
    }
}

extension ClusterState {
    /// The scopes of a node's containers, with those containers; a job that is only assigned has a scope already.
    package func nameScopes(on node: NodeID) -> [NameScope: [PlacedAddress]] {
        var scopes: [NameScope: [PlacedAddress]] = [:]
        for job in jobs(in: .on(node)) where job.specification.network != nil && job.address?.isRouted != false {
            let specification = job.specification
            let scope = NameScope(
                owner: job.submitter,
                stack: specification.stack?.stack,
                isIsolated: specification.isIsolated
            )
            scopes[scope, default: []] += [job.placedAddress].compactMap(\.self)
        }
        for lease in addressLeases where lease.node == node {
            scopes[NameScope(owner: lease.owner, stack: nil, isIsolated: true), default: []].append(lease.placedAddress)
        }
        return scopes
    }
}
