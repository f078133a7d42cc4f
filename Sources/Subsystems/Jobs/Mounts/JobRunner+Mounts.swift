import ClusterState
import JobModel

// Checks of the mounts that jobs need, before a start and while they run.
extension JobRunner {
    /// Throws a ``MountFault`` if the node cannot give the job one of its paths.
    func checkMounts(of record: JobRecord) async throws {
        guard record.specification.touchesNodePaths else { return }
        try await settings.mounts.check(record, on: node, await newestState, replica: controller.replica)
    }
}

extension NodeController {
    /// Starts the periodic check of the mounts in the background, if it is due.
    func recheckMounts(among records: [JobRecord], _ state: ClusterState) {
        guard let due = nextMountCheck, due <= monotonicNow() else { return }
        let running = records.filter { runners[$0.id]?.isIdle == false && $0.specification.touchesNodePaths }
        guard !running.isEmpty || settings.mounts.hasFaults else { return }
        nextMountCheck = nil
        Task(name: "mounts.review") {
            try? await settings.mounts.recheck(running: running, on: node, state, replica: replica)
            nextMountCheck = monotonicNow() + MountMonitor.period
        }
    }
}

extension JobSpecification {
    /// Whether the job uses paths on the node, so that an unresponsive file server could block its start.
    var touchesNodePaths: Bool { runsOnNodeFiles || !volumes.isEmpty || datasets != nil || !usedNodePaths.isEmpty }
}
