package import SubsystemCore
package import Peers
package import Placement
import Replication
package import Secrets

extension Subsystem {
    /// Cluster membership: joining, voters, leases and leaving.
    package static func cluster(
        _ node: ClusterNode,
        departure: DepartureService,
        voters: VoterPlan,
        keys: NodeKeyring,
        refusals: PeerRefusals
    ) -> Subsystem {
        let reachability = ReachabilityCheck(node)
        return Subsystem(
            "cluster",
            routes: GroupRoutes(delegate: node, directory: node.directory) { node.peers.noteContact(from: $0) }.routes,
            controllers: [
                AnnouncementController(), NodeLossController(),
                VoterController(cluster: node.localNode.cluster, plan: voters, keys: keys, raft: node.replica.raft),
            ],
            services: [node, departure, reachability],
            problems: { await refusals.problems + [node.addressProblem(), reachability.problem].compactMap(\.self) }
        )
    }
}
