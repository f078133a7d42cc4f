import ClusterState
import JobModel
import Logging

// Starts and restores that fail through the node's fault.
extension JobRunner {
    /// Throws a ``MountFault`` if the node cannot give the job one of its paths.
    func checkMounts(of record: JobRecord) async throws {
        guard record.specification.touchesNodePaths else { return }
        try await settings.mounts.check(record, on: node, await newestState)
    }

    /// Hands the job back for another node; false if the state does not take it, as during an upgrade.
    func declineStart(_ key: ContainerKey, _ code: Reason.Code, because reason: String) async -> Bool {
        logger.warning("job.start.declined", metadata: ["job": "\(job)", "reason": "\(reason)"])
        if blockRun?.key == key {
            // The state does not know yet that this task has begun.
            let write = controller.taskReporter.add(TaskRun(job: job, incarnation: key.incarnation))
            controller.taskReporter.hurry()
            await controller.applied(write)
        }
        let command = JobCommand.startDeclined(
            job: job,
            incarnation: key.incarnation,
            reason: reason,
            code: code,
            time: now()
        )
        return await report([.job(command)]).last?.acceptance != nil
    }
}

extension NodeController {
    /// Starts a review of the mounts if one is due.
    func reviewMounts(among records: [JobRecord], _ state: ClusterState) {
        guard let due = mountReviewDue, due <= steady() else { return }
        let running = records.filter { runners[$0.id]?.isIdle == false && $0.specification.touchesNodePaths }
        guard !running.isEmpty || settings.mounts.hasFaults else { return }
        mountReviewDue = nil
        Task(name: "mounts.review") {
            try? await settings.mounts.review(running: running, on: node, state)
            mountReviewDue = steady() + MountMonitor.period
        }
    }
}

extension JobSpecification {
    /// Whether its start may wait for a file server.
    var touchesNodePaths: Bool { runsOnNodeFiles || !volumes.isEmpty || datasets != nil || !usedNodePaths.isEmpty }
}
