package import ClusterModel

/// The timeouts and retries of a restore.
package struct RestoreLimits: Sendable, Equatable {
    /// For checking the index and the file sizes.
    package var verify: Duration = .seconds(30)
    /// The fixed part of the extraction timeout.
    package var extract: Duration = .seconds(60)
    /// Added to `extract` for each GiB; default 60 s.
    package var extractPerGibibyte: Duration = .seconds(60)
    /// The fixed part of the timeout for CRIU's restore.
    package var restore: Duration = .seconds(30)
    /// Added to `restore` for each GiB; default 20 s.
    package var restorePerGibibyte: Duration = .seconds(20)
    /// For one attempt to clean up after a failed restore, which is retried indefinitely.
    package var cleanupAttempt: Duration = .seconds(5)
    /// The attempts of CRIU; more than one, because a PID or a port may be in use briefly.
    package var attempts: Int = 2
    package init() {}
}

/// The phase of a restore.
package enum RestorePhase: String, Sendable, Codable, CaseIterable {
    case verifying, extracting, restoring
    /// The remains of a failed attempt are being deleted, so that two copies never run.
    case cleaningUp
    case running, failed
}

/// The class of a failed step, which determines what is tried next.
package enum RestoreProblem: Sendable, Codable, Equatable {
    /// The images are corrupt: mark them, and give the checkpoint up.
    case damaged(reason: String)
    /// CRIU or the runtime failed: retry, and then give the checkpoint up.
    case refused(reason: String)
    /// The node lacks space or permission: keep the checkpoint, so that a transient problem loses no progress.
    case unavailable(reason: String)

    /// The problem as a message.
    package var reason: String {
        switch self {
        case .damaged(let reason), .refused(let reason), .unavailable(let reason): reason
        }
    }
}

/// An I/O step that the caller of a ``RestoreOperation`` must execute, and the event that answers it.
package enum RestoreEffect: Sendable, Equatable {
    /// Check that the index and the data exist and match; answered by `verified`.
    case verify
    /// Extract and verify the images and the writable layer; answered by `extracted`.
    case extract
    /// Run CRIU without a CPU limit; answered by `restored`.
    case restore
    /// Put the CPU limit of the job on the new container.
    case restoreQuota
    /// Mark the generation as damaged in the store and the catalog.
    case markDamaged(reason: String)
    /// Kill the attempt's processes, and delete its container and extracted images; answered by `cleanedUp`.
    case cleanUp
    /// Delete the extracted images from memory.
    case removeWorkFiles
    /// Warn the operator; the operation continues.
    case warn(String)
    /// The final effect, which reports the outcome.
    case finished(RestoreOutcome)
}

/// How a restore ended.
package enum RestoreOutcome: Sendable, Equatable {
    /// The container runs from the checkpoint.
    case running
    /// This copy of the checkpoint is damaged, or CRIU refuses it.
    case unusable(String)
    /// Nothing is known against the checkpoint, and the text names the remedy.
    case blocked(String, Reason.Code? = nil)
    /// A mount of the job is missing on this node, or does not answer.
    case lacksMount(String, Reason.Code)
    /// The job's files have changed since the checkpoint.
    case outdated(String)
}

/// An input to a ``RestoreOperation``.
package enum RestoreEvent: Sendable, Equatable {
    case verified
    case extracted
    case restored
    /// The step of this phase failed.
    case failed(during: RestorePhase, RestoreProblem)
    case cleanedUp
    /// A request to abort, which is ignored if it comes too late.
    case cancelled(reason: String)
}

/// The state machine that restores a container from this node's copy of a checkpoint.
///
/// The invariant is that no attempt begins until the previous attempt's container is known to be gone.
package struct RestoreOperation: Sendable {
    /// The current phase.
    package private(set) var phase = RestorePhase.verifying
    /// When `tick` must be called next, or nil once the operation has finished.
    package private(set) var deadline: ContinuousClock.Instant?
    private let checkpoint: CheckpointRecord
    private let limits: RestoreLimits
    private var attempt = 0
    private var cleanUpCount = 0
    /// What follows the clean-up; nil is another attempt.
    private var failure: RestoreOutcome?
    private var effects: [RestoreEffect] = []

    package init(_ checkpoint: CheckpointRecord, limits: RestoreLimits = RestoreLimits(), now: ContinuousClock.Instant)
    {
        self.checkpoint = checkpoint
        self.limits = limits
        beginAttempt(now: now)
    }

    private var gibibytes: Int { Int((max(0, checkpoint.rawBytes.rawValue) + (1 << 30) - 1) >> 30) }

    /// Removes and returns the pending effects, in the order in which to execute them.
    package mutating func drainEffects() -> [RestoreEffect] {
        defer { effects = [] }
        return effects
    }

    /// Advances the state machine with an event.
    package mutating func receive(_ event: RestoreEvent, now: ContinuousClock.Instant) {
        switch (phase, event) {
        case (.running, _), (.failed, _): break
        case (.verifying, .verified):
            enter(.extracting, .extract, until: now + limits.extract + limits.extractPerGibibyte * gibibytes)
        case (.extracting, .extracted):
            enter(.restoring, .restore, until: now + limits.restore + limits.restorePerGibibyte * gibibytes)
        case (.restoring, .restored):
            effects += [.restoreQuota, .removeWorkFiles]
            enter(.running, .finished(.running), until: nil)
        case (.cleaningUp, .cleanedUp):
            if let failure { enter(.failed, .finished(failure), until: nil) } else { beginAttempt(now: now) }
        case (.cleaningUp, .failed(.cleaningUp, _)): deadline = now + .milliseconds(500)
        case (_, .failed(let failed, let problem)) where failed == phase: stepFailed(problem, now: now)
        case (_, .cancelled(let reason)): cleanUp(then: .blocked(reason), now: now)
        default: break
        }
    }

    /// Handles the current phase's timeout, if it has expired.
    package mutating func tick(now: ContinuousClock.Instant) {
        guard let deadline, now >= deadline else { return }
        switch phase {
        case .verifying:
            stepFailed(.unavailable(reason: "verifying the images took longer than \(limits.verify.text)"), now: now)
        case .extracting:
            stepFailed(.unavailable(reason: "extracting the images took too long; is the disk busy?"), now: now)
        case .restoring:
            // A timeout may only mean a busy machine, so it never makes the checkpoint unusable.
            cleanUp(then: attempt < limits.attempts ? nil : .blocked("CRIU timed out; is the machine busy?"), now: now)
        case .cleaningUp:
            enter(.cleaningUp, .cleanUp, until: now + limits.cleanupAttempt)
            cleanUpCount += 1
            guard cleanUpCount == 3 else { return }
            effects.append(.warn("Cleanup after the failed restore did not finish in 2 attempts."))
        case .running, .failed: break
        }
    }

    private mutating func stepFailed(_ problem: RestoreProblem, now: ContinuousClock.Instant) {
        switch problem {
        case .damaged(let reason):
            effects.append(.markDamaged(reason: reason))
            cleanUp(then: .unusable(reason), now: now)
        case .refused(let reason): cleanUp(then: attempt < limits.attempts ? nil : .unusable(reason), now: now)
        case .unavailable(let reason): cleanUp(then: .blocked(reason), now: now)
        }
    }

    private mutating func cleanUp(then outcome: RestoreOutcome?, now: ContinuousClock.Instant) {
        failure = outcome
        // A cancellation during the clean-up changes only what follows it.
        guard phase != .cleaningUp else { return }
        cleanUpCount = 1
        enter(.cleaningUp, .cleanUp, until: now + limits.cleanupAttempt)
    }

    private mutating func beginAttempt(now: ContinuousClock.Instant) {
        attempt += 1
        enter(.verifying, .verify, until: now + limits.verify)
    }

    private mutating func enter(_ next: RestorePhase, _ effect: RestoreEffect, until limit: ContinuousClock.Instant?) {
        phase = next
        deadline = limit
        effects.append(effect)
    }
}
