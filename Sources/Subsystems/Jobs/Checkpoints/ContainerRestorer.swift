import Checkpointing
import ClusterState
import Copies
import CoreMetrics
import FileJournal
import JobModel
import LinuxSystem
import Logging
import Metrics
import Telemetry

/// Restores a job's container from a checkpoint.
///
/// It checks the mounts, fetches a copy of the checkpoint, rolls back mounted files, and runs a ``RestoreShell``. If
/// only the local copy is damaged, it tries another copy. A failure that the checkpoint did not cause, such as a full
/// disk, never discards the checkpoint.
@NodeActor struct ContainerRestorer: RunnerComponent {
    let runner: JobRunner

    private var checkpointStore: any CheckpointStore { runner.checkpointStore }
    private var copies: any CopySource { runner.copies }

    /// Starts the operation that restores a checkpoint as a new incarnation.
    func restore(_ record: JobRecord, _ key: ContainerKey, from generation: CheckpointGeneration) {
        let began = ContinuousClock.now
        runner.runOperation(.restore) { [self] in
            await controller.allocateCPUs()
            let plan = await runner.plan(record, key)
            guard let entry = record.checkpoint(generation) else {
                return await restoreFailed(key, generation, "it is not in the catalog")
            }
            let candidate = CheckpointRecord(entry, of: key.job)
            var backoff = settings.restoreRetry
            var copyTriesLeft = Self.copyAttemptLimit
            var isReported = false
            while true {
                let (outcome, awaited, blocker, code) = await restoreOnce(candidate, plan, of: record)
                switch outcome {
                case .failed(let reason, _) where code == .checkpointOutdated:
                    return await restartFromBeginning(key, insteadOf: generation, because: reason)
                case .failed(let reason, _) where code == .mountUnavailable || code == .mountMissing:
                    if await runner.driver(ofContainer: key).declineStart(key, code, because: reason) { return }
                    return await restoreFailed(key, generation, Self.asSentence(reason), outside: .restoreBlocked)
                case .startOver(let skippedCheckpoints)
                where await canRetryWithAnotherCopy(key, generation, skippedCheckpoints, tries: copyTriesLeft):
                    copyTriesLeft -= 1
                case .failed(_, let skippedCheckpoints)
                where await canRetryWithAnotherCopy(key, generation, skippedCheckpoints, tries: copyTriesLeft):
                    copyTriesLeft -= 1
                case .running:
                    metrics.restores.increment()
                    metrics.restoreRunning.record(duration: began.duration(to: .now))
                    if let awaited { trackPostCopy(key, candidate, awaited) }
                    let duration = began.duration(to: .now)
                    await ContainerDriver(runner: runner).reportStart(plan, of: record, isRestored: true)
                    return await reportRestore(key, candidate, awaited, blocker, after: duration)
                case .startOver(let skippedCheckpoints):
                    return await restoreFailed(key, generation, skippedCheckpoints.last?.reason ?? "it failed")
                case .failed(let reason, let skippedCheckpoints):
                    // The checkpoint itself may be good, so a temporary failure must not discard it. If the agent is
                    // stopping, the next agent repeats the restore.
                    if controller.isStopping { return }
                    guard skippedCheckpoints.isEmpty, await isStillWanted(key), !Task.isCancelled else {
                        return await restoreFailed(key, generation, skippedCheckpoints.last?.reason ?? reason)
                    }
                    if await newestState.retriesBlockedRestores {
                        return await restoreFailed(key, generation, Self.asSentence(reason), outside: code)
                    }
                    // During an upgrade the state cannot record a waiting restore, so this node retries by itself.
                    if !isReported { await reportPostponement(key, generation, code, reason) }
                    isReported = true
                    await waitBeforeRetry(backoff.next())
                }
            }
        }
    }

    /// Whether only this node's copy was bad, and another copy can be fetched.
    private func canRetryWithAnotherCopy(
        _ key: ContainerKey,
        _ generation: CheckpointGeneration,
        _ skippedCheckpoints: [RestoreOutcome.SkippedCheckpoint],
        tries: Int
    ) async -> Bool {
        guard tries > 0, !skippedCheckpoints.isEmpty, !controller.isStopping, await isStillWanted(key),
            let entry = await newestState.job(key.job)?.checkpoint(generation)
        else { return false }
        return entry.state == .complete && exchange(&runner.hasDamagedCopy, with: false)
    }

    /// How many other copies of a checkpoint are tried when the local copy is damaged.
    private static let copyAttemptLimit = 3

    /// A service instance below this size is restored without post-copy (loading memory on demand after it resumes).
    ///
    /// A request touches so many pages that faulting them in would be slower.
    private static let instancePostCopyMinimum = ByteCount.gibibytes(1)

    /// Makes one attempt to restore.
    ///
    /// Also returns the memory that post-copy must still load, why post-copy was not possible, and the code of a
    /// failure.
    private func restoreOnce(
        _ candidate: CheckpointRecord,
        _ plan: ContainerPlan,
        of record: JobRecord
    ) async -> (outcome: RestoreOutcome, awaited: ByteCount?, blocker: String?, code: Reason.Code) {
        // Nothing is wrong with the checkpoint, so the job keeps it and waits.
        guard let host = host.checkpoints, plan.network == nil || host.network != nil else {
            let missing: UnsupportedHostFeature = self.host.checkpoints == nil ? .checkpoints : .network
            return (.failed(reason: "\(missing)", skippedCheckpoints: []), nil, nil, .restoreUnsupported)
        }
        do {
            try await runner.checkMounts(of: record)
            try await runner.awaitFirewall(for: record.id)
        } catch {
            return (
                .failed(reason: "\(error)", skippedCheckpoints: []), nil, nil,
                (error as? MountFault)?.code ?? .restoreBlocked
            )
        }
        do { try await copies.fetchIfMissing(candidate.job, candidate.generation) } catch let problem as RestoreProblem
        {
            if case .unavailable(let reason) = problem {
                return (.failed(reason: reason, skippedCheckpoints: []), nil, nil, .checkpointUnavailable)
            }
            if await isLostEverywhere(candidate) {
                await recordDamage(candidate.generation, problem.reason)
            }
            let skipped = RestoreOutcome.SkippedCheckpoint(generation: candidate.generation, reason: problem.reason)
            return (.failed(reason: problem.reason, skippedCheckpoints: [skipped]), nil, nil, .checkpointUnavailable)
        } catch {
            return (.failed(reason: "\(error)", skippedCheckpoints: []), nil, nil, .checkpointUnavailable)
        }
        // Roll back before waiting for the other members of a multi-node job (gang), so that no member runs while
        // another is still rolling back files.
        if let (outcome, code) = await rollBackFiles(to: candidate.generation, plan, of: record, on: host) {
            return (outcome, nil, nil, code)
        }
        if plan.specification.type.isCoscheduled, await !runner.waitToRestoreWithGang(candidate.generation, plan.key) {
            return (.failed(reason: "its attempt has ended", skippedCheckpoints: []), nil, nil, .restoreBlocked)
        }
        // A gang member does not wait, because the other members are resuming now. Nor does an instance that wakes,
        // because a request is waiting for it.
        let (outcome, shell) = await controller.restores.run(
            for: runner,
            limit: settings.concurrentRestoreLimit,
            mayWait: !plan.specification.type.isCoscheduled && !plan.specification.type.servesRequests
        ) {
            // There is only one candidate, because the replicated state chooses the fallback generation.
            RestoreShell(
                RestoreRequest(job: plan.key.job, candidates: [candidate], fallsBackToRestart: false),
                plan: plan,
                limits: settings.restoreLimits,
                host: host,
                checkpointStore: checkpointStore,
                logger: logger,
                postCopyBlocker: plan.specification.type.servesRequests
                    && candidate.rawBytes < Self.instancePostCopyMinimum
                    ? "page faults would delay its first request" : nil,
                onDamage: { generation, reason in await self.recordDamage(generation, reason) }
            )
        }
        return (outcome, await shell?.postCopyMemory, await shell?.postCopyBlocker, .restoreBlocked)
    }

    /// Rolls back the job's mounted files; returns the outcome of the restore if it may not proceed.
    private func rollBackFiles(
        to generation: CheckpointGeneration,
        _ plan: ContainerPlan,
        of record: JobRecord,
        on host: any CheckpointHost
    ) async -> (RestoreOutcome, Reason.Code)? {
        guard let entry = record.checkpoint(generation),
            let recovery = FileRecovery(
                plan,
                of: record,
                host: self.host,
                checkpointStore: checkpointStore,
                in: runner.hookContext
            )
        else {
            return nil
        }
        let rollback = Task(name: "restore.files") { try await recovery.prepareRestore(from: entry, on: host) }
        do {
            switch try await StartWaiter(runner: runner, plan: plan).wait(for: rollback) {
            case .proceed: return nil
            case .restart(let reason): return (.failed(reason: reason, skippedCheckpoints: []), .checkpointOutdated)
            case .wait(let reason): return (.failed(reason: reason, skippedCheckpoints: []), .filesChanged)
            }
        } catch _ where rollback.isCancelled {
            return (.failed(reason: "it was being stopped", skippedCheckpoints: []), .restoreBlocked)
        } catch let other as OtherFolder {
            let fault = runner.reportFault(other, of: record)
            return (.failed(reason: "\(fault)", skippedCheckpoints: []), fault.code)
        } catch RestoreProblem.damaged(let reason) {
            await bestEffort("mark a checkpoint as damaged", of: job) {
                try await checkpointStore.markDamaged(job: job, generation: generation, reason: reason)
            }
            await recordDamage(generation, reason)
            return (
                .failed(reason: reason, skippedCheckpoints: [.init(generation: generation, reason: reason)]),
                .restoreBlocked
            )
        } catch {
            return (
                .failed(reason: (error as? RestoreProblem)?.reason ?? "\(error)", skippedCheckpoints: []),
                .restoreBlocked
            )
        }
    }

    /// Whether this node is the checkpoint's only holder, and its store is readable but lacks the checkpoint.
    private func isLostEverywhere(_ checkpoint: CheckpointRecord) async -> Bool {
        let entry = await newestState.job(checkpoint.job)?.checkpoint(checkpoint.generation)
        guard entry?.holders == [node], await checkpointStore.mountProblem() == nil,
            let stored = try? await checkpointStore.catalog()
        else {
            return false
        }
        return !stored.contains { $0.job == checkpoint.job && $0.generation == checkpoint.generation }
    }

    /// Writes into the catalog that a generation is damaged, or only that this node's copy of it is.
    private func recordDamage(_ generation: CheckpointGeneration, _ reason: String) async {
        if await copies.reportDamagedCopy(job, generation, reason: reason) {
            runner.hasDamagedCopy = true
            return
        }
        await report([.checkpoint(.checkpointDamaged(job: job, generation: generation, reason: reason, time: now()))])
    }

    private func isStillWanted(_ key: ContainerKey) async -> Bool {
        guard let record = await newestState.job(key.job) else { return false }
        return record.state == .restoring && record.incarnation == key.incarnation
    }

    private func reportPostponement(
        _ key: ContainerKey,
        _ generation: CheckpointGeneration,
        _ code: Reason.Code,
        _ reason: String
    ) async {
        logger.warning("restore.postponed", metadata: ["container": "\(key)", "reason": "\(reason)"])
        await recordEvent(.restoreDelayed(generation, code, reason))
    }

    /// Sleeps until the next attempt, or until the job is stopped.
    private func waitBeforeRetry(_ pause: Duration) async {
        let timer = Task(name: "restore.pause") { try? await Task.sleep(for: pause) }
        await runner.onAbort { _ in timer.cancel() }
        await timer.value
    }

    /// Capitalises a reason and ends it with a full stop.
    private static func asSentence(_ reason: String) -> String {
        let hasFullStop = reason.last.map { ".?!".contains($0) } ?? true
        return "\(reason.prefix(1).uppercased())\(reason.dropFirst())\(hasFullStop ? "" : ".")"
    }

    private func restoreFailed(
        _ key: ContainerKey,
        _ generation: CheckpointGeneration,
        _ reason: String,
        outside code: Reason.Code? = nil
    ) async {
        logger.warning("restore.failed", metadata: ["container": "\(key)", "reason": "\(reason)"])
        await report([
            .checkpoint(
                .restoreFailed(
                    RestoreFailure(
                        job: key.job,
                        incarnation: key.incarnation,
                        generation: generation,
                        reason: reason,
                        isDamaged: false,
                        hasExternalCause: code == nil ? nil : true,
                        code: code,
                        time: now()
                    )
                )
            )
        ])
    }

    /// Ends a restore: the job, or its whole gang, drops its checkpoints and starts again without using a retry.
    private func restartFromBeginning(
        _ key: ContainerKey,
        insteadOf generation: CheckpointGeneration,
        because why: String
    ) async {
        var failure = RestoreFailure(
            job: job,
            incarnation: key.incarnation,
            generation: generation,
            reason: why,
            isDamaged: false,
            hasExternalCause: true,
            code: .checkpointOutdated,
            time: now()
        )
        if await newestState.versionRefusal(to: .checkpoint(.restoreFailed(failure))) != nil {
            // Older agents drop a checkpoint only if it is damaged. The earlier checkpoints are then tried in turn.
            failure.isDamaged = true
            failure.hasExternalCause = nil
            failure.code = nil
        }
        await report([.checkpoint(.restoreFailed(failure))])
    }

    // MARK: Post-copy

    /// Tracks the post-copy of a restored container; no checkpoint starts until that has ended.
    private func trackPostCopy(_ key: ContainerKey, _ checkpoint: CheckpointRecord, _ awaited: ByteCount) {
        runner.followPostCopy(key) { await self.postCopyEnded(key, checkpoint, awaited, $0) }
    }

    private func postCopyEnded(
        _ key: ContainerKey,
        _ checkpoint: CheckpointRecord,
        _ awaited: ByteCount,
        _ result: PostCopyResult?
    ) async {
        switch result?.end {
        case .complete:
            let duration = result?.duration ?? .zero
            metrics.postCopyDuration.record(duration: duration)
            logger.info(
                "restore.memory.arrived",
                metadata: ["container": "\(key)", "bytes": "\(awaited)", "duration": "\(duration.text)"]
            )
            runner.postCopy = nil
            // CRIU also reports completion for a container that has ended meanwhile.
            guard runner.container?.key != key || runner.container?.exit == nil else { break }
            await recordEvent(.postCopyCompleted(awaited, after: duration))
        case .failed(let problem):
            logger.warning(
                "restore.memory.lost",
                metadata: ["container": "\(key)", "reason": "\(problem.reason)"]
            )
            await recordEvent(.postCopyFailed(from: "checkpoint \(checkpoint.generation)", problem.reason))
            if case .damaged(let reason) = problem {
                await bestEffort("mark a checkpoint as damaged", of: job) {
                    try await checkpointStore.markDamaged(
                        job: key.job,
                        generation: checkpoint.generation,
                        reason: reason
                    )
                }
                await recordDamage(checkpoint.generation, reason)
            }
            runner.postCopy = nil
        case .containerEnded, nil:
            runner.postCopy = nil
        }
        await controller.reconcile([key.job])
    }

    /// Adds the duration and the kind of a restore to the job's history.
    private func reportRestore(
        _ key: ContainerKey,
        _ checkpoint: CheckpointRecord,
        _ awaited: ByteCount?,
        _ blocker: String?,
        after duration: Duration
    ) async {
        logger.info(
            "restore.running",
            metadata: [
                "container": "\(key)", "generation": "\(checkpoint.generation)", "duration": "\(duration.text)",
                "awaited": "\(awaited ?? .zero)", "obstacle": "\(blocker ?? "")",
            ]
        )
        await recordEvent(.resumed(after: duration, postCopyMemory: awaited, blocker: blocker))
    }

    // MARK: Clones

    /// Tries to start a service instance from a sibling's checkpoint, which the state sees as an ordinary start.
    ///
    /// If it returns false, no container exists and the instance can be started cold.
    func startClone(_ plan: ContainerPlan, of record: JobRecord) async -> Bool {
        guard record.specification.type.servesRequests, let host = host.checkpoints,
            let (source, entry) = await newestState.cloneSource(for: record)
        else { return false }
        let failure: String
        do {
            try await runner.checkMounts(of: record)
            try await copies.fetchIfMissing(source, entry.generation)
            let (outcome, _) = await controller.restores.run(for: runner, limit: settings.concurrentRestoreLimit) {
                RestoreShell(
                    RestoreRequest(
                        job: source,
                        candidates: [CheckpointRecord(entry, of: source)],
                        fallsBackToRestart: false
                    ),
                    plan: plan,
                    limits: settings.restoreLimits,
                    host: host,
                    checkpointStore: checkpointStore,
                    logger: logger,
                    // With post-copy, the running clone would depend on another job's checkpoint, which may be deleted.
                    postCopyBlocker: "it is a clone",
                    onDamage: { [copies] in _ = await copies.reportDamagedCopy(source, $0, reason: $1) }
                )
            }
            switch outcome {
            case .running:
                await recordEvent(.cloned(from: source, generation: entry.generation))
                return true
            case .failed(let reason, _): failure = reason
            case .startOver(let skippedCheckpoints): failure = skippedCheckpoints.last?.reason ?? "the restore failed"
            }
        } catch { failure = (error as? RestoreProblem)?.reason ?? "\(error)" }
        await recordEvent(.cloneFailed(failure))
        return false
    }
}

extension CheckpointRecord {
    init(_ entry: CatalogEntry, of job: JobID) {
        self.init(
            job: job,
            incarnation: entry.incarnation,
            generation: entry.generation,
            taken: entry.taken,
            frozen: entry.frozen,
            total: entry.total,
            rawBytes: entry.raw,
            storedBytes: entry.stored,
            ledger: entry.consumed
        )
    }
}
