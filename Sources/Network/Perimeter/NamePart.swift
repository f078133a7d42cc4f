package import ClusterState
package import Tunnels

/// Keeps this node's name server told of all jobs and nodes.
package struct NamePart: NetworkPart {
    private let server: any NameServer

    /// Starts nothing yet.
    package init(_ server: any NameServer) { self.server = server }

    package func follow(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        try await server.serve(state.hosts(in: plan), at: plan.settings.gateway)
    }

    package func remove() async { await server.stop() }
}
