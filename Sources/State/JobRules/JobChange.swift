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
    /// Whether the CPU time of jobs is added to their accounts' usage.
    let countsUsage: Bool
    /// The state format that every node supports.
    ///
    /// Rules check it through `has(_:)`.
    let stateVersion: Int
    /// Whether the cluster enforces the security setting `privacy`.
    let isPrivate: Bool
    /// When the cluster last went through a disaster recovery.
    let recoveryTime: Timestamp?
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
        recoveryTime = cluster.recoveryTime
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
    mutating func recordDecision(_ decision: Decision) {
        var decision = decision
        decision.job = record.id
        rememberOOMKill(in: decision)
        queueWarningMail(about: decision)
        if decision.kind == .deadlineMissed || decision.kind == .deadlineMet {
            // A deadline has one outcome, so only the first report counts.
            guard record.progress.metDeadline == nil else { return }
            record.progress.metDeadline = decision.kind == .deadlineMet
        }
        decisions.append(decision)
    }

    /// Sets the state and its message, and clears the fields that do not apply in that state.
    mutating func enter(_ state: JobState, _ message: String) {
        if record.state != state {
            record.stateSince = time
            record.checkpoints.barrier = nil
        }
        record.state = state
        if state != .queued, !state.mayHaveContainer { record.assignment = nil }
        switch state {
        case .running, .checkpointing, .migrating: break
        case .queued, .starting, .restoring, .suspended, .stopping, .completed, .failed, .cancelled:
            record.migrations.current = nil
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
    mutating func recordSubmission(_ submission: Submission) {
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
        guard record.message != reason, !record.isGated || record.awaitsRemotePlace else { return }
        if record.isReplaceable, record.checkpoints.resumption != nil, cause?.code == .noCompatibleNode {
            return startCold(because: "No node can restore it.")
        }
        enter(.queued, reason)
        report(wait: cause)
        emit(.reported(.queued, reason, reason: cause))
    }

    /// Puts the job back into the queue, without an assigned node.
    mutating func requeue(_ message: String, notBefore: Timestamp? = nil) {
        record.attempts.notBefore = notBefore
        record.incarnationStarted = nil
        record.checkpoints.open = nil
        record.assignment = nil
        enter(.queued, message)
    }

    /// Records an event, and puts the job back into the queue with its message.
    mutating func requeue(_ event: JobEvent, notBefore: Timestamp? = nil) {
        emit(event)
        requeue(event.message, notBefore: notBefore)
    }

    /// Enters a state, and records the event that leads to it.
    mutating func enter(_ state: JobState, _ event: JobEvent) {
        enter(state, event.message)
        emit(event)
    }
}

// MARK: Containers

extension JobChange {
    mutating func begin(on node: NodeID) throws(Refusal) {
        guard record.state == .queued else { throw refuse("only a queued job begins", "There is nothing to do.") }
        if let notBefore = record.attempts.notBefore, time < notBefore {
            throw refuse("its next try is due in \((notBefore - time).text)", "Begin it then.")
        }
        try requireUngated()
        guard !record.role.isGang else { throw refuse("only its members begin", "There is nothing to do.") }
        try requireAssigned(to: node)
        try requireNotOnHold()
        record.node = node
        record.attempts.notBefore = nil
        clampTimeLimitToNotAfter()
        rewindSteps()
        beginNextIncarnation()
    }

    /// Begins the job's next container, which is restored if `resumption` is set.
    mutating func beginNextIncarnation() {
        _ = record.takeIncarnation()
        record.migrations.failed = nil
        record.mirror = nil
        forgetUndoneOOMKill()
        record.incarnationStarted = nil
        record.checkpoints.open = nil
        record.progress.iterationBase =
            record.checkpoints.resumption == nil ? record.progress.ledger.total : record.progress.iterationBase
        if let resumption = record.checkpoints.resumption {
            enter(.restoring, "Is being restored from checkpoint \(resumption.generation).")
        } else if let steps = record.specification.steps {
            beginStep(of: steps)
        } else if record.totalIterations > 1 {
            enter(
                .starting,
                "Iteration \(record.progress.completedIterations + 1) of \(record.totalIterations) is starting."
            )
        } else {
            enter(.starting, record.specification.execution.startingMessage)
        }
    }

    mutating func recordStart(_ incarnation: Incarnation) throws(Refusal) {
        try require(incarnation)
        if record.state == .migrating { return migrationStarted() }
        guard record.state == .starting || record.state == .restoring else {
            throw Refusal(.stale, "Job \(record.id) is \(record.state.rawValue); the start report is outdated.")
        }
        let waited = time - record.stateSince
        countStart()
        record.incarnationStarted = time
        record.firstStarted = record.firstStarted ?? time
        record.checkpoints.failedRestores = []
        record.checkpoints.restoreRetry = nil
        record.checkpoints.failures = nil
        record.changeDoubts { $0.acceptsFiles = false }
        enter(.running, record.mirror?.message ?? record.runningMessage)
        let isFirst = record.firstStarted == time
        if let resumption = record.checkpoints.resumption {
            record.checkpoints.resumption = nil
            emit(.restored(record, from: resumption.generation, in: waited))
            consumeSleepCheckpoint()
        } else if isFirst || record.totalIterations <= 1 {
            emit(.started(record, in: waited, queued: isFirst ? time - record.submitted : nil))
        }
    }

    mutating func recordAdoption(_ incarnation: Incarnation) throws(Refusal) {
        try require(incarnation)
        guard record.state.mayHaveContainer else { throw refuse("it has no container to adopt", "Stop the container.") }
        if record.state == .starting || record.state == .restoring || record.state == .migrating {
            try recordStart(incarnation)
        }
        // The agent process that began the migration is gone and cannot hand the job over. So abort the migration, and
        // let the container keep running on this node.
        if let migration = record.migrations.current, migration.phase == .prepared {
            abandonMigration(because: "the agent of node \(migration.source) was restarted")
        }
        emit(.adopted)
    }
}

// MARK: The end

extension JobChange {
    /// Ends the job in the state that the event's kind names, but never completes a job whose result is in doubt.
    mutating func finish(_ event: JobEvent) {
        let event = record.datasets?.denial.map(JobEvent.denied) ?? refusingCompletionInDoubt(event)
        let state: JobState = event.kind == .completed ? .completed : event.kind == .cancelled ? .cancelled : .failed
        record.ended = time
        record.blockers.awaitedWriter = nil
        record.resources.allocation = .zero
        record.resources.pinnedAllocation = nil
        record.request = nil
        record.checkpoints.open = nil
        record.checkpoints.resumption = nil
        record.checkpoints.restoreRetry = nil
        record.attempts.notBefore = nil
        record.incarnationStarted = nil
        let finalEvent = keepLastCheckpoint(endingWith: event)
        record.address = nil
        enter(state, finalEvent.withFinalSummary(record, at: time))
        record.result.hasKeptFiles = false
        if state == .completed { recordDeadlineOutcome(cpuTime: nil) }
    }

    /// Records whether the deadline was met, once the job has used the CPU time that it asked for.
    ///
    /// The job may keep running.
    mutating func checkObjective() {
        guard case .cpuTime(let amount, _) = record.specification.objective, record.progress.metDeadline == nil,
            record.progress.ledger.total >= amount, !record.specification.hasFixedCPUs
        else { return }
        recordDeadlineOutcome(cpuTime: amount)
    }

    private mutating func recordDeadlineOutcome(cpuTime: Duration?) {
        guard let deadline = record.deadline ?? record.sharedVerdict?.deadline, record.progress.metDeadline == nil
        else {
            return
        }
        let slack = deadline - time
        record.progress.metDeadline = slack >= .zero
        emit(.deadlineOutcome(slack: slack, cpuTime: cpuTime))
    }

    /// Resets the job's CPU time to a checkpoint's value, and counts the difference as lost work.
    mutating func fallBack(to consumed: Duration) {
        let lost = record.progress.ledger.total - consumed
        // Moving forward to a newer checkpoint makes `lost` negative. That reduces the total of lost work only if the
        // job has not run since it fell back to the older checkpoint.
        let mayRegainWork = retriesBlockedRestores && record.incarnationStarted == nil
        record.progress.lost =
            mayRegainWork ? max(.zero, record.progress.lost + lost) : record.progress.lost + max(.zero, lost)
        record.progress.ledger.rollBack(to: consumed)
        record.dropProgress(after: consumed)
    }

    mutating func fallBack(to entry: CatalogEntry) { fallBack(to: entry.consumed) }

    mutating func retireAllCheckpoints() {
        for index in record.checkpoints.catalog.indices { retire(index) }
    }
}
