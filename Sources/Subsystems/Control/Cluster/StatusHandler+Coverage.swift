import ClusterState
import JobModel
import Peers

// Warnings about nodes that `godwit status` does not query, and about sites without a voter.
extension StatusHandler {
    /// Warns if the cluster has more nodes than `godwit status` queries.
    static func surveyWarnings(liveNodes: Int) -> [String] {
        guard liveNodes > PeerQueries.limit + 1 else { return [] }
        return [
            "Only \(PeerQueries.limit + 1) of \(liveNodes) nodes were checked for local problems. Monitor the "
                + "health endpoint of each agent."
        ]
    }

    /// Warns if the caller's jobs are restricted to sites that have no voter to collect and keep their output.
    static func residencyWarnings(_ state: ClusterState, voters: [String], for viewer: Visibility) -> [String] {
        let voterSites = Set(voters.compactMap { state.node(NodeID(rawValue: $0))?.site })
        let restrictions = state.activeJobs.filter(viewer.includes).compactMap(\.specification.allowedSites)
        let sitesWithoutVoter = Set(restrictions.filter { voterSites.isDisjoint(with: $0) }.joined()).sorted()
        guard !sitesWithoutVoter.isEmpty else { return [] }
        return [
            "Jobs are restricted to \(sitesWithoutVoter.siteNames), where no node is a voter. Their logs and results "
                + "are lost when an autoscaled machine stops. An administrator can name a voter there with "
                + "`godwit access voters`."
        ]
    }
}
