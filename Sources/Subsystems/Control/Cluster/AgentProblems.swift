import ClusterState
import ControlMessages
import JobModel
package import Jobs
package import Replication
package import SubsystemCore

/// Collects what is wrong with this agent, for `godwit status` and the health endpoint.
package struct AgentProblems: Sendable {
    let node: OwnNode
    let replica: Replica
    let controller: NodeController
    let reported: @Sendable () async -> [String]

    package init(
        node: OwnNode,
        replica: Replica,
        controller: NodeController,
        reported: @escaping @Sendable () async -> [String]
    ) {
        self.node = node
        self.replica = replica
        self.controller = controller
        self.reported = reported
    }

    /// What is wrong with this agent, one line each, with the remedy.
    package func lines() async -> [String] {
        var lines: [String] = []
        if let problem = await controller.storageProblem {
            lines.append(problem)
        } else if let failure = await replica.lastFailure {
            lines.append("State cannot be written: \(failure)")
        }
        if let problem = await replica.standstill { lines.append(problem) }
        if let problem = await replica.snapshotProblem { lines.append(problem) }
        lines += await reported()
        lines += node.capabilities.filter { !$0.isPresent && $0.isRequired }.map { "\($0.cost) \($0.remedy)" }
        let statuses = await controller.allRuntimeStatuses
        let state = await replica.state
        for record in state.activeJobs + state.jobs(in: .waitingDeadline).prefix(JobSummaries.unpagedLimit) {
            let name = record.specification.name
            // The first tries may do; then somebody should know.
            if let obstacle = record.restoreObstacle, obstacle.tries > 2 {
                lines.append("Job '\(name)' waits to go on from its checkpoint. \(obstacle.reason)")
            }
            guard statuses[record.id]?.condition == "atrisk" else { continue }
            lines.append(
                "Job '\(name)' is expected to miss its deadline; `godwit job explain --all \(name)` says why."
            )
        }
        return lines
    }
}
