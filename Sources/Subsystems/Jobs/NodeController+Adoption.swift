import Checkpointing
import JobModel
import ClusterState
import Copies
import LinuxSystem
import Logging

// Adopting the containers and checkpoints of the previous agent.
extension NodeController {
    /// How many containers are adopted concurrently.
    ///
    /// Each adoption needs a Raft log write or a call to the container runtime, and the agent serves no requests until
    /// all containers are adopted.
    private static let adoptionConcurrency = 16

    /// Adopts the containers that the state assigns to this node, kills the others, and reports missing ones.
    package func adoptContainers() async throws {
        let found = try await quarantineCrashingJobs(among: host.adopt())
        // Check that the checkpoint store is mounted before listing it. In the opposite order, a disk mounted between
        // the two calls would appear to have lost its checkpoints.
        let storeProblem = await checkpointStore.mountProblem()
        let stored = try await checkpointStore.catalog()
        await adoptBlocks(among: found)
        let state = await newestState
        // Claim all resources before any exit is reported, because an exit lets queued jobs begin.
        let (own, strays, missingJobs) = claimResources(of: found, state)
        let limit = Self.adoptionConcurrency
        try await strays.concurrentMap(limit: limit) { await self.removeOrphan($0, state.job($0.key.job)) }
        try await own.concurrentMap(limit: limit) { own in
            await CurrentJob.$id.withValue(own.record.id) {
                await self.runner(for: own.record.id).adopt(own.container, own.record, stored: stored)
            }
        }
        try await missingJobs.concurrentMap(limit: limit) {
            await self.runner(for: $0.id).reportMissingContainer($0, stored: stored)
        }
        if let storeProblem {
            logger.error("checkpoints.absent", metadata: ["reason": "\(storeProblem)"])
        } else {
            await compareCatalog(await newestState, stored: stored)
        }
        await reconcile(relevantJobs(await newestState).map(\.id))
        for key in host.migration?.retainedDumpsWithLocks() ?? [] {
            runner(for: key.job).keptDump = key
            await reconcile([key.job])
        }
    }

    /// Claims the resources of this node's jobs.
    ///
    /// Returns the containers to adopt, the containers to kill, and the jobs whose container is missing.
    private func claimResources(
        of found: [FoundContainer],
        _ state: ClusterState
    ) -> (own: [(container: FoundContainer, record: JobRecord)], strays: [FoundContainer], missingJobs: [JobRecord]) {
        var own: [(container: FoundContainer, record: JobRecord)] = []
        var strays: [FoundContainer] = []
        var seen: Set<JobID> = []
        for container in found {
            let key = container.key
            let record = state.job(container.key.job)
            if let number = container.interruptedMigration, container.state == .running {
                // The container was migrating away. Only the Raft log can tell which node owns the job now, because the
                // local state may predate the hand-over.
                runner(for: key.job).watch(
                    key,
                    allocation: .zero,
                    cpuLimit: record?.cpuLimit,
                    memoryLimit: record?.memoryLimit
                )
                runner(for: key.job).migrator.outgoing.resumeInterrupted(key, migration: number, record)
            } else if let record, belongsHere(container, record) {
                own.append((container, record))
            } else {
                strays.append(container)
                continue
            }
            seen.insert(key.job)
            runner(for: key.job).claim = JobRunner.Claim(
                memory: record?.memoryLimit ?? .zero,
                devices: container.devices,
                disk: record?.specification.container.disk
            )
        }
        let missingJobs = state.activeJobs(on: node).filter { $0.node == node && !seen.contains($0.id) }
        for record in missingJobs where record.state.mayHaveContainer {
            claim(record)
        }
        return (own, strays, missingJobs)
    }

    private func belongsHere(_ container: FoundContainer, _ record: JobRecord) -> Bool {
        let incarnation = container.key.incarnation
        guard record.incarnation == incarnation, record.state.mayHaveContainer, record.node == node else {
            return false
        }
        // If the container of an interrupted incoming migration never ran, it is discarded and the migration is
        // repeated. The source still has the job's complete state.
        return container.mayHaveRun || record.migrationTask(on: node) != .receive(incarnation)
    }

    func removeOrphan(_ container: FoundContainer, _ record: JobRecord?) async {
        let key = container.key
        // A container that is reused for array tasks is listed once for each task that it ran. Most of those tasks were
        // reported long ago, so ended containers are logged only at debug level.
        logger.log(
            level: container.state == .running ? .warning : .debug,
            "container.stray",
            metadata: ["container": "\(key)", "state": "\(record?.state.rawValue ?? "unknown job")"]
        )
        // After the state was restored from a backup, a container started since that backup may have data to save. It
        // gets a grace period only on a standalone node, where no replacement can be writing the same files.
        let state = await newestState
        let isNewer = state.recovery != nil && record.map { $0.incarnation < key.incarnation } ?? true
        let grace = isNewer && state.isStandalone ? ContainerSetup.defaultGracePeriod : .zero
        do {
            if container.state == .running { try await host.stop(key, grace: grace) }
            try await host.remove(key)
        } catch {
            logger.error("container.stray.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
    }
}
