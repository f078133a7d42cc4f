import Checkpointing
import JobModel
import ClusterState
import Copies
import CoreMetrics
import Logging
import Metrics
import Telemetry

// Restoring a container from a checkpoint.
extension JobRunner {
    /// Makes the container of an incarnation from a checkpoint.
    func restore(_ record: JobRecord, _ key: ContainerKey, from generation: CheckpointGeneration) {
        let began = ContinuousClock.now
        operate(.restore) { [self] in
            await controller.decideNow()
            let plan = await plan(record, key)
            guard let entry = record.checkpoint(generation) else {
                return await restoreFailed(key, generation, "it is not in the catalog")
            }
            let candidate = CheckpointRecord(entry, of: key.job)
            var pause = settings.restoreRetry.first
            var otherCopies = Self.copyTries
            var isTold = false
            while true {
                let (outcome, awaited, obstacle, code) = await restoreOnce(candidate, plan, of: record)
                switch outcome {
                case .failed(let reason, _) where code == .checkpointOutdated:
                    return await restartFromBeginning(key, insteadOf: generation, because: reason)
                case .failed(let reason, _) where code == .mountUnavailable || code == .mountMissing:
                    if await declineStart(key, code, because: reason) { return }
                    return await restoreFailed(key, generation, Self.sentence(reason), outside: .restoreBlocked)
                case .startOver(let passedOver) where await isStillGood(key, generation, passedOver, tries: otherCopies):
                    otherCopies -= 1
                case .failed(_, let passedOver) where await isStillGood(key, generation, passedOver, tries: otherCopies):
                    otherCopies -= 1
                case .running:
                    metrics.restores.increment()
                    metrics.restoreRunning.record(duration: began.duration(to: .now))
                    if let awaited { follow(key, candidate, awaited) }
                    let duration = began.duration(to: .now)
                    await running(plan, of: record, isRestored: true)
                    return await tellRestore(key, candidate, awaited, obstacle, after: duration)
                case .startOver(let passedOver):
                    return await restoreFailed(key, generation, passedOver.last?.reason ?? "it failed")
                case .failed(let reason, let passedOver):
                    // Nothing is known against the images: no work is thrown away for a lack that passes.
                    // The next agent finds the job as it is and restores it.
                    if controller.isStopping { return }
                    guard passedOver.isEmpty, await isStillWanted(key), !Task.isCancelled else {
                        return await restoreFailed(key, generation, passedOver.last?.reason ?? reason)
                    }
                    if await newestState.keepsWaitingRestores {
                        return await restoreFailed(key, generation, Self.sentence(reason), outside: code)
                    }
                    // Some node does not know jobs that wait so, while the cluster is being upgraded.
                    if !isTold { await tellPostponement(key, generation, code, reason) }
                    isTold = true
                    await rest(pause)
                    pause = min(pause * 2, settings.restoreRetry.maximum)
                }
            }
        }
    }

    /// Whether only this node's copy was bad, and another one can be fetched.
    private func isStillGood(
        _ key: ContainerKey,
        _ generation: CheckpointGeneration,
        _ passedOver: [RestoreOutcome.PassedOver],
        tries: Int
    ) async -> Bool {
        guard tries > 0, !passedOver.isEmpty, !controller.isStopping, await isStillWanted(key),
            let entry = await newestState.job(key.job)?.checkpoint(generation)
        else { return false }
        return entry.state == .complete && exchange(&hasDamagedCopy, with: false)
    }

    /// How often a restore takes another copy of the same generation, when the one that is here turns out to be bad.
    private static let copyTries = 3

    /// A smaller instance gets all its memory first: a request touches so many pages that faulting them in is slower.
    private static let eagerWakeLimit = ByteCount.gibibytes(1)

    /// Restores once.
    ///
    /// Also returns the memory that is still to come, why post-copy was not possible, and the code of a failure.
    private func restoreOnce(
        _ candidate: CheckpointRecord,
        _ plan: ContainerPlan,
        of record: JobRecord
    ) async -> (outcome: RestoreOutcome, awaited: ByteCount?, obstacle: String?, code: Reason.Code) {
        // Nothing is wrong with the checkpoint, so the job keeps it and waits.
        guard let host = host.checkpoints, plan.network == nil || host.network != nil else {
            let missing: MissingAbility = self.host.checkpoints == nil ? .checkpoints : .network
            return (.failed(reason: "\(missing)", passedOver: []), nil, nil, .restoreUnsupported)
        }
        do { try await checkMounts(of: record) } catch {
            return (
                .failed(reason: "\(error)", passedOver: []), nil, nil, (error as? MountFault)?.code ?? .restoreBlocked
            )
        }
        do { try await copies.obtain(candidate.job, candidate.generation) } catch let problem as RestoreProblem {
            if case .unavailable(let reason) = problem {
                return (.failed(reason: reason, passedOver: []), nil, nil, .checkpointUnavailable)
            }
            if await isGoneForGood(candidate) {
                await noteDamage(candidate.generation, problem.reason)
            }
            let passedOver = RestoreOutcome.PassedOver(generation: candidate.generation, reason: problem.reason)
            return (.failed(reason: problem.reason, passedOver: [passedOver]), nil, nil, .checkpointUnavailable)
        } catch {
            return (.failed(reason: "\(error)", passedOver: []), nil, nil, .checkpointUnavailable)
        }
        // Before the barrier, so that no member of a gang runs while another puts files back.
        if let (outcome, code) = await putBackFiles(to: candidate.generation, plan, of: record, on: host) {
            return (outcome, nil, nil, code)
        }
        if plan.specification.gang != nil, await !waitToRestoreWithGang(candidate.generation, plan.key) {
            return (.failed(reason: "its attempt has ended", passedOver: []), nil, nil, .restoreBlocked)
        }
        // Which generation is tried when this one fails is the replicated state's to say, not this node's.
        let shell = RestoreShell(
            RestoreRequest(job: plan.key.job, candidates: [candidate], startsOver: false),
            plan: plan,
            limits: settings.restoreLimits,
            host: host,
            images: images,
            logger: logger,
            lazyObstacle: plan.specification.service != nil && candidate.rawBytes < Self.eagerWakeLimit
                ? "page faults would delay its first request" : nil,
            onDamage: { generation, reason in await self.noteDamage(generation, reason) }
        )
        await offerGivingUp { shell.giveUp($0) }
        let outcome = await shell.run()
        return (outcome, await shell.awaitedMemory, await shell.lazyObstacle, .restoreBlocked)
    }

    /// Returns how the restore ends if it may not proceed.
    private func putBackFiles(
        to generation: CheckpointGeneration,
        _ plan: ContainerPlan,
        of record: JobRecord,
        on host: any CheckpointHost
    ) async -> (RestoreOutcome, Reason.Code)? {
        guard let entry = record.checkpoint(generation), let recovery = FileRecovery(plan, of: record, in: self) else {
            return nil
        }
        do {
            switch try await recovery.prepareRestore(from: entry, on: host) {
            case .proceed: return nil
            case .restart(let reason): return (.failed(reason: reason, passedOver: []), .checkpointOutdated)
            case .wait(let reason): return (.failed(reason: reason, passedOver: []), .filesChanged)
            }
        } catch RestoreProblem.damaged(let reason) {
            try? await images.markDamaged(job: job, generation: generation, reason: reason)
            await noteDamage(generation, reason)
            return (
                .failed(reason: reason, passedOver: [.init(generation: generation, reason: reason)]), .restoreBlocked
            )
        } catch {
            return (.failed(reason: (error as? RestoreProblem)?.reason ?? "\(error)", passedOver: []), .restoreBlocked)
        }
    }

    /// Whether nobody else has a checkpoint, and this node's disk is there, can be read, and does not have it.
    private func isGoneForGood(_ checkpoint: CheckpointRecord) async -> Bool {
        let entry = await newestState.job(checkpoint.job)?.checkpoint(checkpoint.generation)
        guard entry?.holders == [node], await images.absence() == nil, let stored = try? await images.catalog() else {
            return false
        }
        return !stored.contains { $0.job == checkpoint.job && $0.generation == checkpoint.generation }
    }

    /// Writes into the catalog that a generation is damaged, or only that this node's copy of it is.
    func noteDamage(_ generation: CheckpointGeneration, _ reason: String) async {
        if await copies.foundDamage(job, generation, reason: reason) {
            hasDamagedCopy = true
            return
        }
        await report([.checkpoint(.checkpointDamaged(job: job, generation: generation, reason: reason, time: now()))])
    }

    private func isStillWanted(_ key: ContainerKey) async -> Bool {
        guard let record = await newestState.job(key.job) else { return false }
        return record.state == .restoring && record.incarnation == key.incarnation
    }

    private func tellPostponement(
        _ key: ContainerKey,
        _ generation: CheckpointGeneration,
        _ code: Reason.Code,
        _ reason: String
    ) async {
        logger.warning("restore.postponed", metadata: ["container": "\(key)", "reason": "\(reason)"])
        await note(.restoreDelayed(generation, code, reason))
    }

    /// Waits, unless the job is to be stopped.
    private func rest(_ pause: Duration) async {
        let nap = Task(name: "restore.pause") { try? await Task.sleep(for: pause) }
        await offerGivingUp { _ in nap.cancel() }
        await nap.value
    }

    /// A reason as a sentence of its own, which others follow.
    private static func sentence(_ reason: String) -> String {
        let isEnded = reason.last.map { ".?!".contains($0) } ?? true
        return "\(reason.prefix(1).uppercased())\(reason.dropFirst())\(isEnded ? "" : ".")"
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
                        isOutside: code == nil ? nil : true,
                        code: code,
                        time: now()
                    )
                )
            )
        ])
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
