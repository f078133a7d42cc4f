import Checkpointing
import JobModel
import ClusterState
import Logging
import ResourceSamples

// Moving jobs to other nodes and taking them from there.
extension JobRunner {
    /// Does what a job's move asks of this node; false when the job is to be looked at as any other.
    func carryOut(_ task: MigrationTask, _ record: JobRecord, _ migration: Migration) -> Bool {
        let status = container
        switch task {
        case .prepare, .await:
            // Of an earlier stay; it must be gone before the job comes back.
            if let status {
                if status.exit == nil { end(status.key, grace: .zero) }
            } else if task == .prepare {
                if controller.mayBegin { prepareArrival(record, migration) }
            } else {
                receive(record, migration)
            }
            return true
        case .handOver(let incarnation):
            // A checkpoint that somebody waits for comes first.
            guard record.request == nil, let status, status.key.incarnation == incarnation, status.exit == nil else {
                return false
            }
            // One whose memory still comes from its checkpoint cannot be dumped yet.
            if postCopy == nil { handOver(record, status.key, migration) }
            return true
        case .hold(let incarnation):
            if let status, status.key.incarnation == incarnation, status.exit == nil {
                hold(status.key, move: migration.number, record)
            }
            return true
        case .receive(let incarnation):
            if let status {
                if status.key.incarnation != incarnation {
                    if status.exit == nil { end(status.key, grace: .zero) }
                } else if status.exit == nil {
                    // An agent before this one made it and could not tell.
                    let started = Command.job(.started(job: record.id, incarnation: incarnation, time: now()))
                    operate(.report) { [self] in await report([started]) }
                }
            } else if fence.mayRun {
                receive(record, migration)
            }
            return true
        case .drain(let incarnation):
            guard let status, status.key.incarnation == incarnation, status.exit == nil else { return false }
            // Its memory still comes: it is a job like any other until whoever follows that concludes.
            guard postCopy == nil else { return false }
            let measured = migrated.take()
            let sent = measured?.sent ?? migration.handover?.bytes ?? .zero
            operate(.report) { [self] in
                let wait = await newestState.mayUse(.lockMigration) ? measured?.pageWait : nil
                await report([
                    .migration(
                        .migrationDrained(
                            job: record.id,
                            number: migration.number,
                            sent: sent,
                            pageWait: wait,
                            time: now()
                        )
                    )
                ])
            }
            return true
        }
    }

    /// Calls a job's operation whenever its record changes, and at once.
    private func follow(_ changed: @escaping @Sendable (JobRecord?) -> Void) async {
        operation?.recordChanged = changed
        changed(await newestState.job(job))
    }

    // MARK: The source

    private func handOver(_ record: JobRecord, _ key: ContainerKey, _ migration: Migration) {
        guard let host = host.migration else {
            let abort = MigrationCommand.abortMigration(
                job: job,
                number: migration.number,
                reason: "\(MissingAbility.migration)",
                declinedBy: nil,
                time: now()
            )
            return operate(.migrate) { [self] in await report([.migration(abort)]) }
        }
        if suspendGPUs(record, key, for: migration) { return }
        // Of now: one that has just arrived had little when it was last looked at.
        let memory = host.sample(key)?.memory ?? container?.recent.last?.memory ?? .zero
        let place = MigrationEndpoint.Key(job: key.job, number: migration.number)
        let request = MigrationSourceRequest(
            job: key.job,
            number: migration.number,
            incarnation: key.incarnation,
            isLazy: MigrationFacts.isLazy(memory, obstacle: host.lazyRestoreObstacle)
                && controller.endpoint.takesLazily(place) && !host.holdsLocks(key),
            hasAddress: record.address != nil,
            expectedBytes: memory
        )
        let core = MigrationSourceOperation(request, limits: settings.checkpointLimits, now: .now)
        leave(core, key, record, to: migration.destination, host)
    }

    /// Goes on with a container that stands still because an agent before this one handed it over, or may have.
    func hold(_ key: ContainerKey, move number: UInt64, _ record: JobRecord?) {
        // Only a host that migrates can have handed a container over.
        guard let host = host.migration else { return }
        container?.isFrozen = true
        let request = MigrationSourceRequest(
            job: key.job,
            number: number,
            incarnation: key.incarnation,
            hasAddress: record?.address != nil
        )
        let core = MigrationSourceOperation(resuming: request, limits: settings.checkpointLimits, now: .now)
        leave(core, key, record, to: record?.migration.flatMap { $0.number == number ? $0.destination : nil }, host)
    }

    private func leave(
        _ core: MigrationSourceOperation,
        _ key: ContainerKey,
        _ record: JobRecord?,
        to destination: NodeID?,
        _ host: any MigrationHost
    ) {
        let cpuLimit = record?.cpuLimit
        let number = core.request.number
        let unknown = JobSpecification(name: "forgotten", kind: .batch, image: .rootFolder(path: "/"))
        operate(.migrate) { [self] in
            let shell = MigrationSourceShell(
                core,
                of: .init(
                    key: key,
                    specification: record?.specification ?? unknown,
                    cpuLimit: cpuLimit,
                    destination: destination,
                    hasOlderNodes: await !newestState.mayUse(.lockMigration)
                ),
                voice: voice(of: key, move: number, host),
                host: host,
                endpoint: controller.endpoint,
                logger: logger,
                now: now,
                onFreeze: { [self] isFrozen in await setFrozen(key, isFrozen, cpuLimit: cpuLimit) }
            )
            await lend(shell, move: number)
            switch await shell.run() {
            case .released: logger.info("migration.left", metadata: ["container": "\(key)", "move": "\(number)"])
            case .keptRunning(let reason):
                logger.warning("migration.kept", metadata: ["container": "\(key)", "reason": "\(reason)"])
                await setFrozen(key, false, cpuLimit: cpuLimit)
            case .containerEnded:
                logger.warning("migration.container.ended", metadata: ["container": "\(key)"])
            }
        }
    }

    /// Lets the rest of the controller speak to the source's side of a move.
    private func lend(_ shell: MigrationSourceShell, move number: UInt64) async {
        guard let key = container?.key else { return shell.containerEnded() }
        operation?.containerEnded = { shell.containerEnded() }
        operation?.isUnsafeToLeave = { await shell.isUnsafeToLeave }
        await offerGivingUp { shell.giveUp($0) }
        let node = node
        await follow { record in
            let verdict = record?.verdict(on: key.incarnation, at: node, migration: number) ?? .released
            shell.stateChanged(verdict)
            // The leader, a user or the destination has given it up.
            if verdict == .isOurs || verdict == .released { shell.giveUp("the migration was aborted") }
            if let migration = record?.migration, migration.number == number, migration.phase == .running {
                shell.destinationRuns()
            }
        }
        if container?.exit != nil { shell.containerEnded() }
    }

    private func voice(
        of key: ContainerKey,
        move number: UInt64,
        _ host: any MigrationHost
    ) -> MigrationSourceShell.Voice {
        MigrationSourceShell.Voice(
            handOver: { [self] handover in
                let command = Command.migration(
                    .handOver(job: key.job, number: number, handover: handover, time: now())
                )
                return await judge([command], key, move: number)
            },
            settle: { [self] in
                let command = Command.job(.adopted(job: key.job, incarnation: key.incarnation, time: now()))
                return await judge([command], key, move: number)
            },
            releaseLocks: { [self] in await releaseLocks(of: key, move: number, host) },
            keepDump: { [self] in await keepDump(of: key) },
            giveUp: { [self] reason in
                await report([
                    .migration(
                        .abortMigration(job: key.job, number: number, reason: reason, declinedBy: nil, time: now())
                    )
                ])
            }
        )
    }

    /// Proposes until the outcome is known, and says what is true then.
    private func judge(_ commands: [Command], _ key: ContainerKey, move number: UInt64) async -> MigrationVerdict {
        var commands = commands
        while true {
            let outcomes = await report(commands)
            if outcomes.isEmpty { return .undecided }
            let record = await newestState.job(key.job)
            let verdict = record?.verdict(on: key.incarnation, at: node, migration: number) ?? .released
            guard verdict == .undecided else { return verdict }
            // It was refused and the move goes on: once that is given up, no hand-over of it can be accepted any more.
            let reason = outcomes.first?.refusal?.message ?? "the hand-over was not accepted"
            commands = [
                .migration(.abortMigration(job: key.job, number: number, reason: reason, declinedBy: nil, time: now()))
            ]
        }
    }

    // MARK: The destination

    /// Finds out whether the job can come here, and gets what it needs.
    private func prepareArrival(_ record: JobRecord, _ migration: Migration) {
        let job = record.id
        let number = migration.number
        guard let host = host.migration, record.address == nil || host.network != nil else {
            let missing: MissingAbility = self.host.migration == nil ? .migration : .network
            return operate(.migrate) { [self] in await decline(number, "\(missing)") }
        }
        if claim == nil,
            let obstacle = controller.claimRoom(
                for: job,
                record.specification,
                memoryLimit: record.memoryLimit,
                gpus: record.gpus(on: node)
            )
        {
            return operate(.migrate) { [self] in await decline(number, obstacle) }
        }
        operate(.migrate) { [self] in
            let preparing = Task(name: "migration.prepare") {
                let facts = try await factsOfSource(migration, host)
                width = facts.width
                // The host names a missing folder itself.
                do { try await checkMounts(of: record) } catch let fault as MountFault where fault.code == .mountMissing
                {}
                try await host.prepareArrival(
                    record.specification,
                    of: job,
                    facts,
                    under: newestState.securityContext(of: record)
                )
            }
            await offerGivingUp { _ in preparing.cancel() }
            await follow { record in if record?.migration?.number != number { preparing.cancel() } }
            let limit = Task(name: "migration.prepare.limit") {
                try? await Task.sleep(for: Migration.preparationLimit)
                if !Task.isCancelled { preparing.cancel() }
            }
            defer { limit.cancel() }
            do { try await preparing.value } catch {
                let isLate = error is CancellationError
                return await decline(number, isLate ? "it was not ready in time" : "\(error)")
            }
            await report([.migration(.migrationPrepared(job: job, number: number, time: now()))])
        }
    }

    /// Also tells the source whether it may use post-copy, which it never does unasked.
    private func factsOfSource(_ migration: Migration, _ host: any MigrationHost) async throws -> MigrationFacts {
        let record = await newestState.job(job)
        let obstacle = record?.specification.lazyRestoreObstacle(hasUnixUser: record?.account != nil)
        // An aborted lazy dump would leave the packet filter rules with which CRIU locks the node's connections.
        let locksNode = record?.specification.checkpoint.tcpEstablished == true && record?.specification.network == nil
        let request = MigrationRequest(
            job: job,
            number: migration.number,
            isInquiry: true,
            takesLazily: record != nil && host.lazyRestoreObstacle == nil && obstacle == nil && !locksNode
        )
        let answer = Answer()
        try await controller.link.fetchMigration(request, from: migration.source) { part in await answer.set(part.facts)
        }
        return await answer.facts
    }

    private actor Answer {
        private(set) var facts = MigrationFacts()
        func set(_ facts: MigrationFacts) { self.facts = facts }
    }

    private func decline(_ number: UInt64, _ reason: String) async {
        guard await newestState.job(job)?.migration?.number == number else { return }
        await report([
            .migration(.abortMigration(job: job, number: number, reason: reason, declinedBy: node, time: now()))
        ])
    }

    /// Takes the job in: its files come while the source still dumps, its container when it is handed over.
    private func receive(_ record: JobRecord, _ migration: Migration) {
        let job = record.id
        let number = migration.number
        // Without the ability it has declined the migration.
        guard let host = host.migration else { return }
        let key = ContainerKey(job: job, incarnation: migration.next ?? record.nextIncarnation)
        operate(.migrate) { [self] in
            var plan = await plan(record, key)
            plan.staysLocked = plan.network != nil
            let planned = plan
            let shell = MigrationDestinationShell(
                MigrationDestinationOperation(
                    isHandedOver: migration.isHandedOver,
                    isLazy: migration.handover?.isLazy ?? false,
                    hasAddress: planned.network != nil,
                    now: .now
                ),
                plan: planned,
                move: number,
                from: migration.source,
                ownDump: migration.isRollback ? ContainerKey(job: job, incarnation: migration.incarnation) : nil,
                voice: voice(of: planned, move: number),
                host: host,
                link: controller.link,
                mayRun: { [fence] in fence.mayRun },
                logger: logger,
                isLazy: { [self] in await newestState.job(job)?.migration?.handover?.isLazy ?? false },
                onRunning: { [self] memory, sent in
                    // As with any restored one, the memory limit is written once more.
                    await watch(
                        key,
                        allocation: planned.allocation,
                        cpuLimit: planned.cpuLimit,
                        memoryLimit: nil
                    )
                    if let memory { await follow(key, memory, from: migration.source, sent: sent) }
                }
            )
            await offerGivingUp { shell.tell(.cancelled(reason: $0)) }
            let node = node
            await follow { record in
                guard let migration = record?.migration, migration.number == number, migration.destination == node
                else {
                    return shell.tell(.withdrawn(reason: "the migration is over"))
                }
                if let handover = migration.handover { shell.tell(.handedOver(isLazy: handover.isLazy)) }
                if migration.isSourceLost { shell.tell(.sourceLost) }
            }
            if case .failed(let reason) = await shell.run() {
                logger.warning("migration.failed", metadata: ["container": "\(key)", "reason": "\(reason)"])
            } else {
                logger.info("migration.arrived", metadata: ["container": "\(key)", "from": "\(migration.source)"])
                for hook in controller.hooks { await hook.running(key, of: record, since: nil, in: self) }
                await controller.decideNow()
            }
        }
    }

    private func voice(of plan: ContainerPlan, move number: UInt64) -> MigrationDestinationShell.Voice {
        let key = plan.key
        return MigrationDestinationShell.Voice(
            announce: { [self] in
                let started = Command.job(.started(job: key.job, incarnation: key.incarnation, time: now()))
                if await report([started]).first?.acceptance != nil { return true }
                // It may have been told before, by an answer that got lost.
                let record = await newestState.job(key.job)
                return record?.incarnation == key.incarnation && record?.state == .running
            },
            conclude: { [self] sent in
                await report([.migration(.migrationDrained(job: key.job, number: number, sent: sent, time: now()))])
            },
            tell: { [self] reason, hasRun in
                if hasRun {
                    // What it did in that moment cannot be taken back, so the source's container must not go on either.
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
                while let migration = await newestState.job(key.job)?.migration, migration.number == number,
                    migration.phase != .running
                {
                    // A hand-over that came between failure and news is seen in the second round.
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
}
