import JobModel
import NodeRules
import StateCore

// Taking, restoring and retaining a job's checkpoints.
//
// A checkpoint gets a new generation number when it begins, and enters the catalog once it is durable. An entry leaves
// the catalog only after its files are deleted, so no files are forgotten on a disk. Until then it is *retiring*.
extension JobChange {
    mutating func beginCheckpoint(_ incarnation: Incarnation) throws(Refusal) {
        try require(incarnation)
        guard record.state == .running else { throw refuse("only a running job can be checkpointed", "Try again.") }
        var stops = false
        var isRequested = false
        if case .checkpoint(let requestStops, _, _, _) = record.request {
            stops = requestStops
            isRequested = true
        }
        record.checkpoints.lastGeneration = record.checkpoints.lastGeneration.next
        record.checkpoints.open = OpenCheckpoint(
            generation: record.checkpoints.lastGeneration,
            began: time,
            stops: stops,
            isRequested: isRequested
        )
        enter(.checkpointing, "Checkpoint \(record.checkpoints.lastGeneration) is being taken.")
    }

    mutating func recordCheckpoint(_ entry: CatalogEntry) throws(Refusal) {
        guard entry.generation <= record.checkpoints.lastGeneration,
            entry.generation > CheckpointGeneration(rawValue: 0)
        else {
            throw Refusal(.invalid, "Checkpoint \(entry.generation) of job \(record.id) was never begun.")
        }
        guard record.checkpoint(entry.generation) == nil else {
            throw Refusal(.stale, "Checkpoint \(entry.generation) of job \(record.id) is already in the catalog.")
        }
        var entry = entry
        entry.state = record.role.hasOwnLifecycle ? .complete : .partial
        entry.damage = nil
        entry.copies = nil
        entry.runTime = record.accounting.clock?.elapsed(at: entry.taken)
        entry.gpuModels = record.specification.resources.checkpointsGPUs ? record.assignment?.gpus?.models : nil
        entry.platform = nodes[entry.node]?.platform
        // A checkpoint of an earlier iteration, or one that was aborted by the job's end, is never restored.
        if record.state.isFinal || entry.completedIterations != record.progress.completedIterations {
            entry.state = .retiring
        }
        record.checkpoints.catalog.append(entry)
        record.checkpoints.catalog.sort { $0.generation < $1.generation }
        // This job may be a member of a gang (multi-node job). The gang then finishes the checkpoint, once all members
        // have stored their parts.
        guard record.role.hasOwnLifecycle else { return }
        let open = record.checkpoints.open?.generation == entry.generation ? record.checkpoints.open : nil
        applyCheckpointRetention()
        record.checkpoints.lastAttempt = time
        record.checkpoints.failures = nil
        emit(.checkpointed(entry))
        if let open, record.state == .checkpointing { closeCheckpoint(open, with: entry) }
    }

    /// Finishes a recorded checkpoint: the job keeps running or, if the checkpoint stopped it, is suspended or
    /// requeued.
    mutating func closeCheckpoint(_ open: OpenCheckpoint, with entry: CatalogEntry) {
        record.checkpoints.open = nil
        var requeues = false
        var preemptedBy: JobID?
        if open.isRequested, case .checkpoint(let stops, _, let requestRequeues, let other) = record.request,
            !stops || open.stops
        {
            requeues = requestRequeues ?? false
            preemptedBy = other
            record.request = nil
        }
        guard open.stops else { return enter(.running, record.runningMessage) }
        record.lastExit = open.exit ?? record.lastExit
        record.progress.ledger.finishContainer()
        fallBack(to: entry)
        record.incarnationStarted = nil
        record.checkpoints.resumption = nil
        record.attempts.crashLoopCount = 0
        if requeues, record.resources.memoryShortage?.nextLimit != nil {
            let why = "It was stopped with checkpoint \(entry.generation), to wait for more memory."
            return requeueToRestore(from: entry, because: why)
        }
        if requeues {
            let cause =
                preemptedBy.map {
                    ", preempted by \($0 == record.id ? "a reservation" : isPrivate ? "another job" : "job \($0)")"
                }
                ?? record.node.map { ", because node \($0) is being drained" } ?? ""
            return requeueToRestore(from: entry, because: "It was stopped with checkpoint \(entry.generation)\(cause).")
        }
        if record.instance != nil { return suspendInstance(with: entry) }
        enter(.suspended, .stopped(record, with: entry.generation))
    }

    mutating func checkpointFailed(
        _ generation: CheckpointGeneration,
        reason: String,
        isInterrupted: Bool
    ) throws(Refusal) {
        guard let open = record.checkpoints.open, open.generation == generation, record.state == .checkpointing else {
            throw Refusal(.stale, "Checkpoint \(generation) of job \(record.id) is not being taken.")
        }
        record.checkpoints.open = nil
        record.checkpoints.lastAttempt = time
        if !isInterrupted { record.checkpoints.failures = (record.checkpoints.failures ?? 0) + 1 }
        if open.isRequested, !isInterrupted { record.request = nil }
        emit(.checkpointFailed(generation, reason))
        if open.stops, record.specification.isWorkspace { record.flow?.instance?.lastFailure = reason }
        if let exit = open.exit {
            // The dump killed the container without leaving usable images, so the work since the last checkpoint is
            // lost.
            if case .signalled(SignalName.kill, false) = exit {
                handleContainerEnd(.lost)
            } else {
                handleContainerEnd(exit)
            }
        } else {
            enter(.running, record.runningMessage)
        }
    }

    mutating func checkpointDamaged(_ generation: CheckpointGeneration, reason: String) throws(Refusal) {
        guard let index = record.checkpoints.catalog.firstIndex(where: { $0.generation == generation }) else {
            throw Refusal(.stale, "Checkpoint \(generation) of job \(record.id) is not in the catalog.")
        }
        guard record.checkpoints.catalog[index].state == .complete else { return }
        record.checkpoints.catalog[index].state = .damaged
        record.checkpoints.catalog[index].damage = reason
        emit(.checkpointDamaged(generation, reason))
        if record.state == .queued, let resumption = record.checkpoints.resumption, resumption.generation == generation
        {
            chooseFallback(after: resumption, because: "Checkpoint \(generation) is damaged.")
        }
    }

    mutating func checkpointRetired(_ generation: CheckpointGeneration) throws(Refusal) {
        guard let index = record.checkpoints.catalog.firstIndex(where: { $0.generation == generation }) else {
            throw Refusal(.stale, "Checkpoint \(generation) of job \(record.id) is not in the catalog.")
        }
        guard record.checkpoints.catalog[index].state == .retiring else {
            throw refuse("checkpoint \(generation) is not marked for deletion", "Delete only retiring checkpoints.")
        }
        guard record.checkpoints.catalog[index].copies == nil else {
            throw refuse("checkpoint \(generation) has copies", "Report the deletion of each copy separately.")
        }
        record.checkpoints.catalog.remove(at: index)
    }

    mutating func restoreFailed(_ failure: RestoreFailure) throws(Refusal) {
        try require(failure.incarnation)
        guard record.state == .restoring || (record.state == .stopping && record.checkpoints.resumption != nil),
            let resumption = record.checkpoints.resumption, resumption.generation == failure.generation
        else { throw Refusal(.stale, "Job \(record.id) is not being restored from checkpoint \(failure.generation).") }
        if failure.isDamaged,
            let index = record.checkpoints.catalog.firstIndex(where: { $0.generation == failure.generation })
        {
            record.checkpoints.catalog[index].state = .damaged
            record.checkpoints.catalog[index].damage = failure.reason
        }
        if record.role == .member { return memberRestoreFailed(failure) }
        // The job's history already describes the damage.
        let isDamageReported = record.checkpoint(failure.generation)?.damage != nil && !failure.isDamaged
        let event = JobEvent.restoreFailed(failure.generation, isDamageReported ? nil : failure.reason)
        if record.request?.isCancel == true {
            emit(event)
            return handleContainerEnd(.notStarted(reason: failure.reason))
        }
        // A drain interrupted the restore, so the checkpoint is not at fault and is tried again. In earlier state
        // formats, this case counts as an ordinary failed restore.
        if retriesBlockedRestores, case .move = record.request {
            return handleContainerEnd(.notStarted(reason: failure.reason))
        }
        if failure.code == .checkpointOutdated { return dropOutdatedCheckpoints(because: failure.reason) }
        guard failure.hasExternalCause, !record.isReplaceable else {
            return chooseFallback(after: resumption, because: event.message)
        }
        // The job stays assigned to the node that has the checkpoint's files.
        let assignment = nodes.isDraining(record.node) ? nil : record.assignment
        requeueWithBackoff(
            failure.reason,
            .restorePostponed(record, resumption, failure.code ?? .restoreBlocked, failure.reason)
        )
        if record.state == .queued { record.assignment = assignment }
    }

    /// Starts the job from the beginning, without using a retry, because its files no longer match its checkpoints.
    mutating func dropOutdatedCheckpoints(because why: String) {
        trigger = Reason(.checkpointOutdated, node: record.node)
        record.checkpoints.restoreRetry = nil
        if record.instance != nil { return startCold(because: why) }
        restartFromBeginning { .restartsForChangedFiles(because: why, $0) }
    }

    /// Requeues the job with exponential backoff, because of an external problem.
    ///
    /// The history gets one event for each kind of problem, while the job's message always shows the latest failure.
    mutating func requeueWithBackoff(_ reason: String, _ event: JobEvent) {
        let previous = record.checkpoints.restoreRetry
        let code = event.reason?.code
        // Before state format 10 a retry has no reason code, so compare the messages, as release 0.4.0 does.
        // Replicas of all releases must record the same events.
        let isNewCause =
            previous.map { previous in
                previous.code.map { $0 != code } ?? !LegacyMessages.differOnlyInNumbers(previous.reason, reason)
            } ?? true
        let retryState = RestoreRetry(
            reason: reason,
            tries: (previous?.tries ?? 0) + 1,
            code: has(.storedReasons) ? code : nil
        )
        record.checkpoints.restoreRetry = retryState
        if abandonRestore(after: retryState) { return }
        requeue(event.message, notBefore: time + retryState.backoff)
        if isNewCause { emit(event) }
    }

    /// Skips a checkpoint that no node can restore.
    mutating func skipCheckpoint(_ generation: CheckpointGeneration, because reason: String) throws(Refusal) {
        guard record.state == .queued, let resumption = record.checkpoints.resumption,
            resumption.generation == generation
        else {
            throw Refusal(.stale, "Job \(record.id) does not wait to resume from checkpoint \(generation).")
        }
        record.assignment = nil
        chooseFallback(after: resumption, because: reason)
    }

    /// Decides how the job continues after a checkpoint has turned out to be unusable.
    ///
    /// Older generations are tried from the newest to the oldest, unless a user named the generation. When no
    /// generation is left, automatic recovery waits for a lost node that has a checkpoint, or else retries all
    /// undamaged checkpoints with backoff. It restarts the job only if neither is possible. If a user requested the
    /// restore, the job is suspended instead of restarted.
    mutating func chooseFallback(after failed: Resumption, because why: String) {
        if record.instance != nil { return startCold(because: why) }
        // The gang chooses one generation for all its members.
        guard record.role.hasOwnLifecycle else { return }
        record.checkpoints.failedRestores.append(failed.generation)
        let retriesAllCheckpoints = retriesBlockedRestores && failed.origin == .recovery
        // While all checkpoints are being retried, the retry state is kept, because it counts the attempts for the
        // backoff.
        if !retriesAllCheckpoints { record.checkpoints.restoreRetry = nil }
        record.incarnationStarted = nil
        if failed.origin != .named, let entry = newestRestorable(before: failed.generation) {
            fallBack(to: entry)
            record.checkpoints.resumption = Resumption(generation: entry.generation, origin: failed.origin)
            let event = JobEvent.fallsBackToOlderCheckpoint(entry.generation, because: why)
            // Only the first round of attempts is recorded in the history.
            if record.checkpoints.restoreRetry == nil { emit(event) }
            return requeue(event.message)
        }
        record.checkpoints.resumption = nil
        if retriesAllCheckpoints, let checkpointOnLostNode {
            return waitForNode(with: checkpointOnLostNode, because: why)
        }
        // Each attempt to restore a GPU job occupies a GPU and briefly runs some of the job's threads. So give up after
        // three rounds through the checkpoints.
        if record.specification.resources.checkpointsGPUs, let retryState = record.checkpoints.restoreRetry,
            retryState.code == .restoreFailed, retryState.tries >= 2
        {
            record.checkpoints.restoreRetry = nil
            return enter(.suspended, .restoreAbandoned(record, because: why))
        }
        if retriesAllCheckpoints {
            // An undamaged checkpoint may become restorable later, so the next round starts with the newest.
            record.checkpoints.failedRestores = []
            if let entry = newestRestorable(before: nil) {
                fallBack(to: entry)
                let resumption = Resumption(generation: entry.generation, origin: .recovery)
                record.checkpoints.resumption = resumption
                return requeueWithBackoff(why, .restorePostponed(record, resumption, .restoreFailed, why))
            }
            record.checkpoints.restoreRetry = nil
        }
        if suspendIfCatalogIsStale(after: failed, because: why) { return }
        if failed.origin == .recovery {
            let lost = lostWork(since: record.progress.iterationBase, isAlwaysReported: true)
            fallBack(to: record.progress.iterationBase)
            requeue(.restartsWithoutOlderCheckpoint(because: why, lost))
        } else {
            enter(.suspended, .restoreAbandoned(record, because: why))
        }
    }

    /// The newest complete generation before `bound` that is on a live node and has not failed to restore.
    func newestRestorable(before bound: CheckpointGeneration?) -> CatalogEntry? {
        record.checkpoints.catalog.last { entry in
            entry.state == .complete && nodes.hasLiveCopy(entry)
                && !record.checkpoints.failedRestores.contains(entry.generation)
                && entry.completedIterations == record.progress.completedIterations
                && bound.map { entry.generation < $0 } ?? true
        }
    }

    /// Marks the oldest generations for deletion, to stay within `checkpoint.generations` and `checkpoint.spaceLimit`.
    ///
    /// The newest generation that would survive the loss of its node is always kept, and so is a newer one that is
    /// being copied. Otherwise checkpoints that come faster than they are copied would keep retiring each other, and
    /// none would ever be replicated. An ended job keeps one generation.
    mutating func applyCheckpointRetention(generations: Int? = nil) {
        let rules = record.specification.checkpoint
        let complete = record.checkpoints.catalog.filter { $0.state == .complete }
        let wanted = generations ?? (record.state.isFinal ? 1 : rules.generations)
        let surplus = complete.count - wanted
        // The trash keeps a checkpoint no longer than the job would have.
        let usable = record.checkpoints.catalog.indices.filter {
            [.complete, .trashed].contains(record.checkpoints.catalog[$0].state)
        }
        for index in usable.dropLast(max(0, wanted)) where record.checkpoints.catalog[index].state == .trashed {
            retire(index)
        }
        guard record.role.hasOwnLifecycle, surplus > 0 || rules.spaceLimit != nil else { return }
        let newestSafe = complete.last { $0.isSafe(replicas: rules.replicas) }?.generation
        let beingCopied = complete.first { entry in
            !entry.wantedCopies.isEmpty && newestSafe.map { $0 < entry.generation } ?? true
        }?.generation
        // The generation that a queued job is about to restore is kept too, whatever its age.
        let kept = [record.checkpoints.resumption?.generation, newestSafe, beingCopied].compactMap { $0 }
        if surplus > 0 {
            let oldestKept = complete[surplus].generation
            for index in record.checkpoints.catalog.indices
            where record.checkpoints.catalog[index].generation < oldestKept
                && !kept.contains(record.checkpoints.catalog[index].generation)
            {
                retire(index)
            }
        }
        guard let limit = rules.spaceLimit else { return }
        for index in record.checkpoints.catalog.indices
        where CatalogEntry.diskSpaceUsed(by: record.checkpoints.good) > limit {
            let entry = record.checkpoints.catalog[index]
            guard entry.state == .complete, entry.generation != record.checkpoints.newestGood?.generation,
                !kept.contains(entry.generation)
            else { continue }
            retire(index)
        }
    }

    /// Retires an unneeded generation, because a node that holds it is short of disk space.
    mutating func release(_ generation: CheckpointGeneration, from node: NodeID, because why: String) throws(Refusal) {
        guard let index = record.checkpoints.catalog.firstIndex(where: { $0.generation == generation }),
            record.checkpoints.catalog[index].state == .complete,
            record.checkpoints.catalog[index].holders.contains(node)
        else { throw Refusal(.stale, "Node \(node) does not hold checkpoint \(generation) of job \(record.id).") }
        guard !record.isNeeded(record.checkpoints.catalog[index]) else {
            throw refuse("checkpoint \(generation) is needed", "Delete a different checkpoint.")
        }
        retire(index)
        emit(.checkpointEvicted(generation, from: node, because: why))
    }

    /// Moves a complete generation to the trash, and marks any other for deletion.
    mutating func trash(_ index: Int) {
        let isKept = has(.trash) && record.checkpoints.catalog[index].state == .complete
        retire(index)
        if isKept { record.checkpoints.catalog[index].state = .trashed }
    }

    /// Marks a generation for deletion by its holders, and cancels its pending copies.
    mutating func retire(_ index: Int) {
        record.checkpoints.catalog[index].state = .retiring
        if record.checkpoints.catalog[index].copies != nil {
            record.checkpoints.catalog[index].changeCopies { $0.wanted = [] }
        }
    }
}
