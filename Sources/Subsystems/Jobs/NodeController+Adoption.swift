import Checkpointing
import JobModel
import ClusterState
import Copies
import LinuxSystem
import Logging
import Replication

// Adopting the containers and checkpoints of the previous agent.
extension NodeController {
    /// How many containers are adopted concurrently.
    ///
    /// Each adoption needs a Raft log write or a call to the container runtime, and the agent serves no requests until
    /// all containers are adopted.
    private static let adoptionConcurrency = 16
    private static let contactCheckPeriod = Duration.milliseconds(200)

    /// Adopts the containers that the state assigns to this node, kills the others, and reports missing ones.
    package func adoptContainers() async throws {
        let found = try await quarantineCrashingJobs(among: host.adopt())
        // Check that the checkpoint store is mounted before listing it. In the opposite order, a disk mounted between
        // the two calls would appear to have lost its checkpoints.
        let storeProblem = await checkpointStore.mountProblem()
        let stored = try await checkpointStore.catalog()
        let blocks = await adoptBlocks(among: found)
        var postponed = Set(blocks?.tasks ?? [])
        if await isCutOff { postponed.formUnion(jobs(among: found, newerThan: await newestState)) }
        postponed.subtract(found.filter { $0.interruptedMigration != nil }.map(\.key.job))
        postponed.subtract(pendingQuarantines)
        let state = await newestState
        postponeAdoption(of: postponed, among: found, after: blocks?.write, stored: stored, state)
        try await adopt(
            found.filter { !postponed.contains($0.key.job) },
            expecting: state.activeJobs(on: node).filter {
                !postponed.contains($0.id) && !isQuarantined($0, in: state)
            },
            stored: stored,
            state
        )
        if let storeProblem {
            logger.error("checkpoints.absent", metadata: ["reason": "\(storeProblem)"])
        } else if await !isCutOff {
            // An outdated catalog would condemn good files. `CheckpointReplicator` compares them later.
            let current = await newestState
            let comparison = Task(name: "node.catalog") { await compareCatalog(current, stored: stored) }
            _ = await waitUnlessCutOff(for: comparison)
        }
        await reconcile(relevantJobs(await newestState).map(\.id))
        for key in host.abilities.migration?.retainedDumpsWithLocks() ?? [] {
            runner(for: key.job).keptDump = key
            await reconcile([key.job])
        }
    }

    private func adopt(
        _ found: [FoundContainer],
        expecting expected: [JobRecord],
        stored: [CheckpointRecord],
        _ state: ClusterState
    ) async throws {
        // Claim all resources before any exit is reported, because an exit lets queued jobs begin.
        let (own, strays, missingJobs) = claimResources(of: found, expecting: expected, state)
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
    }

    // MARK: Starting without a leader

    /// Whether this node is one of several, and no leader records its reports.
    private var isCutOff: Bool {
        get async {
            guard !fence.isUnlimited else { return false }
            let hasLeader = await replica.leader != nil
            return !hasLeader || writer.isFailing
        }
    }

    /// Waits for a task that needs the leader; false if the node is cut off, in which case the task goes on.
    func waitUnlessCutOff<Value: Sendable>(for task: Task<Value, Never>) async -> Bool {
        let watcher = Task(name: "node.contact") { () -> Bool in
            while await !isCutOff, (try? await Task.sleep(for: Self.contactCheckPeriod)) != nil {}
            return Task.isCancelled
        }
        Task(name: "node.contact.end") {
            _ = await task.value
            watcher.cancel()
        }
        return await withTaskCancellationHandler(operation: { await watcher.value }, onCancel: { task.cancel() })
    }

    /// The jobs whose containers may have been started after this state was stored, as happens on a full disk.
    private func jobs(among found: [FoundContainer], newerThan state: ClusterState) -> [JobID] {
        found.map(\.key).filter { key in state.job(key.job).map { $0.incarnation < key.incarnation } ?? true }
            .map(\.job)
    }

    /// Adopts or kills these jobs' containers once `write` is durable and a lease shows that the state is current.
    ///
    /// Until then their shims enforce the lease.
    private func postponeAdoption(
        of jobs: Set<JobID>,
        among found: [FoundContainer],
        after write: TaskReporter.Write?,
        stored: [CheckpointRecord],
        _ state: ClusterState
    ) {
        guard !jobs.isEmpty else { return }
        logger.notice("containers.adoption.postponed", metadata: ["jobs": "\(jobs.count)"])
        let contact = Task(name: "node.contact") { () -> Bool in
            if let write, await !write.value { return false }
            while !fence.mayRun, !isStopping { try? await Task.sleep(for: Self.contactCheckPeriod) }
            return !isStopping
        }
        let containersByJob = Dictionary(grouping: found, by: \.key.job)
        for job in jobs {
            let runner = runner(for: job)
            let containers = containersByJob[job] ?? []
            for container in containers where container.state == .running { claim(container, of: state.job(job)) }
            runner.isAdoptionPostponed = true
            runner.runOperation(.report) { [self] in
                defer { runner.isAdoptionPostponed = false }
                guard await contact.value else { return }
                let current = await newestState
                let expected = [current.job(job)].compactMap(\.self)
                // It throws only when it is cancelled, and nothing cancels an operation.
                try? await adopt(containers, expecting: expected, stored: stored, current)
            }
        }
    }

    // MARK: Containers and their records

    private func claim(_ container: FoundContainer, of record: JobRecord?) {
        runner(for: container.key.job).claim = JobRunner.Claim(
            memory: record?.memoryLimit ?? .zero,
            devices: container.devices,
            disk: record?.specification.container.disk
        )
    }

    /// Claims the resources of this node's jobs.
    ///
    /// Returns the containers to adopt, the containers to kill, and the jobs whose container is missing.
    private func claimResources(
        of found: [FoundContainer],
        expecting expected: [JobRecord],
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
            claim(container, of: record)
        }
        let missingJobs = expected.filter { $0.node == node && !seen.contains($0.id) }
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
            if let record, record.state.isFinal, record.incarnation == key.incarnation,
                let scope = record.filesToKeep(after: .lost, lacksOutput: false, at: now())
            {
                _ = await host.keepFiles(of: key, for: record, scope, near: nil)
            }
            try await host.remove(key)
        } catch {
            logger.error("container.stray.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
    }
}
