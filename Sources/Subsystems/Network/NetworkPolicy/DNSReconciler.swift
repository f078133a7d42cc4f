package import ClusterModel
package import ClusterState
package import Tunnels

/// Publishes the names of all jobs and nodes to this node's DNS servers.
package actor DNSReconciler: NetworkReconciler {
    private let server: any NameServer
    private let isolatedServer: any NameServer
    private let domain: @Sendable (UserID) throws -> String
    private var lastPublished = (hosts: (shared: "", isolated: ""), until: ContinuousClock.now)

    /// `isolated` serves isolated containers, and `domain` returns a user's domain.
    package init(
        _ server: any NameServer,
        isolated: any NameServer,
        domain: @escaping @Sendable (UserID) throws -> String
    ) {
        self.server = server
        isolatedServer = isolated
        self.domain = domain
    }

    package func reconcile(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        if .now >= lastPublished.until {
            // Rebuilding the host lists visits every name, so they are reused for 1 ms per name beyond 50, up to 1 s.
            let count = plan.members.count + state.count(of: .active)
            let hosts = try state.hosts(in: plan, domain: domain)
            lastPublished = (hosts, .now + min(.seconds(1), .milliseconds(max(0, count - 50))))
        }
        try await server.serve(lastPublished.hosts.shared, at: plan.settings.gateway)
        // Start this server before the first isolated container, whose first query would otherwise be refused.
        if state.access.isEnforced(.privacy) || plan.containers.contains(where: \.isIsolated) {
            try await isolatedServer.serve(lastPublished.hosts.isolated, at: plan.settings.gateway)
        } else {
            await isolatedServer.stop()
        }
    }

    package func remove() async {
        await server.stop()
        await isolatedServer.stop()
    }
}
