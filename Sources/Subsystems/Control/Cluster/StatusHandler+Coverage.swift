import AgentMessages
import Cluster
import ClusterState
import ControlMessages
import JobModel
import Methods
import Peers
import Raft
import Replication
import SubsystemCore

// Warnings about nodes that `godwit status` does not query, and about sites without a voter.
extension StatusHandler {
    /// The end of the warning about missing reports, by which other agents find it in the leader's answer.
    static let missingReportsRemedy = "That takes some seconds after a node starts or the leader changes."

    /// Adds what the leader knows from lease requests about the nodes outside the Raft group.
    func addReports(to survey: inout Survey, _ state: ClusterState, _ raftStatus: ReplicaStatus) async {
        guard let leader = liveness.leader else { return }
        let reports = leader.reports.all
        let overdue = await leader.overdueNodes(in: state)
        var missingCount = 0
        var atRiskCount = await agentProblems.jobsAtRisk().count
        for record in state.nodes where record.state == .active && record.node != node.node {
            let report = reports[record.node]
            if let count = report?.jobsAtRisk, count > 0 {
                atRiskCount += min(Int(count), state.count(of: .on(record.node)))
            }
            guard record.owner == nil, !raftStatus.membership.contains(RaftMemberID(rawValue: record.member)),
                !state.isExpectedOffline(record.node)
            else { continue }
            if report == nil, !overdue.contains(record.node) { missingCount += 1 }
            survey.reported[record.node] = report.map(Self.problems(in:))
        }
        survey.jobsAtRisk = UInt32(clamping: atRiskCount)
        guard missingCount > 0 else { return }
        let subject = missingCount == 1 ? "One node has" : "\(missingCount) nodes have"
        survey.warnings = ["\(subject) not been checked for local problems yet. \(Self.missingReportsRemedy)"]
    }

    /// The reported problems of the workers that renew their leases, but that the leader cannot call.
    func problemsOfUnreachableWorkers(_ state: ClusterState, _ raftStatus: ReplicaStatus) async -> [NodeID: [Problem]] {
        guard let leader = liveness.leader else { return [:] }
        let overdue = await leader.overdueNodes(in: state)
        return leader.reports.all.mapValues(Self.problems(in:)).filter { name, problems in
            guard let record = state.node(name), record.state.isLive, !overdue.contains(name) else { return false }
            return record.membership(in: raftStatus) == "worker" && problems.contains(where: \.isUnreachableAddress)
        }
    }

    private static func problems(in report: WireNodeReport) -> [Problem] {
        let problems = report.problems.map { wire in
            var problem = Problem(wire)
            problem.reportedBy = []
            return problem
        }
        guard problems.contains(where: \.isUnreachableAddress) else { return problems }
        // The node's other network problems follow from its address, and would suggest a wrong remedy.
        return problems.filter { $0.isUnreachableAddress || $0.reason.code != .networkProblem }
    }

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
        var restrictions: Set<[SiteID]> = []
        state.visit(.siteRestricted) { job in
            if let sites = job.specification.allowedSites, viewer.includes(job) { restrictions.insert(sites) }
            return true
        }
        let sitesWithoutVoter = Set(restrictions.filter { voterSites.isDisjoint(with: $0) }.joined()).sorted()
        guard !sitesWithoutVoter.isEmpty else { return [] }
        return [
            "Jobs are restricted to \(sitesWithoutVoter.siteNames), where no node is a voter. Their logs and results "
                + "are lost when an autoscaled machine stops. An administrator can name a voter there with "
                + "`godwit access voters`."
        ]
    }
}
