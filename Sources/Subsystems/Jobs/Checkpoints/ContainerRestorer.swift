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
/// It checks the mounts, fetches a copy of the checkpoint, rolls back mounted files, and runs a ``RestoreShell``.
/// `RestorePolicy` decides what follows.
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
            var policy = RestorePolicy()
            var step = RestorePolicy.Step.fetchOtherCopy
            var shell: RestoreShell?
            while step == .fetchOtherCopy {
                let outcome: RestoreOutcome
                (outcome, shell) = await restoreOnce(candidate, plan, of: record)
                step = policy.step(after: outcome, in: await situation(of: key, generation))
            }
            await reportFailure(step, of: key, generation)
            guard step == .reportRunning, let shell else { return }
            let (awaited, blocker) = await (shell.postCopyMemory, shell.postCopyBlocker)
            let duration = began.duration(to: .now)
            metrics.restores.increment()
            metrics.restoreRunning.record(duration: duration)
            if let awaited { trackPostCopy(key, candidate, awaited) }
            await ContainerDriver(runner: runner).reportStart(plan, of: record, isRestored: true)
            await reportRestore(key, candidate, awaited, blocker, after: duration)
        }
    }

    private func reportFailure(
        _ step: RestorePolicy.Step,
        of key: ContainerKey,
        _ generation: CheckpointGeneration
    ) async {
        switch step {
        case .reportRunning, .fetchOtherCopy, .leave: break
        case .decline(let reason, let code):
            if await runner.driver(ofContainer: key).declineStart(key, code, because: reason) { return }
            await reportFailure(.wait(reason, nil), of: key, generation)
        case .wait(let reason, let code):
            let ending = reason.last.map { ".?!".contains($0) } ?? true ? "" : "."
            let sentence = reason.prefix(1).uppercased() + reason.dropFirst() + ending
            await restoreFailed(key, generation, sentence, outside: code ?? .restoreBlocked)
        case .restart(let reason): await restoreFailed(key, generation, reason, outside: .checkpointOutdated)
        case .giveUp(let reason): await restoreFailed(key, generation, reason)
        }
    }

    private func situation(of key: ContainerKey, _ generation: CheckpointGeneration) async -> RestorePolicy.Situation {
        let record = await newestState.job(key.job)
        var situation = RestorePolicy.Situation()
        situation.isWanted = record?.state == .restoring && record?.incarnation == key.incarnation && !Task.isCancelled
        situation.isStopping = controller.isStopping
        situation.hasOtherCopy =
            exchange(&runner.hasDamagedCopy, with: false) && record?.checkpoint(generation)?.state == .complete
        return situation
    }

    /// A service instance below this size is restored without post-copy (loading memory on demand after it resumes).
    ///
    /// A request touches so many pages that faulting them in would be slower.
    private static let instancePostCopyMinimum = ByteCount.gibibytes(1)

    /// Gets the checkpoint and the job's files ready; returns the outcome of the restore if it may not proceed.
    private func prepare(
        _ candidate: CheckpointRecord,
        _ plan: ContainerPlan,
        of record: JobRecord,
        on host: any CheckpointHost
    ) async -> RestoreOutcome? {
        do {
            try await runner.checkMounts(of: record)
            try await runner.awaitFirewall(for: record.id)
        } catch { return (error as? MountFault)?.restoreOutcome ?? .blocked("\(error)") }
        do { try await copies.fetchIfMissing(candidate.job, candidate.generation) } catch let problem as RestoreProblem
        {
            if case .unavailable(let reason) = problem { return .blocked(reason, .checkpointUnavailable) }
            if await isLostEverywhere(candidate) { await recordDamage(candidate.generation, problem.reason) }
            return .unusable(problem.reason)
        } catch { return .blocked("\(error)", .checkpointUnavailable) }
        // Roll back before waiting for the other members of a multi-node job (gang), so that no member runs while
        // another is still rolling back files.
        if let failure = await rollBackFiles(to: candidate.generation, plan, of: record, on: host) { return failure }
        guard plan.specification.type.isCoscheduled else { return nil }
        return await runner.waitToRestoreWithGang(candidate.generation, plan.key)
            ? nil : .blocked("its attempt has ended")
    }

    private func restoreOnce(
        _ candidate: CheckpointRecord,
        _ plan: ContainerPlan,
        of record: JobRecord
    ) async -> (outcome: RestoreOutcome, shell: RestoreShell?) {
        guard let host = host.abilities.checkpoints, plan.network == nil || host.abilities.network != nil else {
            let missing: UnsupportedHostFeature = self.host.abilities.checkpoints == nil ? .checkpoints : .network
            return (.blocked("\(missing)", .restoreUnsupported), nil)
        }
        if let failure = await prepare(candidate, plan, of: record, on: host) { return (failure, nil) }
        // A gang member does not wait, because the other members are resuming now. Nor does an instance that wakes,
        // because a request is waiting for it.
        return await controller.restores.run(
            for: runner,
            limit: settings.concurrentRestoreLimit,
            mayWait: !plan.specification.type.isCoscheduled && !plan.specification.type.servesRequests
        ) {
            RestoreShell(
                candidate,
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
    }

    /// Rolls back the job's mounted files; returns the outcome of the restore if it may not proceed.
    private func rollBackFiles(
        to generation: CheckpointGeneration,
        _ plan: ContainerPlan,
        of record: JobRecord,
        on host: any CheckpointHost
    ) async -> RestoreOutcome? {
        guard let entry = record.checkpoint(generation),
            let recovery = FileRecovery(
                plan,
                of: record,
                host: self.host,
                checkpointStore: checkpointStore,
                in: runner.context
            )
        else {
            return nil
        }
        let rollback = Task(name: "restore.files") { try await recovery.prepareRestore(from: entry, on: host) }
        do {
            switch try await StartWaiter(runner: runner, plan: plan).wait(for: rollback) {
            case .proceed: return nil
            case .restart(let reason): return .outdated(reason)
            case .wait(let reason): return .blocked(reason, .filesChanged)
            }
        } catch _ where rollback.isCancelled {
            return .blocked("it was being stopped")
        } catch let other as OtherFolder {
            return runner.reportFault(other, of: record).restoreOutcome
        } catch RestoreProblem.damaged(let reason) {
            await bestEffort("mark a checkpoint as damaged", of: job) {
                try await checkpointStore.markDamaged(job: job, generation: generation, reason: reason)
            }
            await recordDamage(generation, reason)
            return .unusable(reason)
        } catch {
            return .blocked((error as? RestoreProblem)?.reason ?? "\(error)")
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
                        hasExternalCause: code != nil,
                        code: code,
                        time: now()
                    )
                )
            )
        ])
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
        guard record.specification.type.servesRequests, let host = host.abilities.checkpoints,
            let (source, entry) = await newestState.cloneSource(for: record)
        else { return false }
        let failure: String
        do {
            try await runner.checkMounts(of: record)
            try await copies.fetchIfMissing(source, entry.generation)
            let (outcome, _) = await controller.restores.run(for: runner, limit: settings.concurrentRestoreLimit) {
                RestoreShell(
                    CheckpointRecord(entry, of: source),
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
            case .unusable(let reason), .blocked(let reason, _), .lacksMount(let reason, _), .outdated(let reason):
                failure = reason
            }
        } catch { failure = (error as? RestoreProblem)?.reason ?? "\(error)" }
        await recordEvent(.cloneFailed(failure))
        return false
    }
}

extension MountFault {
    fileprivate var restoreOutcome: RestoreOutcome {
        code == .mountUnavailable || code == .mountMissing
            ? .lacksMount(description, code) : .blocked(description, code)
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
