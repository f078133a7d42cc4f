import ClusterState
import Containers
import ControlMessages
package import JobModel
package import Jobs
import Raft
package import Replication
package import SubsystemCore

/// Collects what is wrong with this agent, for `godwit status` and the health endpoint.
package struct AgentProblems: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let subsystemProblems: @Sendable () async -> [Problem]

    package init(
        node: LocalNodeInfo,
        replica: Replica,
        controller: NodeController,
        subsystemProblems: @escaping @Sendable () async -> [Problem]
    ) {
        self.node = node
        self.replica = replica
        self.controller = controller
        self.subsystemProblems = subsystemProblems
    }

    /// The current problems of this agent and its jobs.
    package func all() async -> [Problem] {
        var problems: [Problem] = []
        func add(_ code: Reason.Code, _ message: String?) {
            if let message { problems.append(Problem(Reason(code, node: node.node), message: message)) }
        }
        let writeFailure = await replica.lastFailure.map { "State cannot be written: \($0)" }
        add(.storageFailed, await controller.storageProblem ?? writeFailure)
        if await replica.isStalledSoleVoter, await !replica.status.membership.learners.isEmpty {
            add(
                .storageFailed,
                "The only voter cannot write its log, so a standby that restarts or has missed changes gets no lease, "
                    + "and its jobs are frozen. Free space on the disk of node \(node.node), or repair it."
            )
        }
        add(.replicaStopped, await replica.haltReason)
        if let message = await replica.snapshotProblem {
            problems.append(Problem(Reason(.snapshotTooLarge), message: message))
        }
        problems += await subsystemProblems()
        problems += controller.settings.mounts.problems(on: node.node)
        problems += controller.settings.kernelLimits.problems(on: node.node)
        for missing in node.currentCapabilities where !missing.isPresent && missing.isRequired {
            let restart =
                node.recheckPrerequisites().contains { $0.name == missing.name } ? "" : " Then restart the agent."
            add(.prerequisiteMissing, "\(missing.cost) \(missing.remedy)\(restart)")
        }
        let atRisk = await jobsAtRisk()
        let state = await replica.state
        if state.access.isEnforced(.privacy),
            let missingCapability = node.currentCapabilities.first(where: {
                $0.name == UserNamespace.prerequisiteName && !$0.isPresent
            })
        {
            add(.noUserNamespaces, "\(missingCapability.cost) \(missingCapability.remedy)")
        }
        let affected = atRisk.union(state.jobs(in: .withCheckpointProblems).map(\.id)).compactMap(state.job)
        let active = affected.filter { !$0.state.isFinal && !$0.awaitsFirstPlacement }.sorted {
            $0.sortKey < $1.sortKey
        }
        for record in active + state.jobs(in: .waitingDeadline).prefix(JobSummaries.unpagedLimit) {
            let name = record.specification.name
            // Report a blocked restore only after several attempts, because the first retries often succeed.
            if let retryState = record.checkpoints.restoreRetry, retryState.tries > 2 {
                let names = ["jobName": name, "detail": retryState.reason]
                problems.append(Problem(Reason(.restoreStuck, job: record.id, names: names)))
            }
            if atRisk.contains(record.id) {
                problems.append(Problem(Reason(.deadlineAtRisk, job: record.id, names: ["jobName": name])))
            }
        }
        return problems
    }

    /// The jobs whose deadlines this node expects to be missed.
    func jobsAtRisk() async -> Set<JobID> {
        Set(await controller.allRuntimeStatuses.filter { $0.value.condition == "atrisk" }.keys)
    }
}
