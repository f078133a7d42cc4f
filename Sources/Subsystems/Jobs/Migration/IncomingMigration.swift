import Checkpointing
import ClusterState
import Copies
import CoreMetrics
import JobModel
import Logging
import Metrics
import Telemetry

/// The destination's side of a live migration: runs a ``MigrationDestinationShell``, and proposes its commands.
@NodeActor struct IncomingMigration: RunnerComponent {
    let runner: JobRunner

    /// Claims resources for the job and fetches its image, or declines the migration.
    func prepare(_ record: JobRecord, _ migration: Migration) {
        let job = record.id
        let number = migration.number
        guard let host = host.abilities.migration, record.address == nil || host.abilities.network != nil else {
            let missing: UnsupportedHostFeature = self.host.abilities.migration == nil ? .migration : .network
            return runner.runOperation(.migrate) { [self] in await decline(number, "\(missing)") }
        }
        if runner.claim == nil,
            let blocker = controller.claimResources(
                for: job,
                record.specification,
                memoryLimit: record.memoryLimit,
                gpus: record.gpus(on: node)
            )
        {
            return runner.runOperation(.migrate) { [self] in await decline(number, blocker) }
        }
        runner.runOperation(.migrate) { [self] in
            let prepareTask = Task(name: "migration.prepare") {
                let facts = try await factsOfSource(migration, host)
                runner.usableVCPUs = facts.usableVCPUs
                // Ignore a missing folder here, because `prepareDestination` reports it.
                do { try await runner.checkMounts(of: record) } catch let fault as MountFault
                    where fault.code == .mountMissing && fault.state == .missing
                {}
                try await host.prepareDestination(
                    record.specification,
                    of: job,
                    facts,
                    under: newestState.securityContext(of: record)
                )
                await preCopy(facts, migration, host)
                try Task.checkCancellation()
            }
            await runner.onAbort { _ in prepareTask.cancel() }
            await runner.observeRecord { record in
                if record?.migrations.current?.number != number { prepareTask.cancel() }
            }
            let timer = Task(name: "migration.prepare.limit") {
                try? await Task.sleep(for: Migration.preparationTimeout)
                if !Task.isCancelled { prepareTask.cancel() }
            }
            defer { timer.cancel() }
            do { try await prepareTask.value } catch {
                let hasTimedOut = error is CancellationError
                return await decline(number, hasTimedOut ? "it was not ready in time" : "\(error)")
            }
            await report([.migration(.migrationPrepared(job: job, number: number, time: now()))])
        }
    }

    /// Asks the source about the container, and tells it whether this node supports post-copy for the job.
    private func factsOfSource(_ migration: Migration, _ host: any MigrationHost) async throws -> MigrationFacts {
        let record = await newestState.job(job)
        let blocker = record?.specification.postCopyBlocker(
            hasUnixUser: record?.account != nil,
            memoryLimit: record?.memoryLimit,
            on: host
        )
        // Avoid post-copy if CRIU locks connections on the host network, since an aborted lazy dump would leave its
        // packet filter rules behind.
        let locksHostNetwork =
            record?.specification.checkpoint.tcpEstablished == true && record?.specification.network == nil
        let request = MigrationRequest(
            job: job,
            number: migration.number,
            isInquiry: true,
            supportsPostCopy: record != nil && blocker == nil && !locksHostNetwork
        )
        let box = FactsBox()
        try await controller.link.fetchMigration(request, from: migration.source) { part in await box.set(part.facts)
        }
        return await box.facts
    }

    private actor FactsBox {
        private(set) var facts = MigrationFacts()
        func set(_ facts: MigrationFacts) { self.facts = facts }
    }

    private func decline(_ number: UInt64, _ reason: String) async {
        guard await newestState.job(job)?.migrations.current?.number == number else { return }
        await report([
            .migration(.abortMigration(job: job, number: number, reason: reason, declinedBy: node, time: now()))
        ])
    }

    /// Fetches the dump as soon as it exists, and restores it once the job is handed over.
    func receive(_ record: JobRecord, _ migration: Migration) {
        let job = record.id
        let number = migration.number
        // A host that cannot migrate has already declined.
        guard let host = host.abilities.migration else { return }
        let key = ContainerKey(job: job, incarnation: migration.next ?? record.nextIncarnation)
        runner.runOperation(.migrate) { [self] in
            var plan = await runner.plan(record, key)
            plan.keepsNetworkLocked = plan.network != nil
            let finalPlan = plan
            let shell = MigrationDestinationShell(
                MigrationDestinationOperation(
                    isHandedOver: migration.isHandedOver,
                    usesPostCopy: migration.handover?.isLazy ?? false,
                    hasAddress: finalPlan.network != nil,
                    now: .now
                ),
                plan: finalPlan,
                migration: number,
                from: migration.source,
                localDump: migration.isRollback ? ContainerKey(job: job, incarnation: migration.incarnation) : nil,
                proposals: proposals(of: finalPlan, migration: number),
                host: host,
                link: controller.link,
                mayRun: { [fence] in fence.mayRun },
                logger: logger,
                isLazy: { [self] in await newestState.job(job)?.migrations.current?.handover?.isLazy ?? false },
                onRunning: { [self] memory, sent in
                    // Treat the memory limit as not yet set, as after any restore, so that the next pass sets it.
                    await runner.watch(
                        key,
                        allocation: finalPlan.allocation,
                        cpuLimit: finalPlan.cpuLimit,
                        memoryLimit: nil
                    )
                    if let memory { await trackPostCopy(key, memory, from: migration.source, sent: sent) }
                }
            )
            await shell.use(takePreCopy(of: number))
            await runner.onAbort { shell.send(.cancelled(reason: $0)) }
            let node = node
            await runner.observeRecord { record in
                guard let migration = record?.migrations.current, migration.number == number,
                    migration.destination == node
                else {
                    return shell.send(.withdrawn(reason: "the migration is over"))
                }
                if let handover = migration.handover { shell.send(.handedOver(isLazy: handover.isLazy)) }
                if migration.isSourceLost { shell.send(.sourceLost) }
            }
            if case .failed(let reason) = await shell.run() {
                logger.warning("migration.failed", metadata: ["container": "\(key)", "reason": "\(reason)"])
            } else {
                logger.info("migration.arrived", metadata: ["container": "\(key)", "from": "\(migration.source)"])
                for hook in controller.hooks(for: record) {
                    await hook.running(key, of: record, since: nil, in: runner.context)
                }
                await controller.allocateCPUs()
            }
        }
    }

    private func proposals(of plan: ContainerPlan, migration number: UInt64) -> MigrationDestinationShell.Proposals {
        let key = plan.key
        return MigrationDestinationShell.Proposals(
            reportRunning: { [self] in
                let started = Command.job(.started(job: key.job, incarnation: key.incarnation, time: now()))
                if await report([started]).first?.acceptance != nil { return true }
                // An earlier proposal may have been applied although its reply was lost.
                let record = await newestState.job(key.job)
                return record?.incarnation == key.incarnation && record?.state == .running
            },
            reportComplete: { [self] sent in
                await report([.migration(.migrationDrained(job: key.job, number: number, sent: sent, time: now()))])
            },
            reportFailure: { [self] reason, hasRun in
                if hasRun {
                    // The container has run here, which cannot be undone, so the source's container must not resume.
                    await report([
                        .job(
                            .exited(
                                job: key.job,
                                incarnation: key.incarnation,
                                exit: .lost,
                                consumed: nil,
                                time: now()
                            )
                        )
                    ])
                }
                while let migration = await newestState.job(key.job)?.migrations.current, migration.number == number,
                    migration.phase != .running
                {
                    // If the hand-over is committed before this report, the report is refused and the loop repeats.
                    let outcomes = await report([
                        migration.isHandedOver
                            ? .migration(.migrationFailed(job: key.job, number: number, reason: reason, time: now()))
                            : .migration(
                                .abortMigration(
                                    job: key.job,
                                    number: number,
                                    reason: reason,
                                    declinedBy: node,
                                    time: now()
                                )
                            )
                    ])
                    if outcomes.isEmpty { return }
                }
            }
        )
    }

    // MARK: Post-copy

    /// Tracks the post-copy, which fetches the remaining memory from the source node while the container runs.
    ///
    /// `sent` is the amount that was transferred before the container resumed.
    private func trackPostCopy(_ key: ContainerKey, _ memory: RemoteMemory, from source: NodeID, sent: ByteCount) {
        runner.followPostCopy(key) { await self.postCopyEnded(key, memory, from: source, sent: sent, $0) }
    }

    private func postCopyEnded(
        _ key: ContainerKey,
        _ memory: RemoteMemory,
        from source: NodeID,
        sent: ByteCount,
        _ result: PostCopyResult?
    ) async {
        switch result?.end {
        case .complete:
            let duration = result?.duration ?? .zero
            metrics.postCopyDuration.record(duration: duration)
            logger.info(
                "migration.memory.arrived",
                metadata: [
                    "container": "\(key)", "bytes": "\(memory.byteCount)", "sent": "\(memory.sentBytes)",
                    "duration": "\(duration.text)",
                ]
            )
            runner.migrationStatistics = (sent + memory.sentBytes, result?.pageWait ?? .zero)
            runner.postCopy = nil
            await controller.reconcile([key.job])
        case .failed(let problem):
            logger.warning(
                "migration.memory.lost",
                metadata: ["container": "\(key)", "from": "\(source)", "reason": "\(problem.reason)"]
            )
            await recordEvent(.postCopyFailed(from: "node \(source)", problem.reason))
        // The container's exit is about to be reported. `postCopy` stays set, so the migration does not count as
        // complete.
        case .containerEnded, nil: break
        }
    }
}
