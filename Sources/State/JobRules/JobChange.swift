import JobModel
import MachineRules
import NodeRules
import ShareRules
import StateCore

/// One transition of one job's state machine.
///
/// It changes a copy of the record, and collects the entries for the job's history (decisions). The job table stores
/// both only if the transition is not refused, so a refused command changes nothing.
struct JobChange {
    var record: JobRecord
    let time: Timestamp
    /// The nodes at the time of the transition.
    let nodes: NodeTable
    let machines: MachineTable
    let shares: ShareTable
    /// Whether a job waits and retries when an external problem blocks its restore; false in old state formats.
    let retriesBlockedRestores: Bool
    let countsUsage: Bool
    /// The state format that every node supports.
    ///
    /// Rules check it through `has(_:)`.
    let stateVersion: Int
    let isPrivate: Bool
    let recovered: Timestamp?
    /// The cause of this transition, which is the default reason of its events.
    var trigger: Reason?
    private(set) var decisions: [Decision] = []

    init(_ record: JobRecord, at time: Timestamp, in cluster: JobContext) {
        self.record = record
        self.time = time
        nodes = cluster.nodes
        machines = cluster.machines
        shares = cluster.shares
        countsUsage = cluster.countsUsage
        stateVersion = cluster.stateVersion
        isPrivate = cluster.isPrivate
        recovered = cluster.recovered
        retriesBlockedRestores = cluster.retriesBlockedRestores
    }

    /// Whether every node applies the rules of a feature.
    func has(_ feature: StateFeature) -> Bool { feature.exists(in: stateVersion) }

    /// Adds an event to the job's history.
    mutating func emit(_ event: JobEvent) {
        let cause = trigger ?? Reason(event.kind.code, node: record.state.mayHaveContainer ? record.node : nil)
        decisions.append(event.decision(for: record.id, at: time, cause: cause))
    }

    /// Adds a scheduling policy's decision to the history, and records a met or missed deadline that it reports.
    mutating func note(_ decision: Decision) {
        var decision = decision
        decision.job = record.id
        record.rememberOOMKill(in: decision)
        queueWarningMail(about: decision)
        if decision.kind == .deadlineMissed || decision.kind == .deadlineMet {
            // A deadline has one outcome, so only the first report counts.
            guard record.metDeadline == nil else { return }
            record.metDeadline = decision.kind == .deadlineMet
        }
        decisions.append(decision)
    }

    /// Sets the state and its message, and clears the fields that do not apply in that state.
    mutating func enter(_ state: JobState, _ message: String) {
        if record.state != state {
            record.stateSince = time
            record.barrier = nil
        }
        record.state = state
        if state != .queued, !state.mayHaveContainer { record.assignment = nil }
        switch state {
        case .running, .checkpointing, .migrating: break
        case .queued, .starting, .restoring, .suspended, .stopping, .completed, .failed, .cancelled:
            record.migration = nil
        }
        record.message = message
    }

    func require(_ incarnation: Incarnation) throws(Refusal) {
        guard record.incarnation == incarnation else {
            throw Refusal(
                .stale,
                "Job \(record.id) is at incarnation \(record.incarnation); the report about incarnation \(incarnation) is outdated."
            )
        }
    }

    func refuse(_ what: String, _ remedy: String) -> Refusal {
        Refusal(.conflict, "Job '\(record.specification.name)' is \(record.state.rawValue): \(what). \(remedy)")
    }

    /// Refuses the operation if the job has ended; `what` completes the message.
    func requireLive(else what: String) throws(Refusal) {
        guard record.state.isFinal else { return }
        throw Refusal(.conflict, "Job '\(record.specification.name)' has ended (\(record.state.rawValue)): \(what)")
    }
}

// MARK: Submission and waiting

extension JobChange {
    mutating func submitted(_ submission: Submission) {
        if let admission = record.admission {
            let isSimpleJob = submission.flow == nil && submission.specification.objective == nil
            var reason = submission.waitReason ?? (isSimpleJob ? Reason(.noDeadline) : nil)
            // A submission from an older leader may have no reason code, so derive the code from the message.
            if !has(.storedReasons) { reason = LegacyMessages.reason(ofDecision: "admitted", admission.reason) }
            emit(.admitted(admission, reason: reason))
            enter(.queued, admission.reason)
        } else {
            emit(.accepted(from: record.submitter))
            enter(.queued, "Waits for its first start.")
        }
    }

    mutating func wait(because reason: String, _ cause: Reason?) throws(Refusal) {
        guard record.state == .queued else { throw refuse("only a queued job waits", "There is nothing to do.") }
        guard record.message != reason, !record.isGated else { return }
        if record.isReplaceable, record.resumption != nil, cause?.code == .noCompatibleNode {
            return startCold(because: "No node can restore it.")
        }
        enter(.queued, reason)
        report(wait: cause)
        emit(.reported(.queued, reason, reason: cause))
    }

    /// Puts the job back into the queue, without an assigned node.
    mutating func requeue(_ message: String, notBefore: Timestamp? = nil) {
        record.notBefore = notBefore
        record.incarnationStarted = nil
        record.openCheckpoint = nil
        record.assignment = nil
        enter(.queued, message)
    }

    /// Records an event, and puts the job back into the queue with its message.
    mutating func requeue(_ event: JobEvent, notBefore: Timestamp? = nil) {
        emit(event)
        requeue(event.sentence, notBefore: notBefore)
    }

    /// Enters a state, and records the event that leads to it.
    mutating func enter(_ state: JobState, _ event: JobEvent) {
        enter(state, event.sentence)
        emit(event)
    }
}

// MARK: Containers

extension JobChange {
    mutating func begin(on node: NodeID) throws(Refusal) {
        guard record.state == .queued else { throw refuse("only a queued job begins", "There is nothing to do.") }
        if let notBefore = record.notBefore, time < notBefore {
            throw refuse("its next try is due in \((notBefore - time).text)", "Begin it then.")
        }
        try requireUngated()
        guard !record.role.isGang else { throw refuse("only its members begin", "There is nothing to do.") }
        try requireAssigned(to: node)
        try requireReleased()
        record.node = node
        record.notBefore = nil
        clampTimeLimitToNotAfter()
        rewindSteps()
        nextIncarnation()
    }

    /// Begins the job's next container, which is restored if `resumption` is set.
    mutating func nextIncarnation() {
        _ = record.takeIncarnation()
        record.failedMigrations = nil
        record.mirror = nil
        record.forgetUndoneOOMKill()
        record.incarnationStarted = nil
        record.openCheckpoint = nil
        record.iterationBase = record.resumption == nil ? record.ledger.total : record.iterationBase
        if let resumption = record.resumption {
            enter(.restoring, "Is being restored from checkpoint \(resumption.generation).")
        } else if let steps = record.specification.steps {
            beginStep(of: steps)
        } else if record.totalIterations > 1 {
            enter(.starting, "Iteration \(record.completedIterations + 1) of \(record.totalIterations) is starting.")
        } else {
            enter(.starting, record.specification.execution.startingMessage)
        }
    }

    mutating func started(_ incarnation: Incarnation) throws(Refusal) {
        try require(incarnation)
        if record.state == .migrating { return migrationStarted() }
        guard record.state == .starting || record.state == .restoring else {
            throw Refusal(.stale, "Job \(record.id) is \(record.state.rawValue); the start report is outdated.")
        }
        let waited = time - record.stateSince
        record.incarnationStarted = time
        record.firstStarted = record.firstStarted ?? time
        record.failedRestores = []
        record.restoreRetry = nil
        record.failedCheckpoints = nil
        enter(.running, record.mirror?.sentence ?? record.runningMessage)
        let isFirst = record.firstStarted == time
        if let resumption = record.resumption {
            record.resumption = nil
            emit(.restored(record, from: resumption.generation, in: waited))
            consumeSleepCheckpoint()
        } else if isFirst || record.totalIterations <= 1 {
            emit(.started(record, in: waited, queued: isFirst ? time - record.submitted : nil))
        }
    }

    mutating func adopted(_ incarnation: Incarnation) throws(Refusal) {
        try require(incarnation)
        guard record.state.mayHaveContainer else { throw refuse("it has no container to adopt", "Stop the container.") }
        if record.state == .starting || record.state == .restoring || record.state == .migrating {
            try started(incarnation)
        }
        // The agent process that began the migration is gone and cannot hand the job over. So abort the migration, and
        // let the container keep running on this node.
        if let migration = record.migration, migration.phase == .prepared {
            abandonMigration(because: "the agent of node \(migration.source) was restarted")
        }
        emit(.adopted)
    }

    mutating func exited(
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
        if let consumed { record.ledger.record(consumed) }
        if has(.jobMeasurements) { record.addPeak(peak) }
        if record.state == .checkpointing, record.openCheckpoint?.stops == true, record.role.hasOwnLifecycle {
            // The dump itself has ended the container. Whether the work is saved is known only when the images are
            // stored.
            record.openCheckpoint?.exit = exit
            return
        }
        ended(exit, vcpus: vcpus)
    }

    /// Decides what happens to the job after its container has ended.
    ///
    /// A pending request to cancel, restore or evict the job takes precedence. Otherwise the exit decides: success
    /// completes the job or its iteration, a lost container is handled as `checkpoint.recovery` says, and a failure of
    /// the program uses a retry. `cause` replaces the exit's own explanation in messages.
    mutating func ended(_ exit: ContainerExit, vcpus: VCPUCount? = nil, cause: String? = nil) {
        if let failure = takeGPUFailure(exit) { return ended(.lost, cause: failure) }
        if record.role == .member { return memberEnded(exit, cause: cause) }
        let ran = record.incarnationStarted.map { time - $0 }
        let base = record.iterationBase
        record.ledger.finishContainer()
        let keptOutput = record.keptOutput.take()
        // If the job runs again, its next container stores the output anew, so the old warning no longer applies.
        defer { if !record.state.isFinal { record.outputWarning = nil } }
        record.lastExit = exit
        record.openCheckpoint = nil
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
        if endedForMemory(exit) { return }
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
                succeeded(ran: ran ?? .zero, consumed: record.ledger.total - base, vcpus: vcpus)
            } else if let event = timeOut(exit) {
                finish(event)
            } else if ExitDiagnosis.isLoss(exit) {
                recover(exit, ran: ran, cause: cause)
            } else {
                retry(exit, ran: ran, because: cause)
            }
        }
    }

    private mutating func succeeded(ran: Duration, consumed: Duration, vcpus: VCPUCount?) {
        let total = record.totalIterations
        record.crashLoopCount = 0
        guard record.specification.kind == .iterative else {
            // The duration counts from the first start, since a restored job began before its last container did.
            let totalDuration = record.firstStarted.map { time - $0 } ?? ran
            return finish(.completed(record, after: totalDuration))
        }
        record.completedIterations += 1
        let seconds = ran.inSeconds
        record.measuredIterations.append(
            IterationMeasurement(
                index: record.completedIterations,
                duration: ran,
                consumed: consumed,
                vcpus: vcpus ?? VCPUCount(seconds > 0 ? consumed.inSeconds / seconds : 0)
            )
        )
        record.measuredIterations.removeFirst(
            max(0, record.measuredIterations.count - JobRecord.measuredIterationLimit)
        )
        emit(.iterationCompleted(record, in: ran, consumed: consumed))
        guard record.completedIterations < total else {
            return finish(.completed(record, after: ran))
        }
        // The checkpoints belong to the finished iteration, and must never be restored.
        retireAll()
        record.resumption = nil
        if nodes.isDraining(record.node), let node = record.node {
            // Between two iterations a job can change its node and loses nothing.
            let next = "Iteration \(record.completedIterations + 1) of \(total)"
            return requeue("\(next) waits for another node, because \(node) is being drained.")
        }
        nextIncarnation()
    }

    /// Requeues the job with backoff after its program has failed, or fails it if no retry is left.
    mutating func retry(_ exit: ContainerExit, ran: Duration?, because cause: String? = nil) {
        trigger = trigger ?? exit.reason(on: record.node)
        var diagnosis = ExitDiagnosis(exit, of: record)
        if let cause { diagnosis.sentence = cause }
        // A failed start is normally repeated for minutes without using a retry. A function call uses a retry instead,
        // so that it does not delay the calls for other input files. So does a step, since all earlier steps run again.
        if case .notStarted = exit, retriesBlockedRestores, record.firstStarted != nil, !record.role.returnsResult,
            !record.specification.execution.isExternallyManaged, record.stepIndex == 0
        {
            return waitToStartAgain(diagnosis.sentence)
        }
        let retries = record.specification.retries
        if case .exited(let code) = exit, retries.finalExitCodes?.contains(Int(code)) == true {
            return finish(.finalExit(diagnosis.sentence))
        }
        guard record.retriesUsed < retries.limit else {
            return finish(.retriesUsed(retries.limit, after: diagnosis.sentence))
        }
        record.retriesUsed += 1
        let delay = Backoff(first: retries.backoff, maximum: retries.maximumBackoff).delay(attempt: record.retriesUsed)
        if retryFromCheckpoint(after: diagnosis.sentence, ran: ran, in: delay) { return }
        fallBack(to: record.iterationBase)
        record.resumption = nil
        retireAll()
        requeue(.retried(record, after: diagnosis.sentence, in: delay), notBefore: time + delay)
    }

    /// Applies `checkpoint.recovery` after the container was lost, which uses no retry.
    private mutating func recover(_ exit: ContainerExit, ran: Duration?, cause: String?) {
        trigger = trigger ?? exit.reason(on: record.node)
        let diagnosis = cause ?? ExitDiagnosis(exit, of: record).sentence
        if let shortage = record.memoryShortage, shortage.nextLimit == nil, let why = whyUnobtainable(shortage.used) {
            return retry(exit, ran: ran, because: "\(diagnosis) \(why)")
        }
        let began = ran.map { time - $0 }
        record.crashLoopCount =
            (ran ?? .zero) < JobRecord.crashLoopWindow && exit != .shutdown ? record.crashLoopCount + 1 : 0
        let rule = record.specification.checkpoint.recovery
        let entry = rule == .restore ? newestRestorable(before: nil) : nil
        let checkpointOnLostNode = rule == .restore && retriesBlockedRestores ? self.checkpointOnLostNode : nil
        // Cap the count of losses, so that the job backs off but never fails, in two cases: its node fenced it, which
        // is not the job's fault, or it has a checkpoint, which failing the job would delete.
        if exit == .fenced || retriesBlockedRestores && (entry ?? checkpointOnLostNode) != nil {
            record.crashLoopCount = min(record.crashLoopCount, JobRecord.crashLoopLimit)
        }
        guard rule != .fail else {
            return finish(.notRecovered(after: diagnosis))
        }
        guard record.crashLoopCount <= JobRecord.crashLoopLimit else {
            return finish(.lostTooOften(record.crashLoopCount, after: diagnosis))
        }
        // The first loss restarts the job at once. Repeated losses back off exponentially.
        let delay =
            record.crashLoopCount < 2
            ? Duration.zero
            : Backoff(first: .seconds(1), maximum: .seconds(300)).delay(attempt: record.crashLoopCount - 1)
        let notBefore = delay > .zero ? time + delay : nil
        if let entry {
            requeueToRestore(from: entry, because: diagnosis, notBefore: notBefore, ranSince: began)
        } else if let checkpointOnLostNode {
            waitForNode(with: checkpointOnLostNode, because: diagnosis, notBefore: notBefore, ranSince: began)
        } else {
            let lost = lostWork(since: record.iterationBase, from: began, isAlwaysReported: true)
            fallBack(to: record.iterationBase)
            record.resumption = nil
            requeue(.restarts(record, unreachable: unreachable, because: diagnosis, lost), notBefore: notBefore)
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
        record.resumption = Resumption(generation: entry.generation, origin: .recovery)
        let holders = nodes.all.isEmpty || !record.role.ownsCheckpointFiles ? nil : nodes.liveHolders(of: entry)
        requeue(.resumes(from: entry, on: holders, because: why, lost), notBefore: notBefore)
    }

    /// The work that the job loses when its CPU time is rolled back to `consumed`.
    ///
    /// `from` is when the lost container began the work that no checkpoint contains. On a standalone agent, which has
    /// no node table, messages mention the loss only if `isAlwaysReported` is set.
    func lostWork(since consumed: Duration, from: Timestamp? = nil, isAlwaysReported: Bool = false) -> LostWork {
        LostWork(
            cpuTime: max(.zero, record.ledger.total - consumed),
            runTime: from.map { time - $0 },
            isReported: isAlwaysReported || !nodes.all.isEmpty
        )
    }
}

// MARK: The end

extension JobChange {
    /// Ends the job in the state that the event's kind names.
    mutating func finish(_ event: JobEvent) {
        let event = record.datasets?.denial.map(JobEvent.denied) ?? event
        let state: JobState = event.kind == .completed ? .completed : event.kind == .cancelled ? .cancelled : .failed
        record.ended = time
        record.awaitedWriter = nil
        record.allocation = .zero
        record.pinnedAllocation = nil
        record.request = nil
        record.openCheckpoint = nil
        record.resumption = nil
        record.restoreRetry = nil
        record.notBefore = nil
        record.incarnationStarted = nil
        record.address = nil
        retireAll()
        enter(state, event.ending(record, at: time))
        if state == .completed { recordDeadlineOutcome(cpuTime: nil) }
    }

    /// Records the deadline's outcome once the job has had its objective's CPU time; the job may keep running.
    mutating func checkObjective() {
        guard case .cpuTime(let amount, _) = record.specification.objective, record.metDeadline == nil,
            record.ledger.total >= amount, !record.specification.hasFixedCPUs
        else { return }
        recordDeadlineOutcome(cpuTime: amount)
    }

    private mutating func recordDeadlineOutcome(cpuTime: Duration?) {
        guard let deadline = record.deadline ?? record.sharedVerdict?.deadline, record.metDeadline == nil else {
            return
        }
        let slack = deadline - time
        record.metDeadline = slack >= .zero
        emit(.deadlineOutcome(slack: slack, cpuTime: cpuTime))
    }

    /// Rolls the CPU ledger back to `consumed`, and counts the difference as lost work.
    mutating func fallBack(to consumed: Duration) {
        let lost = record.ledger.total - consumed
        // Moving forward to a newer checkpoint makes `lost` negative. That reduces the total of lost work only if the
        // job has not run since it fell back to the older checkpoint.
        let mayRegainWork = retriesBlockedRestores && record.incarnationStarted == nil
        record.lost = mayRegainWork ? max(.zero, record.lost + lost) : record.lost + max(.zero, lost)
        record.ledger.rollBack(to: consumed)
        record.dropProgress(after: consumed)
    }

    mutating func fallBack(to entry: CatalogEntry) { fallBack(to: entry.consumed) }

    mutating func retireAll() {
        for index in record.catalog.indices { retire(index) }
    }
}
