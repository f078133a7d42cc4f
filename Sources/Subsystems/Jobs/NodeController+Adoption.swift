import Checkpointing
import JobModel
import ClusterState
import Copies
import LinuxSystem
import Logging
import Replication

// Taking over what an earlier agent has left.
extension NodeController {
    /// Containers that are dealt with at once: each takes a write or a run of the runtime, and the agent answers nobody
    /// before all are done.
    private static let adoptionsAtOnce = 16

    /// Finds what runs from before, takes over what belongs here, ends what does not, and reports what is gone.
    package func open() async throws {
        let found = try await host.adopt()
        // In this order: the disk may come while this goes on.
        let absence = await images.absence()
        let stored = try await images.catalog()
        let state = await newestState
        // All room is claimed before the first end is reported, after which waiting jobs begin.
        let (own, strays, gone) = claimRoom(of: found, state)
        let limit = Self.adoptionsAtOnce
        try await strays.mapAtOnce(limit: limit) { await self.endStray($0, state.job($0.key.job)) }
        try await own.mapAtOnce(limit: limit) { await self.adopt($0.container, $0.record, stored: stored) }
        try await gone.mapAtOnce(limit: limit) { await self.reportGone($0, stored: stored) }
        if let absence {
            logger.error("checkpoints.absent", metadata: ["reason": "\(absence)"])
        } else {
            await compareCatalog(await newestState, stored: stored)
        }
        await reconcile(jobsOfConcern(await newestState).map(\.id))
    }

    /// Claims what the jobs of this node hold, and says what is to be done: containers to take over, containers to end,
    /// and jobs whose container is not there.
    private func claimRoom(
        of found: [FoundContainer],
        _ state: ClusterState
    ) -> (own: [(container: FoundContainer, record: JobRecord)], strays: [FoundContainer], gone: [JobRecord]) {
        var (own, strays): ([(container: FoundContainer, record: JobRecord)], [FoundContainer]) = ([], [])
        var seen: Set<JobID> = []
        for container in found {
            let (key, record) = (container.key, state.job(container.key.job))
            if let number = container.heldMove, container.state == .running {
                // Whose it is, only the log can tell: what is known here may be older than what the agent before has
                // done.
                watch(key, allocation: .zero, cpuLimit: record?.cpuLimit, memoryLimit: record?.memoryLimit)
                hold(key, move: number, record)
            } else if let record, belongsHere(container, record) {
                own.append((container, record))
            } else {
                strays.append(container)
                continue
            }
            seen.insert(key.job)
            claims[key.job] = Claim(
                memory: record?.memoryLimit ?? .zero,
                devices: container.devices,
                disk: record?.specification.container.disk
            )
        }
        let gone = state.activeJobs(on: node).filter { $0.node == node && !seen.contains($0.id) }
        for record in gone where record.state.mayHaveContainer {
            claim(record.id, record.specification, memoryLimit: record.memoryLimit)
        }
        return (own, strays, gone)
    }

    private func belongsHere(_ container: FoundContainer, _ record: JobRecord) -> Bool {
        let incarnation = container.key.incarnation
        guard record.incarnation == incarnation, record.state.mayHaveContainer, record.node == node else {
            return false
        }
        // Of a restore that the end of the agent cut short, the source has all still: the move goes on.
        return container.mayHaveRun || record.migrationTask(on: node) != .receive(incarnation)
    }

    private func reportGone(_ record: JobRecord, stored: [CheckpointRecord]) async {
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

    private func adopt(_ container: FoundContainer, _ record: JobRecord, stored: [CheckpointRecord]) async {
        let key = container.key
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
