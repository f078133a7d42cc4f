import ClusterModel
import ClusterState
import Peers
import Raft
import Replication

/// Keeps a worker of a very large cluster connected to all voters.
///
/// A new leader then needs no TLS handshakes, of which thousands would take much of a lease.
struct VoterConnections: Sendable {
    let site: SiteID
    let replica: Replica
    let fence: LeaderFence
    let peers: any PeerLink

    private static let smallestNodeCount = 1000
    /// The mean interval between pings for each node of the cluster, which gives a voter 100 pings a second.
    private static let intervalPerNode = Duration.milliseconds(10)
    private static let shortestInterval = Duration.seconds(60)
    private static let timeout = Duration.seconds(5)

    /// Pings the voters until the task is cancelled, often enough that they close no connection as idle.
    func run() async {
        while true {
            let interval = max(Self.shortestInterval, Self.intervalPerNode * fence.scale.nodeCount)
            do { try await Task.sleep(for: interval * Double.random(in: 0.5...1.5)) } catch { return }
            await pingFollowers()
        }
    }

    func pingFollowers() async {
        guard fence.scale.nodeCount >= Self.smallestNodeCount else { return }
        for voter in await followers() { _ = try? await peers.ping(voter, timeout: Self.timeout) }
    }

    /// The other voters than the leader, except those behind gateways, which relay a limited number of connections.
    private func followers() async -> [NodeID] {
        let status = await replica.status
        guard status.isView, let leader = status.leader else { return [] }
        let state = await replica.state
        let hasGateways = state.contacts.contains(where: \.isGateway)
        let records = status.membership.voters.filter { $0 != leader }.map(\.rawValue).compactMap(
            state.node(withMember:)
        )
        return records.filter { !hasGateways || $0.site == site }.map(\.node)
    }
}
