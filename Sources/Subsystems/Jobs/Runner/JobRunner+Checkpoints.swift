import Checkpointing
import JobModel
import ClusterState
import Copies
import CoreMetrics
import Logging
import Metrics
import ResourceSamples
import Telemetry

// Takes checkpoints, and records the outcome of those that an agent crash interrupted.
extension JobRunner {
    /// Takes a checkpoint, either because a user requested it or because an automatic checkpoint is due.
    func checkpoint(_ record: JobRecord, _ key: ContainerKey) {
        guard controller.runners(doing: .checkpoint).count < settings.checkpointLimit else {
            isCheckpointWaiting = true
            return
        }
        // During a post-copy restore some pages are still missing, so CRIU cannot dump the job. The job is reconciled
        // again when the post-copy ends.
        guard postCopy == nil else { return }
        runOperation(.checkpoint) { [self] in
            await report([
                .checkpoint(.beginCheckpoint(job: key.job, incarnation: key.incarnation, time: now()))
            ])
            // For a gang member, the command has begun a checkpoint of the whole gang. `checkpointMember` takes this
            // member's part in a later pass.
            if !record.role.hasOwnLifecycle { return }
            // Check the record and not the outcome, because a repeated write is refused if the first one was applied.
            guard let currentRecord = await newestState.job(key.job), currentRecord.state == .checkpointing,
                currentRecord.incarnation == key.incarnation, let open = currentRecord.checkpoints.open
            else { return }
            await takeCheckpoint(open, of: currentRecord, key)
        }
    }

    /// Fails a checkpoint that the record shows as in progress although this node is not taking it.
    ///
    /// This happens when the `beginCheckpoint` command was applied late, after the operation had ended. A user's
    /// checkpoint request stays pending and is carried out next.
    func closeOrphanedCheckpoint(_ open: OpenCheckpoint) {
        runOperation(.report) { [self] in
            await checkpointFailed(open.generation, "its node did not learn that it had begun", isInterrupted: true)
        }
    }

    /// Takes the automatic checkpoint if it is due; false when it is not.
    func checkpointIfDue(_ record: JobRecord, at moment: Timestamp) -> Bool {
        // The first member triggers the checkpoints of its gang.
        guard record.member?.number ?? 0 == 0 else { return false }
        guard let container, container.exit == nil, record.request == nil, record.node == node,
            let due = checkpointDue(record, moment), due <= moment
        else { return false }
        // On a host without checkpoint support, try only if the job set an interval, so that the failure warns its
        // owner.
        guard supportsCheckpoints(of: record) || record.specification.checkpoint.interval != nil else { return false }
        checkpoint(record, container.key)
        return true
    }

    func supportsCheckpoints(of record: JobRecord) -> Bool {
        host.abilities.checkpoints != nil && !settings.missingFeatures.contains(record.specification.checkpointFeature)
    }

    /// When the next automatic checkpoint is due, by the job's time limit, its interval, or the cost of a checkpoint.
    private func checkpointDue(_ record: JobRecord, _ moment: Timestamp) -> Timestamp? {
        if container?.limitCheckpoint.isOver == true { return nil }
        if container?.limitCheckpoint.isDue == true { return record.state == .running ? moment : nil }
        if record.specification.resources.checkpointsGPUs { return record.nextGPUCheckpointDue(now: moment) }
        guard settings.intervalByCost, record.specification.checkpoint.interval == nil else {
            return record.nextCheckpointDue(now: moment)
        }
        let memory = container?.recentSamples.last?.memory
        return record.nextCheckpointDue(
            now: moment,
            defaultInterval: record.costInterval(memory: memory, now: moment)?.interval
        )
    }

    func takeCheckpoint(_ open: OpenCheckpoint, of record: JobRecord, _ key: ContainerKey) async {
        guard let host = host.abilities.checkpoints else {
            return await checkpointFailed(
                open.generation,
                "\(UnsupportedHostFeature.checkpoints)",
                isInterrupted: false
            )
        }
        let gpus = await suspendGPUs(record, key)
        if let failure = gpus.failure {
            metrics.checkpointsFailed.increment()
            beginResumingGPUs()
            return await checkpointFailed(open.generation, failure, isInterrupted: controller.isStopping)
        }
        let stopsForShutdown = controller.isShuttingDown && !open.stops && record.role.hasOwnLifecycle
        container?.isStoppedForShutdown = stopsForShutdown
        let stopsAtLimit = container?.limitCheckpoint.stopsContainer == true && record.role.hasOwnLifecycle
        let request = CheckpointRequest(
            job: key.job,
            incarnation: key.incarnation,
            generation: open.generation,
            stopsContainer: open.stops || stopsForShutdown || stopsAtLimit,
            expectedBytes: gpus.memory + (container?.recentSamples.last?.memory ?? .zero)
        )
        let shell = CheckpointShell(
            request,
            of: .init(
                key: key,
                specification: record.specification,
                cpuLimit: record.cpuLimit,
                earlierCPUTime: record.progress.ledger.endedContainersTime,
                oldestSegment: record.checkpoints.catalog.first?.segment
            ),
            limits: settings.checkpointLimits,
            host: host,
            checkpointStore: checkpointStore,
            logger: logger,
            now: now,
            onFreeze: { [self] isFrozen in await setFrozen(key, isFrozen, cpuLimit: record.cpuLimit) },
            onGrowing: { [copies] in
                Task(name: "checkpoint.offer") { await copies.offer(key.job, request.generation) }
            },
            onRecord: { [self] stored in
                let entry = catalogEntry(stored, completedIterations: record.progress.completedIterations)
                await report([.checkpoint(.checkpointRecorded(job: key.job, entry: entry, time: now()))])
            }
        )
        operation?.containerEnded = { shell.containerEnded() }
        if !record.role.hasOwnLifecycle {
            operation?.recordChanged = {
                if $0?.checkpoints.open?.generation != open.generation { shell.abort("another member has failed") }
            }
        }
        if open.stops, record.isReplaceable {
            await observeRecord { if $0?.instance?.cancelsSleep == true { shell.abort("a request has arrived") } }
        }
        await onAbort { shell.abort($0) }
        if container?.key != key || container?.exit != nil { shell.containerEnded() }
        switch await shell.run() {
        case .recorded(let stored):
            metrics.checkpointsTaken.increment()
            metrics.checkpointFrozen.record(duration: stored.frozen)
            metrics.checkpointTotal.record(duration: stored.total)
        case .failed(let failure):
            if container?.key == key { container?.isStoppedForShutdown = false }
            let cancelsSleep = await newestState.job(key.job)?.instance?.cancelsSleep == true
            if !cancelsSleep {
                metrics.checkpointsFailed.increment()
                logger.warning("checkpoint.failed", metadata: ["job": "\(key.job)", "reason": "\(failure)"])
            }
            await checkpointFailed(
                open.generation,
                failure.reason,
                isInterrupted: cancelsSleep || controller.isStopping && failure.cause == .cancelled
            )
        }
        await setFrozen(key, false, cpuLimit: record.cpuLimit)
    }

    /// Thaws a container whose checkpoint could not be aborted in time.
    func abandonCheckpoint() async {
        guard let status = container, status.exit == nil, let record = await newestState.job(job),
            record.state.mayHaveContainer
        else { return }
        logger.warning("checkpoint.abandoned", metadata: ["container": "\(status.key)"])
        do {
            try host.setCPULimit(record.cpuLimit, of: status.key)
            try await host.abilities.checkpoints?.thaw(status.key)
        } catch {
            logger.error("container.thaw.failed", metadata: ["container": "\(status.key)", "error": "\(error)"])
        }
        // A stopping follower may not reach the leader. The next agent then reports the failure.
        let reporting = Task(name: "checkpoint.abandon") { await failInterruptedCheckpoint(record) }
        let limit = Task(name: "checkpoint.abandon.limit") {
            try await Task.sleep(for: .seconds(5))
            reporting.cancel()
        }
        await reporting.value
        limit.cancel()
    }

    /// Records a freeze or thaw; `cpuLimit` is the limit from before the freeze, which the thaw has restored.
    func setFrozen(_ key: ContainerKey, _ isFrozen: Bool, cpuLimit: VCPUCount?) async {
        guard container?.key == key else { return }
        container?.isFrozen = isFrozen
        guard !isFrozen else { return await checkFrozenReads(of: key) }
        beginResumingGPUs()
        container?.cpuLimit = cpuLimit
        if let record = await newestState.job(key.job), record.incarnation == key.incarnation { applyLimits(record) }
    }

    private nonisolated func catalogEntry(_ stored: CheckpointRecord, completedIterations: Int) -> CatalogEntry {
        CatalogEntry(stored, on: node, completedIterations: completedIterations)
    }

    // MARK: After a restart

    /// Records a checkpoint that the previous agent completed but did not report.
    func recordCompletedCheckpoint(_ record: JobRecord, stored: [CheckpointRecord]) async {
        guard let complete = completedCheckpoint(of: record, among: stored) else { return }
        let entry = catalogEntry(complete, completedIterations: record.progress.completedIterations)
        await report([.checkpoint(.checkpointRecorded(job: record.id, entry: entry, time: now()))])
    }

    /// The job's open checkpoint, if its files are complete.
    func completedCheckpoint(of record: JobRecord, among stored: [CheckpointRecord]) -> CheckpointRecord? {
        guard record.state == .checkpointing, let open = record.checkpoints.open else { return nil }
        return stored.first { $0.job == record.id && $0.generation == open.generation && $0.state == .complete }
    }

    /// Fails an incomplete checkpoint; a user's request for it is tried again.
    func failInterruptedCheckpoint(_ record: JobRecord) async {
        guard let current = await newestState.job(record.id), current.state == .checkpointing,
            let open = current.checkpoints.open
        else { return }
        await checkpointFailed(open.generation, "the agent ended while it was being taken", isInterrupted: true)
    }

    func checkpointFailed(_ generation: CheckpointGeneration, _ reason: String, isInterrupted: Bool) async {
        await report([
            .checkpoint(
                .checkpointFailed(
                    job: job,
                    generation: generation,
                    reason: reason,
                    isInterrupted: isInterrupted,
                    time: now()
                )
            )
        ])
    }
}
