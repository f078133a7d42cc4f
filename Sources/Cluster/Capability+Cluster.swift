package import Capabilities
package import Peers
package import Placement
import Replication
package import Secrets

extension Capability {
    /// Makes this agent one of many: joining, voting, the right to run, and leaving.
    package static func cluster(
        _ node: ClusterNode,
        departure: DepartureService,
        voters: VoterPlan,
        keys: OwnKeys,
        refusals: PeerRefusals
    ) -> Capability {
        Capability(
            "cluster",
            routes: GroupRoutes(delegate: node, directory: node.directory) { node.peers.heard(from: $0) }.routes,
            duties: [
                AnnouncementDuty(), LossDuty(),
                VoterDuty(cluster: node.facts.cluster, plan: voters, keys: keys, raft: node.replica.raft),
            ],
            services: [node, departure],
            problems: { refusals.problems }
        )
    }
}
