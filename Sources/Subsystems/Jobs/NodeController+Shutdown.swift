import JobModel
import ClusterState
import Logging
import Replication
import ResourceSamples

// Saving the node's jobs when its machine shuts down.
extension NodeController {
    /// Whether a shutdown would stop a container here.
    package var hasContainers: Bool { !containers.isEmpty }

    /// Stops each job with a checkpoint, and waits until other nodes have their copies; returns within the time limit.
    ///
    /// The jobs go back to the queue, and continue on another node or after the boot. A container that is left is ended
    /// by the init system, and its shim records that as a shutdown.
    package func stopJobsForShutdown(within limit: Duration) async {
        isShuttingDown = true
        let end = ContinuousClock.now + limit
        var tried: Set<JobID> = []
        logger.notice("shutdown.began", metadata: ["containers": "\(containers.count)", "limit": "\(limit.text)"])
        while ContinuousClock.now < end, !Task.isCancelled {
            let state = await newestState
            let waiting = containers.values.filter { !tried.contains($0.key.job) && isWorthSaving($0, state) }
            // The smallest first, so that the most jobs are saved in the time.
            for status in waiting.sorted(by: { $0.memory < $1.memory }) where operations[status.key.job] == nil {
                guard let record = state.job(status.key.job), record.state == .running else { continue }
                checkpoint(record, status.key)
                if operations[record.id] != nil { tried.insert(record.id) }
            }
            let isBusy = tried.contains { job in
                operations[job] != nil || containers[job]?.isStoppedForShutdown == true || awaitsCopies(job, state)
            }
            // Without a lease there is no leader to record a checkpoint.
            if waiting.isEmpty && !isBusy || fence.hasExpired { break }
            try? await Task.sleep(for: .milliseconds(50))
        }
        logger.notice("shutdown.ended", metadata: ["unsaved": "\(containers.values.count { $0.exit == nil })"])
    }

    private func isWorthSaving(_ status: ContainerStatus, _ state: ClusterState) -> Bool {
        guard status.exit == nil, let record = state.job(status.key.job) else { return false }
        return record.specification.checkpoint.recovery == .restore && record.state != .stopping
    }

    /// Whether a job's newest checkpoint is on this node alone, although another node could have a copy.
    private func awaitsCopies(_ job: JobID, _ state: ClusterState) -> Bool {
        guard let record = state.job(job), let entry = record.newestGoodCheckpoint, entry.holders == [node],
            entry.seal != nil
        else { return false }
        // The leader chooses the nodes a moment after the checkpoint is recorded.
        let mayBeChosen = state.nodes.count > 1 && now() - record.stateSince < .seconds(2)
        return mayBeChosen || entry.wantedCopies.contains { state.node($0)?.state == .active }
    }
}

extension NodeController.ContainerStatus {
    fileprivate var memory: ByteCount { recent.last?.memory ?? .zero }
}
