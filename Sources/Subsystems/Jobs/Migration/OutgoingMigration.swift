import Checkpointing
import ClusterState
import Copies
import JobModel
import Logging
import Replication
import ResourceSamples
import Transport

/// The source's side of a live migration: runs a ``MigrationSourceShell``, and proposes its commands.
@NodeActor struct OutgoingMigration: RunnerComponent {
    let runner: JobRunner

    func handOver(_ record: JobRecord, _ key: ContainerKey, _ migration: Migration) {
        guard let host = host.abilities.migration else {
            let abort = MigrationCommand.abortMigration(
                job: job,
                number: migration.number,
                reason: "\(UnsupportedHostFeature.migration)",
                declinedBy: nil,
                time: now()
            )
            return runner.runOperation(.migrate) { [self] in await report([.migration(abort)]) }
        }
        if runner.suspendGPUs(record, key, for: migration) { return }
        // Take a fresh sample, because the previous sample is too low for a container that has just arrived by
        // post-copy.
        let memory = host.sample(key)?.memory ?? runner.container?.recentSamples.last?.memory ?? .zero
        let endpointKey = MigrationEndpoint.Key(job: key.job, number: migration.number)
        let request = MigrationSourceRequest(
            job: key.job,
            number: migration.number,
            incarnation: key.incarnation,
            usesPostCopy: MigrationFacts.isLazy(memory, blocker: host.postCopyBlocker)
                && controller.endpoint.supportsPostCopy(endpointKey) && !host.holdsLocks(key),
            hasAddress: record.address != nil,
            expectedBytes: memory
        )
        let core = MigrationSourceOperation(request, timeouts: settings.checkpointLimits, now: .now)
        run(core, key, record, to: migration.destination, host)
    }

    /// Continues the migration of a frozen container that a previous agent may have handed over.
    func resumeInterrupted(_ key: ContainerKey, migration number: UInt64, _ record: JobRecord?) {
        // Only a host that supports migration can have handed a container over.
        guard let host = host.abilities.migration else { return }
        runner.container?.isFrozen = true
        let request = MigrationSourceRequest(
            job: key.job,
            number: number,
            incarnation: key.incarnation,
            hasAddress: record?.address != nil
        )
        let core = MigrationSourceOperation(resuming: request, timeouts: settings.checkpointLimits, now: .now)
        run(
            core,
            key,
            record,
            to: record?.migrations.current.flatMap { $0.number == number ? $0.destination : nil },
            host
        )
    }

    private func run(
        _ core: MigrationSourceOperation,
        _ key: ContainerKey,
        _ record: JobRecord?,
        to destination: NodeID?,
        _ host: any MigrationHost
    ) {
        let cpuLimit = record?.cpuLimit
        let number = core.request.number
        let placeholderJob = JobSpecification(name: "forgotten", kind: .batch, image: .rootFolder(path: "/"))
        runner.runOperation(.migrate) { [self] in
            let shell = MigrationSourceShell(
                core,
                of: .init(
                    key: key,
                    specification: record?.specification ?? placeholderJob,
                    cpuLimit: cpuLimit,
                    destination: destination
                ),
                proposals: proposals(of: key, migration: number, host),
                host: host,
                endpoint: controller.endpoint,
                logger: logger,
                now: now,
                onFreeze: { [self] isFrozen in await runner.setFrozen(key, isFrozen, cpuLimit: cpuLimit) }
            )
            await forwardEvents(shell, migration: number)
            switch await shell.run() {
            case .released: logger.info("migration.left", metadata: ["container": "\(key)", "move": "\(number)"])
            case .keptRunning(let reason):
                logger.warning("migration.kept", metadata: ["container": "\(key)", "reason": "\(reason)"])
                await runner.setFrozen(key, false, cpuLimit: cpuLimit)
            case .containerEnded:
                logger.warning("migration.container.ended", metadata: ["container": "\(key)"])
            }
        }
    }

    /// Forwards the container's exit, an abort and changes of the job's record to the shell.
    private func forwardEvents(_ shell: MigrationSourceShell, migration number: UInt64) async {
        guard let key = runner.container?.key else { return shell.containerEnded() }
        runner.operation?.containerEnded = { shell.containerEnded() }
        runner.operation?.blocksAgentExit = { await shell.blocksAgentExit }
        await runner.onAbort { shell.abort($0) }
        let node = node
        await runner.observeRecord { record in
            let verdict = record?.verdict(on: key.incarnation, at: node, migration: number) ?? .released
            shell.stateChanged(verdict)
            // The leader, a user or the destination has aborted the migration.
            if verdict == .isOurs || verdict == .released { shell.abort("the migration was aborted") }
            if let migration = record?.migrations.current, migration.number == number, migration.phase == .running {
                shell.destinationStarted()
            }
        }
        if runner.container?.exit != nil { shell.containerEnded() }
    }

    private func proposals(
        of key: ContainerKey,
        migration number: UInt64,
        _ host: any MigrationHost
    ) -> MigrationSourceShell.Proposals {
        MigrationSourceShell.Proposals(
            handOver: { [self] handover in
                let command = Command.migration(
                    .handOver(job: key.job, number: number, handover: handover, time: now())
                )
                return await proposeUntilDecided([command], key, migration: number)
            },
            resolveOwner: { [self] in
                let command = Command.job(.adopted(job: key.job, incarnation: key.incarnation, time: now()))
                return await proposeUntilDecided([command], key, migration: number)
            },
            releaseLocks: { [self] in await releaseLocks(of: key, migration: number, host) },
            keepDump: { [self] in await keepDump(of: key) },
            abort: { [self] reason in
                await report([
                    .migration(
                        .abortMigration(job: key.job, number: number, reason: reason, declinedBy: nil, time: now())
                    )
                ])
            }
        )
    }

    /// Proposes commands until the state says which node owns the job.
    private func proposeUntilDecided(
        _ commands: [Command],
        _ key: ContainerKey,
        migration number: UInt64
    ) async -> MigrationVerdict {
        var commands = commands
        while true {
            let outcomes = await report(commands)
            if outcomes.isEmpty { return .undecided }
            let record = await newestState.job(key.job)
            let verdict = record?.verdict(on: key.incarnation, at: node, migration: number) ?? .released
            guard verdict == .undecided else { return verdict }
            // The proposal was refused, but the migration is still open. Abort it, so that a delayed hand-over command
            // cannot be accepted later.
            let reason = outcomes.first?.refusal?.message ?? "the hand-over was not accepted"
            commands = [
                .migration(.abortMigration(job: key.job, number: number, reason: reason, declinedBy: nil, time: now()))
            ]
        }
    }

    // MARK: File locks, which only the end of the container releases

    /// Kills the frozen container of a job whose dump has been sent; false when the destination must not restore it.
    private func releaseLocks(of key: ContainerKey, migration number: UInt64, _ host: any MigrationHost) async -> Bool {
        guard let folders = host.retainedFolders(key) else { return false }
        if await newestState.job(job)?.migrations.current?.releasesLocks != true {
            do {
                try await review(lockFiles: try await host.requireReleasableLocks(of: key, folders))
            } catch {
                // Failing is safe: the destination has not restored the job, since it still waits for the end of the
                // dump.
                await report([.migration(.migrationFailed(job: job, number: number, reason: "\(error)", time: now()))])
                return false
            }
        }
        let outcomes = await report([.migration(.releaseLocks(job: job, number: number, time: now()))])
        guard outcomes.last?.acceptance != nil else { return false }
        do { try await host.stop(key, grace: .zero) } catch {
            logger.warning("container.stop.failed", metadata: ["container": "\(key)", "error": "\(error)"])
            return false
        }
        return true
    }

    /// Throws if another job could take these locks unnoticed while a migration releases them.
    ///
    /// A job that must leave a draining node migrates anyway, and its result is then in doubt.
    private func review(lockFiles: Set<String>) async throws {
        guard !lockFiles.isEmpty else { return }
        let paths = lockFiles.sorted()
        let others = try? await controller.replica.answer(OtherWritersQuery(job: job, since: now()), for: node)
        if others == [] {
            return await runner.warnAboutFiles(
                "A migration released its locks for a moment. If programs outside Godwit use these lock files too, "
                    + "check the data that they guard: \(Doubt.list(paths))."
            )
        }
        guard await newestState.node(node)?.isDraining == true else {
            throw RPCFailure(.conflict, "another job could take its locks meanwhile: \(Doubt.list(paths))")
        }
        let message = "A migration released locks that another job could take meanwhile"
        await runner.reportDoubt(Doubt(.locks, message, paths: paths))
    }

    /// Keeps the dump of an ended migration if the rollback to this node needs it, and returns whether it did.
    private func keepDump(of key: ContainerKey) async -> Bool {
        guard let migration = await newestState.job(job)?.migrations.current, migration.isRollback,
            migration.incarnation == key.incarnation
        else { return false }
        runner.keptDump = key
        return true
    }

    func dropUnneededDump(_ record: JobRecord?) {
        guard let key = runner.keptDump, record?.migrations.current?.incarnation != key.incarnation else { return }
        runner.keptDump = nil
        guard let host = host.abilities.migration, let folders = host.retainedFolders(key) else { return }
        Task(name: "migration.dump.remove") { await host.removeFolders(folders) }
    }
}
