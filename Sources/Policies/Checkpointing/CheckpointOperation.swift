package import ClusterModel

/// The parameters of a checkpoint.
package struct CheckpointRequest: Sendable, Codable, Equatable {
    package var job: JobID
    package var incarnation: Incarnation
    package var generation: CheckpointGeneration
    /// Whether the container is killed once the checkpoint is recorded; until then it stays frozen and can be thawed.
    package var stopsContainer: Bool
    /// The expected size of the container's memory, which scales the dump and compression timeouts.
    package var expectedBytes: ByteCount

    package init(
        job: JobID,
        incarnation: Incarnation,
        generation: CheckpointGeneration,
        stopsContainer: Bool,
        expectedBytes: ByteCount
    ) {
        self.job = job
        self.incarnation = incarnation
        self.generation = generation
        self.stopsContainer = stopsContainer
        self.expectedBytes = expectedBytes
    }
}

/// The timeouts of a checkpoint's phases.
package struct CheckpointTimeouts: Sendable, Equatable {
    /// For checking that CRIU can dump the container, and creating the image folder.
    package var prepare: Duration = .seconds(10)
    /// For starting CRIU and freezing the container; a working freezer takes milliseconds.
    package var freeze: Duration = .seconds(10)
    /// The fixed part of the dump timeout.
    package var dump: Duration = .seconds(30)
    /// Added to `dump` per expected GiB; several times what a slow machine needs to write to tmpfs.
    package var dumpPerGibibyte: Duration = .seconds(20)
    /// For archiving the writable layer.
    package var captureLayer: Duration = .seconds(60)
    /// The fixed part of the timeout for compressing and storing.
    package var compress: Duration = .seconds(60)
    /// Added to `compress` per expected GiB; enough for a slow disk.
    package var compressPerGibibyte: Duration = .seconds(60)
    /// For one attempt to thaw or stop the container, which is retried indefinitely.
    package var thawAttempt: Duration = .seconds(2)
    /// The longest backoff between those attempts.
    package var thawBackoff: Duration = .seconds(5)
    package init() {}
}

/// The phase of a checkpoint.
package enum CheckpointPhase: String, Sendable, Codable, CaseIterable {
    case requested, freezing, dumping, capturingLayer, thawing, compressing, stopping, recorded
    /// The checkpoint was aborted, and the container is being thawed.
    case undoing
    case failed
}

/// Why a checkpoint was aborted.
package struct CheckpointFailure: Error, Sendable, Codable, Equatable, CustomStringConvertible {
    /// The kind of failure.
    package enum Cause: String, Sendable, Codable {
        /// The container or machine cannot be checkpointed now, and nothing was started.
        case refused
        /// A step reported an error.
        case stepFailed
        /// A step exceeded its timeout.
        case timedOut
        /// The caller cancelled the checkpoint.
        case cancelled
        /// The container ended meanwhile.
        case containerEnded
    }

    package var cause: Cause
    package var phase: CheckpointPhase
    package var generation: CheckpointGeneration
    /// One line without a full stop, with the remedy where there is one.
    package var reason: String

    package init(cause: Cause, phase: CheckpointPhase, generation: CheckpointGeneration, reason: String) {
        self.cause = cause
        self.phase = phase
        self.generation = generation
        self.reason = reason
    }

    package var description: String {
        "checkpoint \(generation) was given up while \(phase.activity): \(reason)"
    }
}

/// An I/O step that the caller of a ``CheckpointOperation`` must execute, and the event that answers it.
package enum CheckpointEffect: Sendable, Equatable {
    /// Check the preconditions and reserve memory for the images; answered by `prepared`.
    case prepare
    /// Prepare CRIU, freeze the cgroup and wait until it is frozen; answered by `frozen`.
    case freeze
    /// Remove the CPU limit, so that CRIU's code inside the container is not throttled.
    case liftQuota
    /// Run CRIU and leave the container frozen; answered by `dumped`.
    case dump
    /// Archive the writable layer; answered by `layerCaptured`.
    case captureLayer
    /// Restore the CPU limit; the following `thawed` covers this step too.
    case restoreQuota
    /// Thaw the container; answered by `thawed`, even if it was not frozen.
    case thaw
    /// Write the images and the measured times to the image store; answered by `stored`.
    case compress(frozen: Duration, elapsed: Duration)
    /// Add the checkpoint to the catalog; a failure to do so is fatal for the agent.
    case record(CheckpointRecord)
    /// Kill the frozen container; answered by `stopped`, even if it was already gone.
    case stop
    /// Kill the runtime and CRIU if they are still running, and wait for them to exit.
    case cancelDump
    /// Abort the write to the image store, and discard its partial data.
    case cancelCompression
    /// Delete the temporary images and layer archive.
    case removeWorkFiles
    /// Warn the operator; the operation continues.
    case warn(String)
    /// The final effect, which reports the outcome.
    case finished(CheckpointOutcome)
}

/// How a checkpoint ended.
package enum CheckpointOutcome: Sendable, Equatable {
    case recorded(CheckpointRecord)
    case failed(CheckpointFailure)
}

/// An input to a ``CheckpointOperation``.
package enum CheckpointEvent: Sendable, Equatable {
    case prepared
    case frozen
    case dumped
    case layerCaptured
    /// The container runs and its quota is back.
    case thawed
    case stored(CheckpointRecord)
    case stopped
    /// The step of this phase failed. For `requested` it means that the checkpoint is refused.
    case failed(during: CheckpointPhase, reason: String)
    /// The container has exited or was killed.
    case containerEnded
    /// A request to abort, which is ignored if it comes too late.
    case cancelled(reason: String)
}

/// The state machine of one checkpoint: freeze, dump, capture the writable layer, thaw, compress and record.
///
/// It does no I/O. The caller executes its effects in order, reports events, and calls `tick` at `deadline`. Events
/// that arrive after their phase has timed out are ignored.
///
/// The invariant is that the container is never left frozen. Whatever fails, the operation finishes only when the
/// container runs with its CPU limit again, was stopped as requested, or is known to be gone.
package struct CheckpointOperation: Sendable {
    private enum State: Sendable {
        case requested
        case freezing
        case dumping(frozenAt: ContinuousClock.Instant)
        case capturingLayer(frozenAt: ContinuousClock.Instant)
        case thawing(frozenAt: ContinuousClock.Instant, attempts: Int)
        /// `container` is the container's state during compression.
        case compressing(container: ContainerState)
        case stopping(CheckpointRecord, attempts: Int)
        case undoing(CheckpointFailure, attempts: Int)
        case recorded
        case failed
    }

    private enum ContainerState: Sendable { case running, frozen, ended }

    package let request: CheckpointRequest
    /// When `tick` must be called next, or nil once the operation has finished.
    package private(set) var deadline: ContinuousClock.Instant?
    private let timeouts: CheckpointTimeouts
    private let requestedAt: ContinuousClock.Instant
    private var state = State.requested
    private var effects: [CheckpointEffect] = [.prepare]

    package init(
        _ request: CheckpointRequest,
        timeouts: CheckpointTimeouts = CheckpointTimeouts(),
        now: ContinuousClock.Instant
    ) {
        self.request = request
        self.timeouts = timeouts
        requestedAt = now
        deadline = now + timeouts.prepare
    }

    /// The current phase.
    package var phase: CheckpointPhase {
        switch state {
        case .requested: .requested
        case .freezing: .freezing
        case .dumping: .dumping
        case .capturingLayer: .capturingLayer
        case .thawing: .thawing
        case .compressing: .compressing
        case .stopping: .stopping
        case .undoing: .undoing
        case .recorded: .recorded
        case .failed: .failed
        }
    }

    /// Whether the operation has reached a final state.
    package var isFinished: Bool { phase == .recorded || phase == .failed }

    /// Removes and returns the pending effects, in the order in which to execute them.
    package mutating func drainEffects() -> [CheckpointEffect] {
        defer { effects = [] }
        return effects
    }

    /// Advances the state machine with an event.
    package mutating func receive(_ event: CheckpointEvent, now: ContinuousClock.Instant) {
        switch (state, event) {
        case (.requested, .prepared):
            enter(.freezing, timeout: timeouts.freeze, now: now, effects: [.freeze])
        case (.freezing, .frozen):
            enter(.dumping(frozenAt: now), timeout: dumpTimeout, now: now, effects: [.liftQuota, .dump])
        case (.dumping(let frozenAt), .dumped):
            let next = State.capturingLayer(frozenAt: frozenAt)
            enter(next, timeout: timeouts.captureLayer, now: now, effects: [.captureLayer])
        case (.capturingLayer(let frozenAt), .layerCaptured):
            if request.stopsContainer {
                compress(frozen: frozenAt.duration(to: now), container: .frozen, now: now)
            } else {
                let next = State.thawing(frozenAt: frozenAt, attempts: 1)
                enter(next, timeout: timeouts.thawAttempt, now: now, effects: [.restoreQuota, .thaw])
            }
        case (.thawing(let frozenAt, _), .thawed):
            compress(frozen: frozenAt.duration(to: now), container: .running, now: now)
        case (.thawing(let frozenAt, _), .containerEnded):
            // The images are complete, so the checkpoint is still worth storing.
            compress(frozen: frozenAt.duration(to: now), container: .ended, now: now)
        case (.compressing, .containerEnded):
            state = .compressing(container: .ended)
        case (.compressing(let container), .stored(let record)):
            effects += [.removeWorkFiles, .record(record)]
            if container == .frozen {
                enter(.stopping(record, attempts: 1), timeout: timeouts.thawAttempt, now: now, effects: [.stop])
            } else {
                finish(record)
            }
        case (.stopping(let record, _), .stopped), (.stopping(let record, _), .containerEnded):
            finish(record)
        case (.undoing(let failure, _), .thawed), (.undoing(let failure, _), .containerEnded):
            finish(failure)
        case (.requested, .failed(.requested, let reason)):
            abort(.refused, reason, now: now)
        case (_, .failed(let failed, let reason)) where failed == phase:
            stepFailed(reason, now: now)
        case (.requested, .containerEnded), (.freezing, .containerEnded), (.dumping, .containerEnded),
            (.capturingLayer, .containerEnded):
            abort(.containerEnded, "the container ended", now: now)
        case (_, .cancelled(let reason)):
            cancel(reason, now: now)
        default:
            break
        }
    }

    /// Handles the current phase's timeout, if it has expired.
    package mutating func tick(now: ContinuousClock.Instant) {
        guard let deadline, now >= deadline else { return }
        switch state {
        case .thawing, .undoing, .stopping:
            retry(now: now)
        case .requested, .freezing, .dumping, .capturingLayer, .compressing:
            abort(.timedOut, "it timed out after \(currentTimeout.text)", now: now)
        case .recorded, .failed:
            self.deadline = nil
        }
    }

    private mutating func stepFailed(_ reason: String, now: ContinuousClock.Instant) {
        switch state {
        case .freezing, .dumping, .capturingLayer, .compressing: abort(.stepFailed, reason, now: now)
        // `tick` retries a failed thaw or stop indefinitely, since the container would otherwise stay frozen.
        case .thawing(_, let attempts), .undoing(_, let attempts), .stopping(_, let attempts):
            deadline = now + retryDelay(after: attempts)
        case .requested, .recorded, .failed: break
        }
    }

    private mutating func cancel(_ reason: String, now: ContinuousClock.Instant) {
        switch state {
        case .requested, .freezing, .dumping, .capturingLayer, .compressing: abort(.cancelled, reason, now: now)
        // Too late to cancel: the container must be thawed anyway, or the checkpoint is already stored.
        case .thawing, .stopping, .undoing, .recorded, .failed: break
        }
    }

    private mutating func abort(_ cause: CheckpointFailure.Cause, _ reason: String, now: ContinuousClock.Instant) {
        let failure = CheckpointFailure(cause: cause, phase: phase, generation: request.generation, reason: reason)
        let isGone = cause == .containerEnded
        switch state {
        case .requested:
            effects.append(.removeWorkFiles)
            finish(failure)
        case .compressing(let container):
            effects += [.cancelCompression, .removeWorkFiles]
            if container == .frozen { undo(failure, now: now) } else { finish(failure) }
        case .freezing, .dumping, .capturingLayer:
            effects += [.cancelDump, .removeWorkFiles]
            if isGone { finish(failure) } else { undo(failure, now: now) }
        case .thawing, .stopping, .undoing, .recorded, .failed:
            break
        }
    }

    /// Undoes an aborted checkpoint by thawing the container.
    ///
    /// The thaw comes before the deletion of the work files, because ending the downtime is more urgent than freeing
    /// the memory that the files occupy.
    private mutating func undo(_ failure: CheckpointFailure, now: ContinuousClock.Instant) {
        let cleanup = effects.firstIndex(of: .removeWorkFiles) ?? effects.endIndex
        effects.insert(contentsOf: [.restoreQuota, .thaw], at: cleanup)
        enter(.undoing(failure, attempts: 1), timeout: timeouts.thawAttempt, now: now, effects: [])
    }

    private mutating func retry(now: ContinuousClock.Instant) {
        let attempts: Int
        switch state {
        case .thawing(let frozenAt, let previousAttempts):
            attempts = previousAttempts + 1
            state = .thawing(frozenAt: frozenAt, attempts: attempts)
            effects += [.restoreQuota, .thaw]
        case .undoing(let failure, let previousAttempts):
            attempts = previousAttempts + 1
            state = .undoing(failure, attempts: attempts)
            effects += [.cancelDump, .restoreQuota, .thaw]
        case .stopping(let record, let previousAttempts):
            attempts = previousAttempts + 1
            state = .stopping(record, attempts: attempts)
            effects.append(.stop)
        default:
            return
        }
        // Warn early, and then only occasionally.
        if attempts == 3 || attempts % 60 == 0 {
            let verb = if case .stopping = state { "stopped" } else { "thawed" }
            effects.append(
                .warn(
                    "The container of job \(request.job) could not be \(verb) in \(attempts - 1) attempts; "
                        + "look at its cgroup's freezer state and at processes in uninterruptible sleep."
                )
            )
        }
        deadline = now + timeouts.thawAttempt
    }

    private mutating func compress(frozen: Duration, container: ContainerState, now: ContinuousClock.Instant) {
        let effect = CheckpointEffect.compress(frozen: frozen, elapsed: requestedAt.duration(to: now))
        enter(.compressing(container: container), timeout: compressTimeout, now: now, effects: [effect])
    }

    private mutating func finish(_ record: CheckpointRecord) {
        state = .recorded
        deadline = nil
        effects.append(.finished(.recorded(record)))
    }

    private mutating func finish(_ failure: CheckpointFailure) {
        state = .failed
        deadline = nil
        effects.append(.finished(.failed(failure)))
    }

    private mutating func enter(
        _ next: State,
        timeout: Duration,
        now: ContinuousClock.Instant,
        effects more: [CheckpointEffect]
    ) {
        state = next
        deadline = now + timeout
        effects += more
    }

    private func retryDelay(after attempts: Int) -> Duration {
        Backoff(first: .milliseconds(100), maximum: timeouts.thawBackoff).delay(attempt: attempts + 1)
    }

    private var gibibytes: Int64 { (max(0, request.expectedBytes.rawValue) + (1 << 30) - 1) >> 30 }
    private var dumpTimeout: Duration { timeouts.dump + timeouts.dumpPerGibibyte * Int(gibibytes) }
    private var compressTimeout: Duration { timeouts.compress + timeouts.compressPerGibibyte * Int(gibibytes) }

    private var currentTimeout: Duration {
        switch state {
        case .requested: timeouts.prepare
        case .freezing: timeouts.freeze
        case .dumping: dumpTimeout
        case .capturingLayer: timeouts.captureLayer
        case .compressing: compressTimeout
        case .thawing, .stopping, .undoing, .recorded, .failed: timeouts.thawAttempt
        }
    }
}

extension CheckpointPhase {
    /// The phase as part of a sentence: `checkpoint 3 was given up while …`.
    package var activity: String {
        switch self {
        case .requested: "it was being prepared"
        case .freezing: "the container was being frozen"
        case .dumping: "CRIU dumped the container"
        case .capturingLayer: "the writable layer was being captured"
        case .thawing: "the container was being thawed"
        case .compressing: "the images were being stored"
        case .stopping: "the container was being stopped"
        case .recorded: "it was complete"
        case .undoing, .failed: "it was being undone"
        }
    }
}
