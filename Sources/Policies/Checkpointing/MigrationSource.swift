package import ClusterModel

/// The parameters of a migration on its source.
package struct MigrationSourceRequest: Sendable, Equatable {
    package var job: JobID
    /// Identifies the migration; see `Migration.number` in the replicated state.
    package var number: UInt64
    package var incarnation: Incarnation
    /// Whether to use post-copy, which leaves memory in the frozen container until the destination requests it.
    package var usesPostCopy: Bool
    /// Whether the container has its own IP address, whose connections migrate with it.
    package var hasAddress: Bool
    /// The expected size of the container's memory, which scales the dump timeout.
    package var expectedBytes: ByteCount

    package init(
        job: JobID,
        number: UInt64,
        incarnation: Incarnation,
        usesPostCopy: Bool = false,
        hasAddress: Bool = false,
        expectedBytes: ByteCount = .zero
    ) {
        self.job = job
        self.number = number
        self.incarnation = incarnation
        self.usesPostCopy = usesPostCopy
        self.hasAddress = hasAddress
        self.expectedBytes = expectedBytes
    }
}

/// The phase of a migration on its source.
package enum MigrationSourcePhase: String, Sendable, Codable, CaseIterable {
    case preparing, freezing, dumping, capturingLayer
    /// The hand-over (the Raft log entry that gives the job to the destination) was proposed, with no result yet.
    case handingOver
    /// The destination owns the job, and the container stays frozen until the migration's outcome is committed.
    case holding
    /// This node owns the job, and the container is being thawed.
    case thawing
    /// The container runs here, and the abort is being reported.
    case givingUp
    /// The destination has everything; the container is being deleted.
    case releasing
    case finished
}

/// An I/O step that the caller of a ``MigrationSourceOperation`` must execute, and the events that answer it.
package enum MigrationSourceEffect: Sendable, Equatable {
    /// Check the preconditions and reserve memory for the images; answered by `prepared`.
    case prepare
    /// Buffer incoming packets and freeze the cgroup; answered by `frozen` or `frozenWithLocks`.
    case freeze
    /// Remove the CPU limit, so that CRIU's code inside the container is not throttled.
    case liftQuota
    /// Run CRIU, and leave the container frozen and disconnected; answered by `dumped`.
    ///
    /// With post-copy, the memory is not dumped.
    case dump
    /// Archive the writable layer; answered by `layerCaptured`.
    case captureLayer
    /// Write a marker to disk, so that a restarted agent does not thaw the container; answered by `markerWritten`.
    case mark
    /// Serve the image files to the destination, and with post-copy also memory pages.
    case serve
    /// Offer the buffered packets to the destination only.
    ///
    /// Once they are fetched, this node stops handling the container's IP address.
    case offerNetwork
    /// Release the address even if the packets were not fetched, so that traffic reaches the destination.
    case leaveNetwork
    /// Stop serving files and pages.
    case stopServing
    /// Propose the hand-over, retrying until the answer is `handedOver` or `ownershipRetained`.
    case handOver(downtime: Duration)
    /// Determine the job's owner through the Raft log, because the local replica may be stale; answered by `handedOver`
    /// or `ownershipRetained`.
    case resolveOwner
    /// Propose to abort the migration; answered by `ownershipRetained`.
    case giveUp(reason: String)
    /// Restore the job's CPU limit.
    case restoreQuota
    /// Thaw the container and deliver its buffered packets; answered by `thawed`, even if it was not frozen.
    case thaw
    /// Announce the address from this node again, and deliver the packets that were handed over.
    case takeNetworkBack
    /// Kill the frozen container; answered by `stopped`, even if it was already gone.
    case stop
    /// Kill the runtime and CRIU if they are still running, and wait for them to exit.
    case cancelDump
    /// Delete the images and the marker.
    case removeWorkFiles
    /// Warn the operator; the operation continues.
    case warn(String)
    /// The final effect, which reports the outcome.
    case finished(MigrationSourceOutcome)
}

/// How a migration ended on its source.
package enum MigrationSourceOutcome: Sendable, Equatable {
    /// The job has left, and its container here is deleted.
    case released
    /// The migration was aborted, and the container keeps running here.
    case keptRunning(reason: String)
    /// The container exited or was killed here.
    case containerEnded
}

/// An input to a ``MigrationSourceOperation``.
package enum MigrationSourceEvent: Sendable, Equatable {
    case prepared
    case frozen
    /// The container is frozen, and holds file locks.
    ///
    /// This rules out post-copy: the container must exit to release its locks before the destination resumes, so it
    /// cannot stay to serve memory pages.
    case frozenWithLocks
    case dumped
    case layerCaptured
    case markerWritten
    /// The replicated state says that only the destination may run the job.
    case handedOver
    /// The replicated state says that the destination's container runs.
    case destinationRuns
    /// The replicated state says that this node owns the job, and can no longer accept this migration's hand-over.
    case ownershipRetained(reason: String)
    /// The replicated state says that this container is no longer needed.
    case released
    case thawed
    case stopped
    /// The step of this phase failed.
    case failed(during: MigrationSourcePhase, reason: String)
    /// The container has exited or was killed.
    case containerEnded
    /// A request to abort, which is ignored if it comes too late.
    case cancelled(reason: String)
}

/// The state machine of a migration's source: freeze, dump, hand over, and then delete or thaw the container.
///
/// It does no I/O. The caller executes its effects in order, reports events, and calls `tick` at `deadline`. Events
/// that the current phase does not expect are ignored.
///
/// One invariant keeps the job from running twice: once the hand-over has been proposed, the container is thawed only
/// after the replicated state confirms that this node still owns the job (`ownershipRetained`).
package struct MigrationSourceOperation: Sendable {
    package private(set) var request: MigrationSourceRequest
    package private(set) var phase: MigrationSourcePhase
    /// When `tick` must be called next, or nil if the current phase has no timeout.
    package private(set) var deadline: ContinuousClock.Instant?
    private let timeouts: CheckpointTimeouts
    private var frozenAt: ContinuousClock.Instant?
    /// Whether the container is known to have ended.
    private var hasContainerEnded = false
    /// Whether the abort still has to be proposed.
    private var mustProposeAbort = false
    /// Whether the destination's container runs, which may become known before the hand-over is answered.
    private var isDestinationRunning = false
    /// Whether the thaw is followed by another dump, this time with the memory.
    private var retriesWithFullDump = false
    private var reason = ""
    private var attempts = 0
    private var effects: [MigrationSourceEffect] = []

    package init(
        _ request: MigrationSourceRequest,
        timeouts: CheckpointTimeouts = CheckpointTimeouts(),
        now: ContinuousClock.Instant
    ) {
        self.request = request
        self.timeouts = timeouts
        phase = .preparing
        deadline = now + timeouts.prepare
        effects = [.prepare]
    }

    /// Recovers a container that was frozen and marked before the agent restarted, by asking who owns the job.
    package init(
        resuming request: MigrationSourceRequest,
        timeouts: CheckpointTimeouts = CheckpointTimeouts(),
        now: ContinuousClock.Instant
    ) {
        self.request = request
        self.timeouts = timeouts
        phase = .handingOver
        deadline = now + Self.handOverTimeout
        effects = [.resolveOwner]
    }

    /// How long a hand-over may stay unanswered before the operator is warned.
    private static let handOverTimeout: Duration = .seconds(15)

    /// Whether the operation has reached a final state.
    package var isFinished: Bool { phase == .finished }

    /// Whether this operation keeps the container frozen.
    package var keepsFrozen: Bool {
        switch phase {
        case .preparing, .givingUp, .finished: false
        case .freezing, .dumping, .capturingLayer, .handingOver, .holding, .thawing, .releasing: !hasContainerEnded
        }
    }

    /// Removes and returns the pending effects, in the order in which to execute them.
    package mutating func drainEffects() -> [MigrationSourceEffect] {
        defer { effects = [] }
        return effects
    }

    /// Advances the state machine with an event.
    package mutating func receive(_ event: MigrationSourceEvent, now: ContinuousClock.Instant) {
        switch (phase, event) {
        case (.preparing, .prepared):
            enter(.freezing, until: now + timeouts.freeze, [.freeze])
        case (.freezing, .frozenWithLocks) where request.usesPostCopy:
            request.usesPostCopy = false
            retriesWithFullDump = true
            cancelDump(now: now)
        case (.freezing, .frozen), (.freezing, .frozenWithLocks):
            frozenAt = now
            enter(.dumping, until: now + dumpTimeout, [.liftQuota, .dump])
        case (.dumping, .dumped):
            enter(.capturingLayer, until: now + timeouts.captureLayer, [.captureLayer])
        case (.capturingLayer, .layerCaptured):
            effects.append(.mark)
        case (.capturingLayer, .markerWritten):
            let downtime = frozenAt?.duration(to: now) ?? .zero
            enter(.handingOver, until: now + Self.handOverTimeout, [.serve, .handOver(downtime: downtime)])
        case (.handingOver, .handedOver):
            // Repeat `serve`, because a restarted agent is not serving the files yet. The effect is idempotent.
            enter(.holding, until: nil, request.hasAddress ? [.serve, .offerNetwork] : [.serve])
            if isDestinationRunning { leaveNetwork() }
        case (.handingOver, .destinationRuns): isDestinationRunning = true
        case (.holding, .destinationRuns): leaveNetwork()
        case (.handingOver, .ownershipRetained(let cause)), (.holding, .ownershipRetained(let cause)):
            resumeLocally(because: cause, now: now)
        case (.handingOver, .released), (.holding, .released):
            release(now: now)
        case (.thawing, .thawed) where retriesWithFullDump && !mustProposeAbort:
            retriesWithFullDump = false
            enter(.preparing, until: now + timeouts.prepare, [.prepare])
        case (.thawing, .thawed):
            handleThawed()
        case (.givingUp, .ownershipRetained):
            finish(hasContainerEnded ? .containerEnded : .keptRunning(reason: reason))
        case (.releasing, .stopped), (.releasing, .containerEnded):
            effects.append(.removeWorkFiles)
            finish(.released)
        case (_, .containerEnded):
            handleContainerEnded()
        case (_, .failed(let failed, let cause)) where failed == phase:
            stepFailed(cause, now: now)
        case (_, .cancelled(let cause)):
            cancel(cause, now: now)
        default: break
        }
    }

    /// Handles the current phase's timeout, if it has expired.
    package mutating func tick(now: ContinuousClock.Instant) {
        guard let deadline, now >= deadline else { return }
        switch phase {
        case .preparing, .freezing, .dumping, .capturingLayer: undo("it timed out", now: now)
        case .thawing, .releasing: retry(now: now)
        case .handingOver:
            // Only warn: thawing now could run the job twice.
            effects.append(
                .warn(
                    "Whether job \(request.job) was handed over is unknown, because there is no leader; it stays frozen."
                )
            )
            self.deadline = nil
        case .holding, .givingUp, .finished: self.deadline = nil
        }
    }

    private mutating func stepFailed(_ cause: String, now: ContinuousClock.Instant) {
        switch phase {
        case .preparing, .freezing, .dumping, .capturingLayer: undo(cause, now: now)
        case .thawing, .releasing: deadline = now + retryDelay
        case .handingOver, .holding, .givingUp, .finished: break
        }
    }

    private mutating func cancel(_ cause: String, now: ContinuousClock.Instant) {
        switch phase {
        case .preparing, .freezing, .dumping, .capturingLayer: undo(cause, now: now)
        case .thawing where retriesWithFullDump:
            reason = cause
            mustProposeAbort = true
        // Too late to cancel: the replicated state decides the outcome.
        case .handingOver, .holding, .thawing, .givingUp, .releasing, .finished: break
        }
    }

    /// Aborts before the hand-over, thawing the container before the abort is proposed.
    private mutating func undo(_ cause: String, now: ContinuousClock.Instant) {
        reason = cause
        mustProposeAbort = true
        if phase == .preparing {
            effects.append(.removeWorkFiles)
            return proposeAbort()
        }
        cancelDump(now: now)
    }

    private mutating func cancelDump(now: ContinuousClock.Instant) {
        effects += [.cancelDump, .restoreQuota, .thaw, .removeWorkFiles]
        attempts = 1
        enter(.thawing, until: now + timeouts.thawAttempt, [])
    }

    /// Resumes the container, after the replicated state has confirmed that this node owns the job.
    private mutating func resumeLocally(because cause: String, now: ContinuousClock.Instant) {
        reason = cause
        effects.append(.stopServing)
        guard !hasContainerEnded else {
            effects.append(.removeWorkFiles)
            return finish(.containerEnded)
        }
        // Delete the work files only after the thaw: a restarted agent needs their marker until the container runs.
        attempts = 1
        enter(.thawing, until: now + timeouts.thawAttempt, [.restoreQuota, .thaw])
    }

    private mutating func leaveNetwork() {
        if request.hasAddress { effects.append(.leaveNetwork) }
    }

    private mutating func handleThawed() {
        if mustProposeAbort { return proposeAbort() }
        // Announce the IP address again, because the destination may have claimed it in the meantime.
        if request.hasAddress { effects.append(.takeNetworkBack) }
        effects.append(.removeWorkFiles)
        finish(.keptRunning(reason: reason))
    }

    private mutating func proposeAbort() { enter(.givingUp, until: nil, [.giveUp(reason: reason)]) }

    private mutating func release(now: ContinuousClock.Instant) {
        effects.append(.stopServing)
        guard !hasContainerEnded else {
            effects.append(.removeWorkFiles)
            return finish(.released)
        }
        attempts = 1
        enter(.releasing, until: now + timeouts.thawAttempt, [.stop])
    }

    private mutating func handleContainerEnded() {
        hasContainerEnded = true
        switch phase {
        case .preparing, .freezing, .dumping, .capturingLayer:
            // The report of the container's exit ends the migration in the replicated state.
            effects += [.cancelDump, .removeWorkFiles]
            finish(.containerEnded)
        case .thawing:
            effects.append(.removeWorkFiles)
            if mustProposeAbort { proposeAbort() } else { finish(.containerEnded) }
        case .holding where request.usesPostCopy:
            effects.append(.stopServing)
        // A full dump remains usable without the container.
        case .handingOver, .holding, .givingUp, .releasing, .finished: break
        }
    }

    private mutating func retry(now: ContinuousClock.Instant) {
        attempts += 1
        effects += phase == .thawing ? [.restoreQuota, .thaw] : [.stop]
        if attempts == 3 {
            let action = phase == .thawing ? "resumed" : "stopped"
            effects.append(
                .warn("The container of job \(request.job) could not be \(action) in \(attempts - 1) attempts.")
            )
        }
        deadline = now + timeouts.thawAttempt
    }

    private mutating func enter(
        _ next: MigrationSourcePhase,
        until end: ContinuousClock.Instant?,
        _ added: [MigrationSourceEffect]
    ) {
        phase = next
        deadline = end
        effects += added
    }

    private mutating func finish(_ outcome: MigrationSourceOutcome) {
        enter(.finished, until: nil, [.finished(outcome)])
    }

    private var retryDelay: Duration {
        Backoff(first: .milliseconds(100), maximum: timeouts.thawBackoff).delay(attempt: max(1, attempts))
    }

    private var dumpTimeout: Duration {
        let gibibytes = (max(0, request.expectedBytes.rawValue) + (1 << 30) - 1) >> 30
        return timeouts.dump + timeouts.dumpPerGibibyte * Int(gibibytes)
    }
}
