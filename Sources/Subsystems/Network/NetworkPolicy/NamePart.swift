package import ClusterState
package import Tunnels

/// Keeps this node's name server told of all jobs and nodes.
package actor NamePart: NetworkPart {
    private let server: any NameServer
    private var last = (hosts: "", until: ContinuousClock.now)

    /// Starts nothing yet.
    package init(_ server: any NameServer) { self.server = server }

    package func follow(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        if .now >= last.until {
            // All names are gone through, so the more there are, the less often.
            let count = plan.members.count + state.count(of: .active)
            last = (state.hosts(in: plan), .now + min(.seconds(1), .milliseconds(max(0, count - 50))))
        }
        try await server.serve(last.hosts, at: plan.settings.gateway)
    }

    package func remove() async { await server.stop() }
}
