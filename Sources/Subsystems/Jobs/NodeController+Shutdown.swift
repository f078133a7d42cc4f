import JobModel
import ClusterState
import Logging
import ResourceSamples

// Checkpoints the node's jobs when the machine shuts down, and ends their operations when the agent stops.
extension NodeController {
    /// Whether a shutdown would stop a container here.
    package var hasContainers: Bool { runners.values.contains { $0.container != nil } }

    /// Stops each job with a checkpoint, and waits until other nodes have their copies; returns within the time limit.
    ///
    /// The jobs are requeued, and continue on another node or after the reboot. The init system kills any remaining
    /// container, and the container's shim records the exit as a shutdown.
    package func stopJobsForShutdown(within limit: Duration) async {
        isShuttingDown = true
        let deadline = ContinuousClock.now + limit
        var attemptedJobs: Set<JobID> = []
        logger.notice("shutdown.began", metadata: ["containers": "\(containers.count)", "limit": "\(limit.text)"])
        while ContinuousClock.now < deadline, !Task.isCancelled {
            let state = await newestState
            let waiting = containers.filter { !attemptedJobs.contains($0.key.job) && isWorthSaving($0, state) }
            // Start with the smallest jobs, to save as many as possible within the time limit.
            for status in waiting.sorted(by: {
                $0.recentSamples.last?.memory ?? .zero < $1.recentSamples.last?.memory ?? .zero
            }) {
                guard let runner = runners[status.key.job], runner.operation == nil,
                    let record = state.job(status.key.job), record.state == .running
                else { continue }
                if !record.role.hasOwnLifecycle {
                    runner.stopGangForShutdown(record)
                } else {
                    runner.checkpoint(record, status.key)
                }
                if runner.operation != nil { attemptedJobs.insert(record.id) }
            }
            let isBusy = attemptedJobs.contains { job in
                runners[job]?.operation != nil || runners[job]?.container?.isStoppedForShutdown == true
                    || awaitsCopies(job, state)
                    || state.job(job).map { !$0.role.hasOwnLifecycle && $0.request != nil } == true
            }
            // Give up once the node's lease has expired, because no leader is reachable to record a checkpoint.
            if waiting.isEmpty && !isBusy || fence.hasExpired { break }
            try? await Task.sleep(for: .milliseconds(50))
        }
        logger.notice("shutdown.ended", metadata: ["unsaved": "\(containers.count { $0.exit == nil })"])
    }

    private func isWorthSaving(_ status: ContainerStatus, _ state: ClusterState) -> Bool {
        guard host.abilities.checkpoints != nil, status.exit == nil, let record = state.job(status.key.job) else {
            return false
        }
        return record.specification.checkpoint.recovery == .restore && record.state != .stopping
            && !settings.missingFeatures.contains(record.specification.checkpointFeature)
    }

    /// Whether a job's newest checkpoint is on this node alone, although another node could have a copy.
    private func awaitsCopies(_ job: JobID, _ state: ClusterState) -> Bool {
        guard let record = state.job(job), let entry = record.checkpoints.newestGood, entry.holders == [node],
            entry.seal != nil
        else { return false }
        // The leader chooses the nodes that get copies a moment after the checkpoint is recorded.
        let mayBeChosen = state.nodes.count > 1 && now() - record.stateSince < .seconds(2)
        return mayBeChosen || entry.wantedCopies.contains { state.node($0)?.state == .active }
    }

    // MARK: Agent exit

    static let stopReason = "the agent stops"

    /// Aborts all checkpoints, waits for their end, and thaws the containers that are still frozen after the timeout.
    ///
    /// A container would otherwise stay frozen until the next agent starts. A user's checkpoint request remains in the
    /// job record, so the next agent carries it out.
    func abortCheckpoints() async {
        let clock = ContinuousClock()
        let deadline = clock.now + settings.checkpointTimeout
        var nextAbort = clock.now
        while clock.now < deadline {
            let inProgress = runners(doing: .checkpoint)
            if inProgress.isEmpty { return }
            if clock.now >= nextAbort {
                // Repeat the abort each second, because an operation ignores it during a thaw.
                for runner in inProgress { runner.operation?.abort?(Self.stopReason) }
                nextAbort = clock.now + .seconds(1)
            }
            try? await clock.sleep(for: .milliseconds(10))
        }
        for runner in runners(doing: .checkpoint).sorted(by: { $0.job < $1.job }) { await runner.abandonCheckpoint() }
    }

    /// Waits until all post-copy restores have loaded their memory, as their containers would die with the agent.
    func finishPostCopies() async {
        let inProgress = runners.values.compactMap { $0.postCopy }
        guard !inProgress.isEmpty else { return }
        logger.info("restore.memory.awaited", metadata: ["containers": "\(inProgress.count)"])
        let limit = Task { try? await Task.sleep(for: settings.postCopyTimeout) }
        let all = Task {
            for postCopyTask in inProgress { await postCopyTask.value }
            limit.cancel()
        }
        await limit.value
        all.cancel()
    }

    /// Aborts the migrations that cannot survive an agent exit, and waits until none is left.
    func abortMigrations() async {
        let deadline = ContinuousClock.now + settings.checkpointTimeout
        while ContinuousClock.now < deadline {
            var isAnyInProgress = false
            for operation in runners(doing: .migrate).compactMap({ $0.operation }) {
                guard await operation.blocksAgentExit?() == true else { continue }
                isAnyInProgress = true
                operation.abort?(Self.stopReason)
            }
            if !isAnyInProgress { return }
            try? await Task.sleep(for: .milliseconds(20))
        }
    }
}
