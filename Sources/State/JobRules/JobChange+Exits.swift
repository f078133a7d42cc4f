import JobModel
import NodeRules
import StateCore

// What follows when a job's container ends: completion, a retry or recovery.
extension JobChange {
    mutating func recordExit(
        _ incarnation: Incarnation,
        exit: ContainerExit,
        consumed: Duration?,
        vcpus: VCPUCount?,
        peak: PeakUsage? = nil
    ) throws(Refusal) {
        try require(incarnation)
        guard record.state.mayHaveContainer else {
            throw Refusal(.stale, "Job \(record.id) is \(record.state.rawValue); its exit is already recorded.")
        }
        if let consumed { record.progress.ledger.record(consumed) }
        if has(.jobMeasurements) { record.addPeak(peak) }
        if record.state == .checkpointing, record.checkpoints.open?.stops == true, record.role.hasOwnLifecycle {
            // The dump itself has ended the container. Whether the work is saved is known only when the images are
            // stored.
            record.checkpoints.open?.exit = exit
            return
        }
        handleContainerEnd(exit, vcpus: vcpus)
    }

    /// Decides what happens to the job after its container has ended.
    ///
    /// A pending request to cancel, restore or evict the job takes precedence. Otherwise the exit decides: success
    /// completes the job or its iteration, a lost container is handled as `checkpoint.recovery` says, and a failure of
    /// the program uses a retry. `cause` replaces the exit's own explanation in messages.
    mutating func handleContainerEnd(_ exit: ContainerExit, vcpus: VCPUCount? = nil, cause: String? = nil) {
        if let failure = takeGPUFailure(exit) { return handleContainerEnd(.lost, cause: failure) }
        if let failure = takeServerFailure(exit) { return handleContainerEnd(failure.exit, cause: failure.cause) }
        if record.isGPUServer { return gpuServerEnded(exit, cause: cause) }
        if record.role == .member { return memberEnded(exit, cause: cause) }
        let ran = record.incarnationStarted.map { time - $0 }
        let base = record.progress.iterationBase
        record.progress.ledger.finishContainer()
        let keptOutput = record.result.keptOutput.take()
        // If the job runs again, its next container stores the output anew, so the old warning no longer applies.
        defer { if !record.state.isFinal { record.result.outputWarning = nil } }
        defer {
            if !record.state.isFinal, record.call?.failureMessage != nil { record.flow?.call?.failureMessage = nil }
        }
        // If a doubt has ended a start, the exit that led to that start says more.
        if !record.isInDoubt || ran != nil || record.request == nil { record.lastExit = exit }
        record.checkpoints.open = nil
        if case .checkpoint = record.request { record.request = nil }
        // Drop a stale eviction request, which state formats before 7 left behind when a drain interrupted a restore.
        // If the request were current, the job would be in the state `stopping`.
        if retriesBlockedRestores, record.state != .stopping, case .move = record.request { record.request = nil }
        // Also drop an eviction request that was made after the container had exited. That can happen because an exit
        // is reported late if output is stored first, or if a batch of short tasks is reported together.
        let isReportedLate = record.specification.files.hasOutput || record.heldBlock != nil
        if isReportedLate, case .move(_, let requested, _) = record.request, time < requested { record.request = nil }
        checkObjective()
        cancelSleepOfLostWorkspace()
        if record.instance?.retirement != nil { return finish(.instanceStopped) }
        if endIfInDoubt(after: exit) || handleMemoryKill(exit) { return }
        switch record.request {
        case .cancel(_, _, let user):
            finish(.cancelled(by: user))
        case .restore(let generation, _):
            record.request = nil
            resume(from: generation, origin: generation == nil ? .newest : .named)
        case .move(_, _, let user):
            record.request = nil
            requeueAfterEviction(by: user, cause: cause)
        case .checkpoint, nil:
            if leavePlace(after: exit) { return }
            if record.instance != nil {
                restartInstance(after: exit, ran: ran, cause: cause)
            } else if record.specification.isMirrored, !exit.isSuccess {
                mirroredJobFailed(exit, ran: ran, cause: cause)
            } else if let event = stoppedAtTimeLimit(exit) {
                finish(event)
            } else if record.continuesWithNextStep(after: exit) {
                advanceStep(after: exit)
            } else if exit.isSuccess, let keptOutput, record.role.returnsResult {
                // A function call is retried, because a result that cannot be stored is lost.
                retry(exit, ran: ran, because: keptOutput)
            } else if record.succeeds(with: exit), let keptOutput {
                // The job is not retried, since its work is done. It fails, because its dependents would not find its
                // result.
                finish(.outputNotStored(keptOutput))
            } else if record.succeeds(with: exit) {
                handleSuccess(ran: ran ?? .zero, consumed: record.progress.ledger.total - base, vcpus: vcpus)
            } else if let event = timeLimitEvent(exit) {
                finish(event)
            } else if ExitDiagnosis.isLoss(exit) {
                recover(exit, ran: ran, cause: cause)
            } else {
                // The node of a failed build reports the step and its last lines as the reason for the missing image.
                retry(exit, ran: ran, because: cause ?? (record.specification.build == nil ? nil : keptOutput))
            }
        }
    }

    private mutating func handleSuccess(ran: Duration, consumed: Duration, vcpus: VCPUCount?) {
        let total = record.totalIterations
        record.attempts.crashLoopCount = 0
        guard record.specification.kind == .iterative else {
            // The duration counts from the first start, since a restored job began before its last container did.
            let totalDuration = record.firstStarted.map { time - $0 } ?? ran
            return finish(.completed(record, after: totalDuration))
        }
        record.progress.completedIterations += 1
        let seconds = ran.inSeconds
        record.progress.measuredIterations.append(
            IterationMeasurement(
                index: record.progress.completedIterations,
                duration: ran,
                consumed: consumed,
                vcpus: vcpus ?? VCPUCount(seconds > 0 ? consumed.inSeconds / seconds : 0)
            )
        )
        record.progress.measuredIterations.removeFirst(
            max(0, record.progress.measuredIterations.count - JobRecord.measuredIterationLimit)
        )
        emit(.iterationCompleted(record, in: ran, consumed: consumed))
        guard record.progress.completedIterations < total else {
            return finish(.completed(record, after: ran))
        }
        // The checkpoints belong to the finished iteration, and must never be restored.
        retireAllCheckpoints()
        record.checkpoints.resumption = nil
        if nodes.isDraining(record.node), let node = record.node {
            // Between two iterations a job can change its node and loses nothing.
            let next = "Iteration \(record.progress.completedIterations + 1) of \(total)"
            return requeue("\(next) waits for another node, because \(node) is being drained.")
        }
        beginNextIncarnation()
    }

    /// Requeues the job with backoff after its program has failed, or fails it if no retry is left.
    mutating func retry(_ exit: ContainerExit, ran: Duration?, because cause: String? = nil) {
        trigger = trigger ?? exit.reason(on: record.node)
        var diagnosis = ExitDiagnosis(exit, of: record)
        if let cause { diagnosis.message = cause }
        // A failed start is normally repeated for minutes without using a retry. A function call uses a retry instead,
        // so that it does not delay the calls for other input files. So does a step, since all earlier steps run again.
        if case .notStarted = exit, retriesBlockedRestores, record.firstStarted != nil, !record.role.returnsResult,
            !record.specification.execution.isExternallyManaged, record.stepIndex == 0
        {
            return retryFailedStart(diagnosis.message)
        }
        let retries = record.specification.retries
        if case .exited(let code) = exit, retries.finalExitCodes.contains(Int(code)) {
            return finish(.finalExit(diagnosis.message))
        }
        guard record.attempts.retriesUsed < retries.limit else {
            return finish(.retriesExhausted(retries.limit, after: diagnosis.message))
        }
        record.attempts.retriesUsed += 1
        let delay = Backoff(first: retries.backoff, maximum: retries.maximumBackoff).delay(
            attempt: record.attempts.retriesUsed
        )
        if retryFromCheckpoint(after: diagnosis.message, ran: ran, in: delay) { return }
        fallBack(to: record.progress.iterationBase)
        record.checkpoints.resumption = nil
        retireAllCheckpoints()
        requeue(.retried(record, after: diagnosis.message, in: delay), notBefore: time + delay)
    }

    /// Applies `checkpoint.recovery` after the container was lost, which uses no retry.
    private mutating func recover(_ exit: ContainerExit, ran: Duration?, cause: String?) {
        trigger = trigger ?? exit.reason(on: record.node)
        let diagnosis = cause ?? ExitDiagnosis(exit, of: record).message
        if let shortage = record.resources.memoryShortage, shortage.nextLimit == nil,
            let why = whyUnobtainable(shortage.used)
        {
            return retry(exit, ran: ran, because: "\(diagnosis) \(why)")
        }
        let began = ran.map { time - $0 }
        record.attempts.crashLoopCount =
            (ran ?? .zero) < JobRecord.crashLoopWindow && exit != .shutdown ? record.attempts.crashLoopCount + 1 : 0
        let rule = record.specification.checkpoint.recovery
        let entry = rule == .restore ? newestRestorable(before: nil) : nil
        let checkpointOnLostNode = rule == .restore && retriesBlockedRestores ? self.checkpointOnLostNode : nil
        // Cap the count of losses, so that the job backs off but never fails, in two cases: its node fenced it, which
        // is not the job's fault, or it has a checkpoint, which failing the job would delete.
        if exit == .fenced || retriesBlockedRestores && (entry ?? checkpointOnLostNode) != nil {
            record.attempts.crashLoopCount = min(record.attempts.crashLoopCount, JobRecord.crashLoopLimit)
        }
        guard rule != .fail else {
            return finish(.notRecovered(after: diagnosis))
        }
        guard record.attempts.crashLoopCount <= JobRecord.crashLoopLimit else {
            return finish(.lostTooOften(record.attempts.crashLoopCount, after: diagnosis))
        }
        // The first loss restarts the job at once. Repeated losses back off exponentially.
        let delay =
            record.attempts.crashLoopCount < 2
            ? Duration.zero
            : Backoff(first: .seconds(1), maximum: .seconds(300)).delay(attempt: record.attempts.crashLoopCount - 1)
        let notBefore = delay > .zero ? time + delay : nil
        if let entry {
            requeueToRestore(from: entry, because: diagnosis, notBefore: notBefore, ranSince: began)
        } else if let checkpointOnLostNode {
            waitForNode(with: checkpointOnLostNode, because: diagnosis, notBefore: notBefore, ranSince: began)
        } else {
            let lost = lostWork(since: record.progress.iterationBase, from: began, isAlwaysReported: true)
            fallBack(to: record.progress.iterationBase)
            record.checkpoints.resumption = nil
            requeue(
                .restarts(record, unreachable: unreachableCheckpoint, because: diagnosis, lost),
                notBefore: notBefore
            )
        }
    }

    /// Puts the job back into the queue, to be restored from a checkpoint.
    ///
    /// `ranSince` is the start time of the container that was just lost.
    mutating func requeueToRestore(
        from entry: CatalogEntry,
        because why: String,
        notBefore: Timestamp? = nil,
        ranSince: Timestamp? = nil
    ) {
        let lost = lostWork(since: entry.consumed, from: ranSince.map { max($0, entry.taken) })
        fallBack(to: entry)
        record.checkpoints.resumption = Resumption(generation: entry.generation, origin: .recovery)
        let holders = nodes.all.isEmpty || !record.role.ownsCheckpointFiles ? nil : nodes.liveHolders(of: entry)
        requeue(.resumes(from: entry, on: holders, because: why, lost), notBefore: notBefore)
    }

    /// The work that the job loses when its CPU time is rolled back to `consumed`.
    ///
    /// `from` is when the lost container began the work that no checkpoint contains. On a standalone agent, which has
    /// no node table, messages mention the loss only if `isAlwaysReported` is set.
    func lostWork(since consumed: Duration, from: Timestamp? = nil, isAlwaysReported: Bool = false) -> LostWork {
        LostWork(
            cpuTime: max(.zero, record.progress.ledger.total - consumed),
            runTime: from.map { time - $0 },
            isReported: isAlwaysReported || !nodes.all.isEmpty
        )
    }
}
