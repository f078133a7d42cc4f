import Checkpointing
import ClusterModel
import ClusterState
import Copies
import Logging
import Replication

// Taking over what an earlier agent has left.
extension NodeController {
    /// Finds what runs from before, takes over what belongs here, ends what does not, and reports what is gone.
    package func open() async throws {
        let found = try await host.adopt()
        // In this order: the disk may come while this goes on.
        let absence = await images.absence()
        let stored = try await images.catalog()
        let state = await newestState
        var seen: Set<JobID> = []
        for container in found {
            let record = state.job(container.key.job)
            if let number = container.heldMove, container.state == .running {
                // Whose it is, only the log can tell: what is known here may be older than what the agent before has
                // done.
                if let record, record.node == node { seen.insert(record.id) }
                let claim = Claim(
                    memory: record?.memoryLimit ?? .zero,
                    devices: container.devices,
                    disk: record?.specification.container.disk
                )
                claims[container.key.job] = claim
                watch(container.key, allocation: .zero, cpuLimit: record?.cpuLimit, memoryLimit: record?.memoryLimit)
                hold(container.key, move: number, record)
                continue
            }
            guard let record, record.incarnation == container.key.incarnation, record.state.mayHaveContainer,
                record.node == node
            else {
                await endStray(container, record)
                continue
            }
            if !container.mayHaveRun, record.migrationTask(on: node) == .receive(container.key.incarnation) {
                // Its restore was cut short by the end of the agent, and the source has all of it still: the move goes
                // on.
                await endStray(container, record)
                continue
            }
            seen.insert(record.id)
            await adopt(container, record, stored: stored)
        }
        for record in state.activeJobs(on: node) where record.node == node && !seen.contains(record.id) {
            if record.state.mayHaveContainer {
                claim(record.id, record.specification, memoryLimit: record.memoryLimit)
            }
            switch record.state {
            case .running, .checkpointing, .stopping:
                await settleInterruptedCheckpoint(record, stored: stored)
                await failInterruptedCheckpoint(record)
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
            case .queued, .starting, .restoring, .migrating, .suspended, .completed, .failed, .cancelled: break
            }
        }
        if let absence {
            logger.error("checkpoints.absent", metadata: ["reason": "\(absence)"])
        } else {
            await compareCatalog(await newestState, stored: stored)
        }
        await reconcile(jobsOfConcern(await newestState).map(\.id))
    }

    private func adopt(_ container: FoundContainer, _ record: JobRecord, stored: [CheckpointRecord]) async {
        let key = container.key
        claims[key.job] = Claim(
            memory: record.memoryLimit ?? .zero,
            devices: container.devices,
            disk: record.specification.container.disk
        )
        switch container.state {
        case .ended(let exit):
            containers[key.job] = ContainerStatus(key: key, allocation: record.allocation)
            await settleInterruptedCheckpoint(record, stored: stored)
            await failInterruptedCheckpoint(record)
            // Its deadline is kept or missed by when it ended, not by when an agent looked.
            let moment = container.endedAt.map { min(max($0, record.incarnationStarted ?? $0), now()) }
            guard record.specification.files.output != nil else { return await ended(key, exit, at: moment) }
            // Storing may take hours, and the agent answers nobody before this has returned.
            operate(.report, on: key.job) { [self] in await ended(key, exit, at: moment) }
        case .running:
            // Its memory limit is written with the first look at the job: the agent before may have been refused it.
            watch(key, allocation: .zero, cpuLimit: record.cpuLimit, memoryLimit: nil)
            containers[key.job]?.isPaused = host.isPaused(key)
            containers[key.job]?.isAlarmUnknown = true
            await settleInterruptedCheckpoint(record, stored: stored)
            await failInterruptedCheckpoint(record)
            // A container whose checkpoint was to stop it, and is complete, does nothing more.
            guard await newestState.job(key.job)?.state.mayHaveContainer == true else { return }
            // Whatever was being done with it when the last agent ended, only a pause lets it stand still.
            if !host.isPaused(key) { try? await host.thaw(key) }
            try? host.setCPULimit(record.cpuLimit, of: key)
            await report([.job(.adopted(job: key.job, incarnation: key.incarnation, time: now()))])
        }
    }

    private func endStray(_ container: FoundContainer, _ record: JobRecord?) async {
        let key = container.key
        logger.warning(
            "container.stray",
            metadata: ["container": "\(key)", "state": "\(record?.state.rawValue ?? "unknown job")"]
        )
        do {
            if container.state == .running { try await host.stop(key, grace: .zero) }
            try await host.remove(key)
        } catch {
            logger.error("container.stray.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
    }
}
