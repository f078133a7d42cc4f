import Checkpointing
import JobModel
import ClusterState
import LinuxSystem

// Taking over one job from the previous agent.
extension JobRunner {
    /// Runs the steps of an adoption that report to the leader.
    ///
    /// On a node that is cut off they become the job's operation, so that the agent starts without a leader.
    private func finishAdoption(_ body: @escaping @NodeActor () async -> Void) async {
        guard !isAdoptionPostponed else { return await body() }
        let task = Task(name: "job.adopt") { await body() }
        guard await !controller.waitUnlessCutOff(for: task), operation == nil else { return }
        runOperation(.report) { await task.value }
    }

    /// Watches a container that runs, or reports the exit of one that ended meanwhile.
    func adopt(_ found: FoundContainer, _ record: JobRecord, stored: [CheckpointRecord]) async {
        let key = found.key
        switch found.state {
        case .ended(let exit):
            container = ContainerStatus(key: key, allocation: record.resources.allocation)
            // Use the time at which the container really ended, not the time of the adoption, to judge the job's
            // deadline.
            let moment = found.endedAt.map { min(max($0, record.incarnationStarted ?? $0), now()) }
            let reportExit: @NodeActor () async -> Void = { [self] in
                await closeCheckpoint(of: record, stored: stored)
                await handleExit(key, exit, at: moment)
            }
            guard record.specification.files.hasOutput, !isAdoptionPostponed else {
                return await finishAdoption(reportExit)
            }
            // Storing output may take hours, and the agent serves no requests until the adoption has returned.
            runOperation(.report, reportExit)
        case .running:
            // Pass no memory limit, so that it is written again: the previous agent's write may have been refused.
            watch(key, allocation: .zero, cpuLimit: record.cpuLimit, memoryLimit: nil)
            container?.isPaused = host.isPaused(key)
            container?.fullVolume = record.blockers.fullVolume?.name
            container?.isAlarmUnknown = true
            hasUnrecordedCheckpoint = completedCheckpoint(of: record, among: stored) != nil
            await finishAdoption { [self] in await resumeAdopted(key, record, stored: stored) }
        }
    }

    private func resumeAdopted(_ key: ContainerKey, _ record: JobRecord, stored: [CheckpointRecord]) async {
        await recordCompletedCheckpoint(record, stored: stored)
        let mayContinue = await newestState.job(key.job)?.state.mayHaveContainer == true
        hasUnrecordedCheckpoint = false
        // If the completed checkpoint was meant to stop the job, the container must not run again.
        guard mayContinue else { return }
        // The previous agent's operation is over, so only a paused container stays frozen.
        if !host.isPaused(key) {
            await bestEffort("thaw a container", of: key) { try await host.abilities.checkpoints?.thaw(key) }
        }
        bestEffort("set the CPU limit", of: key) { try host.setCPULimit(record.cpuLimit, of: key) }
        for hook in controller.hooks(for: record) { await hook.running(key, of: record, since: nil, in: context) }
        await failInterruptedCheckpoint(record)
        await report([.job(.adopted(job: key.job, incarnation: key.incarnation, time: now()))])
    }

    private func closeCheckpoint(of record: JobRecord, stored: [CheckpointRecord]) async {
        await recordCompletedCheckpoint(record, stored: stored)
        await failInterruptedCheckpoint(record)
    }

    /// Reports a container as lost if the job record expects it but it does not exist on the host.
    func reportMissingContainer(_ record: JobRecord, stored: [CheckpointRecord]) async {
        guard !record.specification.execution.isExternallyManaged else { return }
        switch record.state {
        case .running, .checkpointing, .stopping:
            await finishAdoption { [self] in
                await closeCheckpoint(of: record, stored: stored)
                await report([
                    .job(
                        .exited(
                            job: record.id,
                            incarnation: record.incarnation,
                            exit: .lost,
                            consumed: nil,
                            time: now()
                        )
                    )
                ])
            }
        case .queued, .starting, .restoring, .migrating, .suspended, .completed, .failed, .cancelled: break
        }
    }
}
