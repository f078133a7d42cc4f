package import ClusterModel
package import ClusterState
package import Tunnels

/// Publishes the names of jobs and nodes to this node's DNS servers, and looks up those that a view lacks.
package actor DNSReconciler: NetworkReconciler {
    private let server: any NameServer
    private let isolatedServer: any NameServer
    private let scopedServers: ScopedNameServers
    private let domain: @Sendable (UserID) throws -> String
    private let lookup: NameLookup
    private var settings = NetworkSettings()
    private var lastPublished = (hosts: (shared: "", isolated: ""), until: ContinuousClock.now)
    private var scopedHosts: [NameScope: String] = [:]

    /// `isolated` serves isolated containers, and `domain` returns a user's domain.
    package init(
        _ server: any NameServer,
        isolated: any NameServer,
        scoped: ScopedNameServers,
        lookup: NameLookup,
        domain: @escaping @Sendable (UserID) throws -> String
    ) {
        self.server = server
        isolatedServer = isolated
        scopedServers = scoped
        self.lookup = lookup
        self.domain = domain
    }

    /// Starts the servers of new scopes, and returns the port of each local container's server.
    ///
    /// The firewall calls this before it lets a new container send, so that the first query is answered correctly.
    func scopedPorts(_ plan: NetworkPlan, _ state: ClusterState) async -> [IPv4Address: UInt16] {
        let scopes = state.nameScopes(on: plan.localMember.node)
        if scopes.keys.contains(where: { scopedHosts[$0] == nil }) {
            // `reconcile` meets the same error, and reports it.
            try? rebuildHosts(plan, state)
            try? await scopedServers.serve(scopedHosts, at: plan.settings.gateway)
        }
        return await scopedServers.ports(of: scopes)
    }

    private func rebuildHosts(_ plan: NetworkPlan, _ state: ClusterState) throws {
        let names = state.networkNames
        let scopes = state.nameScopes(on: plan.localMember.node)
        scopedHosts = try names.hosts(of: scopes, rules: state.networkPolicy.rules, in: plan.settings, domain: domain)
        // Rebuilding the host lists visits every name, so they are reused for 1 ms per name beyond 50, up to 1 s.
        let count = plan.members.count + state.count(of: .active)
        let hosts = try names.hosts(in: plan.settings, domain: domain)
        lastPublished = (hosts, .now + min(.seconds(1), .milliseconds(max(0, count - 50))))
    }

    package func reconcile(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        settings = plan.settings
        if .now >= lastPublished.until { try rebuildHosts(plan, state) }
        func resolver(isIsolated: Bool) -> NameResolver? {
            guard state.isView else { return nil }
            return { await self.addresses(of: $0, isIsolated: isIsolated) }
        }
        try await server.serve(lastPublished.hosts.shared, at: settings.gateway, resolver: resolver(isIsolated: false))
        // Start this server before the first isolated container, whose first query would otherwise be refused.
        if state.access.isEnforced(.privacy)
            || state.hostedContainers(on: plan.localMember.node).contains(where: \.isIsolated)
        {
            try await isolatedServer.serve(
                lastPublished.hosts.isolated,
                at: settings.gateway,
                resolver: resolver(isIsolated: true)
            )
        } else {
            await isolatedServer.stop()
        }
        try await scopedServers.serve(scopedHosts, at: settings.gateway)
        if !plan.mayBeOutdated { await scopedServers.stopUnused() }
    }

    /// Answers from the hosts lines that a full replica would serve, so that the same names stay private.
    private func addresses(of labels: [String], isIsolated: Bool) async -> [IPAddress]? {
        guard let label = labels.first, isDNSLabel(label) else { return [] }
        guard let hosts = try? await lookup.names(labelled: label)?.hosts(in: settings, domain: domain) else {
            return nil
        }
        let name = labels.joined(separator: ".")[...]
        let lines = (isIsolated ? hosts.isolated : hosts.shared).split(separator: "\n").map { $0.split(separator: " ") }
        return lines.filter { $0.dropFirst().contains(name) }.compactMap { IPAddress(String($0[0])) }.shuffled()
    }

    package func remove() async {
        scopedHosts = [:]
        await scopedServers.stopAll()
        await server.stop()
        await isolatedServer.stop()
    }
}
