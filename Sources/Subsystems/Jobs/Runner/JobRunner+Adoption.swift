import Checkpointing
import JobModel
import ClusterState
import LinuxSystem

// Taking over one job from the previous agent.
extension JobRunner {
    /// Watches a container that runs, or reports the exit of one that ended meanwhile.
    func adopt(_ found: FoundContainer, _ record: JobRecord, stored: [CheckpointRecord]) async {
        let key = found.key
        switch found.state {
        case .ended(let exit):
            container = ContainerStatus(key: key, allocation: record.allocation)
            await settleInterruptedCheckpoint(record, stored: stored)
            await failInterruptedCheckpoint(record)
            // Its deadline is kept or missed by when it ended, not by when an agent looked.
            let moment = found.endedAt.map { min(max($0, record.incarnationStarted ?? $0), now()) }
            guard record.specification.files.hasOutput else { return await ended(key, exit, at: moment) }
            // Storing may take hours, and the agent answers nobody before this has returned.
            operate(.report) { [self] in await ended(key, exit, at: moment) }
        case .running:
            // Its memory limit is written with the first look at the job: the agent before may have been refused it.
            watch(key, allocation: .zero, cpuLimit: record.cpuLimit, memoryLimit: nil)
            container?.isPaused = host.isPaused(key)
            container?.isAlarmUnknown = true
            await settleInterruptedCheckpoint(record, stored: stored)
            await failInterruptedCheckpoint(record)
            // A container whose checkpoint was to stop it, and is complete, does nothing more.
            guard await newestState.job(key.job)?.state.mayHaveContainer == true else { return }
            // Whatever was being done with it when the last agent ended, only a pause lets it stand still.
            if !host.isPaused(key) { await bestEffort("thaw a container", of: key) { try await host.checkpoints?.thaw(key) } }
            bestEffort("set the CPU limit", of: key) { try host.setCPULimit(record.cpuLimit, of: key) }
            for hook in controller.hooks { await hook.running(key, of: record, since: nil, in: hookContext) }
            await report([.job(.adopted(job: key.job, incarnation: key.incarnation, time: now()))])
        }
    }

    /// Reports a container that the record names and the host does not have.
    func reportGone(_ record: JobRecord, stored: [CheckpointRecord]) async {
        guard !record.specification.execution.isExternallyManaged else { return }
        switch record.state {
        case .running, .checkpointing, .stopping:
            await settleInterruptedCheckpoint(record, stored: stored)
            await failInterruptedCheckpoint(record)
            await report([
                .job(.exited(job: record.id, incarnation: record.incarnation, exit: .lost, consumed: nil, time: now()))
            ])
        case .queued, .starting, .restoring, .migrating, .suspended, .completed, .failed, .cancelled: break
        }
    }
}
