import JobModel
import NodeRules
import StateCore

// Transitions of a service's instance: health, restarts, retirement, sleep and wake.
//
// A *retired* instance gets no new requests. When its open requests have finished, it stops or goes to *sleep*, which
// means that it is suspended with a checkpoint until the next request. A *cold* start uses no checkpoint.
extension JobChange {
    /// The run time after which a container's restart backoff is reset.
    private static let backoffResetTime = Duration.seconds(600)
    private static let maximumBackoff = Duration.seconds(300)

    private func liveInstance() throws(Refusal) -> InstanceStatus {
        guard let instance = record.instance, !record.state.isFinal else {
            throw Refusal(.stale, "Job \(record.id) is not a live instance of a service.")
        }
        return instance
    }

    private var hasRunningContainer: Bool {
        record.state == .running || record.state == .checkpointing || record.state == .migrating
    }

    mutating func report(_ health: ServiceCommand.Health, of incarnation: Incarnation) throws(Refusal) {
        try require(incarnation)
        var instance = try liveInstance()
        guard hasRunningContainer, !instance.isNotAlive else { throw Refusal(.stale, "Job \(record.id) does not run.") }
        switch health {
        case .ready:
            guard instance.readySince == nil else { return }
            instance.readySince = time
            instance.firstReady = instance.firstReady ?? time
            emit(.ready(after: time - (record.incarnationStarted ?? time)))
        case .notReady(let problem):
            let event = JobEvent.notReady(problem)
            if instance.readySince != nil || instance.lastFailure == nil { emit(event) }
            instance.readySince = nil
            instance.lastFailure = event.message
        case .notAlive(let problem):
            let event = JobEvent.livenessFailed(problem)
            instance.readySince = nil
            instance.lastFailure = event.message
            instance.isNotAlive = true
            emit(event)
        }
        record.flow?.instance = instance
    }

    // MARK: Restarts

    /// Restarts an instance whose container has exited, unless that completes it.
    ///
    /// `cause` replaces the exit's explanation in messages.
    mutating func restartInstance(after exit: ContainerExit, ran: Duration?, cause: String?) {
        guard let instance = record.instance else { return }
        // Many programs also exit with code 0 when they are stopped for a failed liveness check.
        if record.specification.service?.restartsOnlyOnFailure == true, record.isReplaceable, exit.isSuccess,
            !instance.isNotAlive
        {
            record.flow?.instance?.hasCompleted = true
            return finish(.completed(record, after: ran ?? .zero))
        }
        trigger = trigger ?? exit.reason(on: record.node)
        let exitMessage = exit.isSuccess ? "Its program exited with code 0." : ExitDiagnosis(exit, of: record).message
        let why = cause ?? (instance.isNotAlive ? instance.lastFailure : nil) ?? exitMessage
        // The loss of a node is not the fault of the service's version, so it is not counted in `restarts`.
        if !exit.isInterruption {
            record.flow?.instance?.restarts += 1
            record.flow?.instance?.lastFailure = why
        }
        record.attempts.crashLoopCount =
            (ran ?? .zero) >= Self.backoffResetTime || exit == .shutdown ? 1 : record.attempts.crashLoopCount + 1
        let delay = Backoff(first: .seconds(1), maximum: Self.maximumBackoff).delay(
            attempt: record.attempts.crashLoopCount - 1
        )
        let notBefore = delay > .zero ? time + delay : nil
        record.checkpoints.resumption = nil
        let restores = record.specification.checkpoint.recovery == .restore
        if restores, ExitDiagnosis.isLoss(exit), !instance.isNotAlive, let entry = newestRestorable(before: nil) {
            return requeueToRestore(from: entry, because: why, notBefore: notBefore, ranSince: ran.map { time - $0 })
        }
        // Delete the checkpoints, because they hold the memory of the process that is being replaced.
        if restores { retireAllCheckpoints() }
        let event = JobEvent.instanceRestarts(in: delay, because: why)
        guard delay == .zero, !exit.isInterruption, isNodeUsable, record.blockers.lock == nil else {
            return requeueCold(event, notBefore: notBefore)
        }
        emit(event)
        beginNextIncarnation()
    }

    /// Restarts an instance without its checkpoints, since a request may be waiting for it.
    mutating func startCold(because why: String) {
        if needsStopSignal {
            warnOfDiscardedMemory(because: why)
            if record.instance?.retirement?.purpose == .stop { return finish(.instanceStopped) }
        }
        record.checkpoints.resumption = nil
        record.checkpoints.restoreRetry = nil
        record.checkpoints.failedRestores = []
        retireAllCheckpoints()
        requeueCold(.startsCold(because: why))
    }

    private mutating func requeueCold(_ event: JobEvent, notBefore: Timestamp? = nil) {
        // If the instance must change nodes, release its IP address, which would tie it to the old node's site.
        if !isNodeUsable { record.address = nil }
        requeue(event, notBefore: notBefore)
    }

    private var isNodeUsable: Bool {
        nodes.all.isEmpty || record.node.flatMap { nodes[$0] }?.state == .active && !nodes.isDraining(record.node)
    }

    // MARK: Retirement, sleep and wake

    mutating func retireInstance(
        to purpose: InstanceStatus.Retirement.Purpose?,
        because cause: String? = nil
    ) throws(Refusal) {
        let instance = try liveInstance()
        guard purpose != instance.retirement?.purpose else { return }
        if purpose == nil, instance.retirement?.purpose == .sleep, instance.isStopping, record.isReplaceable,
            hasRunningContainer, has(.sleepCancellation)
        {
            record.flow?.instance?.cancelsSleep = true
            return
        }
        guard purpose == .stop || !instance.isStopping && !record.isAsleep else {
            throw Refusal(.stale, "Job \(record.id) is being stopped, or has stopped.")
        }
        record.flow?.instance?.cancelsSleep = false
        record.flow?.instance?.retirement = purpose.map {
            .init(purpose: $0, since: instance.retirement?.since ?? time)
        }
        emit((has(.detailedServiceEvents) ? cause : nil).map(JobEvent.replaced) ?? .retired(to: purpose))
    }

    /// Drains a service instance that may have open requests instead of stopping it; returns false for any other job.
    mutating func drainInstance() -> Bool {
        guard record.isReplaceable, let instance = record.instance, instance.wasReady, !instance.isStopping,
            hasRunningContainer || needsStopSignal && record.state == .restoring
        else {
            return false
        }
        return (try? retireInstance(to: .stop)) != nil
    }

    mutating func stopInstance() throws(Refusal) {
        let instance = try liveInstance()
        guard let retirement = instance.retirement else { throw Refusal(.stale, "Job \(record.id) is not retired.") }
        if needsStopSignal {
            warnOfDiscardedMemory(because: "It could not be woken. \(record.lockMessage ?? record.message)")
        }
        guard record.state.mayHaveContainer else { return finish(.instanceStopped) }
        guard !instance.isStopping else { return }
        // An instance with several containers has no checkpoints, so it ends and its successor starts cold.
        // A removed workspace takes its memory and its files into the trash.
        let isSaved =
            record.flow?.removal != nil && record.blockers.lock == nil && !record.isPaused
            && record.blockers.fullVolume == nil
        let sleeps =
            (retirement.purpose == .sleep || isSaved) && hasRunningContainer && !instance.isNotAlive
            && !record.specification.hasExtraContainers
        guard !sleeps || record.migrations.current == nil else {
            throw Refusal(.stale, "Job \(record.id) is migrating.")
        }
        record.flow?.instance?.isStopping = true
        if sleeps { record.request = .checkpoint(stops: true, requested: time) } else { signalInstance() }
    }

    private mutating func signalInstance() {
        guard record.request?.isCancel != true else { return }
        record.request = .cancel(grace: record.specification.stopGrace, requested: time, by: record.submitter)
        let open = record.checkpoints.open.take()
        enter(.stopping, "Is being stopped: it was retired, and its requests have finished.")
        if let exit = open?.exit { handleContainerEnd(exit) }
    }

    /// Suspends an instance that a checkpoint has stopped, or ends it if it was meanwhile told to stop for good.
    mutating func suspendInstance(with entry: CatalogEntry) {
        let wakesAgain = has(.wakeToStop) && record.isReplaceable && record.specification.hasWritableStorage
        guard record.instance?.retirement?.purpose == .sleep || wakesAgain else { return finish(.instanceStopped) }
        for index in record.checkpoints.catalog.indices
        where record.checkpoints.catalog[index].generation != entry.generation { retire(index) }
        record.flow?.instance?.isStopping = false
        enter(.suspended, .asleep(with: entry))
    }

    mutating func wakeInstance() throws(Refusal) {
        guard try liveInstance().retirement?.purpose == .sleep, record.isAsleep else {
            throw Refusal(.stale, "Job \(record.id) is not asleep.")
        }
        record.flow?.instance?.retirement = nil
        if record.specification.isWorkspace {
            record.flow?.instance?.lastFailure = nil
            record.flow?.instance?.sleepFailed = nil
            if newestRestorable(before: nil) == nil, let checkpointOnLostNode {
                return waitForNode(with: checkpointOnLostNode, because: "It was opened.")
            }
        }
        queueWake()
    }

    private mutating func queueWake() {
        guard let entry = newestRestorable(before: nil) else {
            return startCold(because: "Its checkpoint is not available.")
        }
        record.checkpoints.resumption = Resumption(generation: entry.generation, origin: .newest)
        requeue(.woken(from: entry.generation))
    }

    /// Whether the instance must run again before it ends, so that its program gets the stop signal.
    var needsStopSignal: Bool { has(.wakeToStop) && record.needsWakeToStop }

    /// Ends a sleeping instance, or wakes it so that the leader can stop it.
    private mutating func stopSleepingInstance() {
        guard needsStopSignal else { return finish(.instanceStopped) }
        record.flow?.instance?.retirement?.since = time
        emit(.wakesToStop)
        queueWake()
    }

    private mutating func warnOfDiscardedMemory(because why: String) {
        warn("Its memory was discarded without a stop signal, so data that it had not written is lost. \(why)")
    }

    /// Deletes the checkpoint that an instance was woken from.
    ///
    /// A second restore of the same memory would make the program generate the same random numbers again.
    mutating func consumeSleepCheckpoint() {
        let job = record.specification
        guard job.service?.sleep.clones == false, job.checkpoint.recovery != .restore else { return }
        retireAllCheckpoints()
    }

    /// Cancels the sleep of a workspace whose container was lost, so that it resumes from its previous checkpoint.
    mutating func cancelSleepOfLostWorkspace() {
        guard !record.isReplaceable, record.instance?.retirement?.purpose == .sleep, record.request == nil else {
            return
        }
        record.flow?.instance?.retirement = nil
        record.flow?.instance?.isStopping = false
    }

    /// Handles a failed sleep checkpoint: a workspace keeps running, and any other instance is stopped.
    private mutating func sleepFailed() {
        guard !record.isReplaceable, var instance = record.instance, instance.retirement?.purpose == .sleep else {
            return signalInstance()
        }
        instance.isStopping = false
        instance.retirement = nil
        instance.sleepFailed = time
        record.flow?.instance = instance
        emit(.retired(to: nil))
    }

    /// Lets an instance serve again whose checkpoint for a sleep has been aborted, or had not begun.
    private mutating func finishCancellingSleep() {
        if case .checkpoint(true, _, _, _) = record.request { record.request = nil }
        record.flow?.instance?.cancelsSleep = false
        record.flow?.instance?.isStopping = false
        record.flow?.instance?.retirement = nil
        emit(.retired(to: nil))
    }

    /// Makes an instance's status consistent with its job's state; this runs after every transition.
    mutating func reconcileInstance() {
        if record.instance?.cancelsSleep == true, record.state == .running { finishCancellingSleep() }
        guard let instance = record.instance else { return }
        if instance.isStopping, record.state == .running, record.request == nil { sleepFailed() }
        if record.isAsleep, instance.retirement?.purpose == .stop { stopSleepingInstance() }
        guard !hasRunningContainer else { return }
        record.flow?.instance?.readySince = nil
        record.flow?.instance?.isNotAlive = false
        record.flow?.instance?.cancelsSleep = false
    }
}
