package import ClusterModel

/// The parameters of a restore.
package struct RestoreRequest: Sendable, Equatable {
    package var job: JobID
    /// The checkpoints to try, in order; normally all complete generations, newest first.
    package var candidates: [CheckpointRecord]
    /// Whether the job starts from the beginning when no candidate can be restored; otherwise the restore fails.
    package var fallsBackToRestart: Bool

    package init(job: JobID, candidates: [CheckpointRecord], fallsBackToRestart: Bool) {
        self.job = job
        self.candidates = candidates
        self.fallsBackToRestart = fallsBackToRestart
    }

    /// The complete checkpoints, newest first, excluding any that are newer than `generation`.
    package static func candidates(
        among records: [CheckpointRecord],
        from generation: CheckpointGeneration? = nil
    ) -> [CheckpointRecord] {
        records.filter { record in
            record.state == .complete && (generation.map { record.generation <= $0 } ?? true)
        }.sorted { $0.generation > $1.generation }
    }
}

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
    /// The attempts per generation; more than one, because a PID or a port may be in use briefly.
    package var attemptsPerGeneration: Int = 2
    package init() {}
}

/// The phase of a restore.
package enum RestorePhase: String, Sendable, Codable, CaseIterable {
    case verifying, extracting, restoring
    /// The remains of a failed attempt are being deleted, so that two copies never run.
    case cleaningUp
    case running, startingOver, failed
}

/// The class of a failed step, which determines what is tried next.
package enum RestoreProblem: Sendable, Codable, Equatable {
    /// The images are corrupt: mark them, and fall back to the previous generation.
    case damaged(reason: String)
    /// CRIU or the runtime failed: retry, and then fall back to the previous generation.
    case refused(reason: String)
    /// The node lacks space or permission: fail without a fallback, so that a transient problem loses no progress.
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
    case verify(CheckpointGeneration)
    /// Extract and verify the images and the writable layer; answered by `extracted`.
    case extract(CheckpointGeneration)
    /// Run CRIU without a CPU limit; answered by `restored`.
    case restore(CheckpointGeneration)
    /// Put the CPU limit of the job on the new container.
    case restoreQuota
    /// Mark the generation as damaged in the store and the catalog.
    case markDamaged(CheckpointGeneration, reason: String)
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
    /// The container runs from this checkpoint, and the job's CPU time must be rolled back to its `ledger`.
    case running(CheckpointRecord, skippedCheckpoints: [SkippedCheckpoint])
    /// No generation could be restored; the job starts from the beginning.
    case startOver(skippedCheckpoints: [SkippedCheckpoint])
    /// The job is unchanged, and the reason names the remedy.
    case failed(reason: String, skippedCheckpoints: [SkippedCheckpoint])

    /// A generation that was not restored, and why.
    package struct SkippedCheckpoint: Sendable, Codable, Equatable {
        package var generation: CheckpointGeneration
        /// The error of the generation's last attempt.
        package var reason: String
        package init(generation: CheckpointGeneration, reason: String) {
            self.generation = generation
            self.reason = reason
        }
    }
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

/// The state machine of a restore, which falls back from the newest generation to older ones, and then to a fresh
/// start.
///
/// The invariant is that no attempt begins until the previous attempt's container is known to be gone.
package struct RestoreOperation: Sendable {
    private enum State: Sendable {
        case verifying(at: Int)
        case extracting(at: Int)
        case restoring(at: Int, attempt: Int)
        case cleaningUp(then: NextAction, attempts: Int)
        case running
        case startingOver
        case failed
    }

    private enum NextAction: Sendable {
        case retry(at: Int, attempt: Int)
        case candidate(at: Int)
        case fail(reason: String)
    }

    package let request: RestoreRequest
    /// When `tick` must be called next, or nil once the operation has finished.
    package private(set) var deadline: ContinuousClock.Instant?
    private let limits: RestoreLimits
    private var state: State
    private var attempt = 1
    private var skippedCheckpoints: [RestoreOutcome.SkippedCheckpoint] = []
    private var effects: [RestoreEffect] = []

    package init(_ request: RestoreRequest, limits: RestoreLimits = RestoreLimits(), now: ContinuousClock.Instant) {
        self.request = request
        self.limits = limits
        state = .verifying(at: 0)
        begin(at: 0, attempt: 1, now: now)
    }

    /// The current phase.
    package var phase: RestorePhase {
        switch state {
        case .verifying: .verifying
        case .extracting: .extracting
        case .restoring: .restoring
        case .cleaningUp: .cleaningUp
        case .running: .running
        case .startingOver: .startingOver
        case .failed: .failed
        }
    }

    /// The checkpoint that is being tried.
    package var candidate: CheckpointRecord? {
        switch state {
        case .verifying(let at), .extracting(let at), .restoring(let at, _): request.candidates[at]
        case .cleaningUp, .running, .startingOver, .failed: nil
        }
    }

    /// Whether the operation has reached a final state.
    package var isFinished: Bool { phase == .running || phase == .startingOver || phase == .failed }

    /// Removes and returns the pending effects, in the order in which to execute them.
    package mutating func drainEffects() -> [RestoreEffect] {
        defer { effects = [] }
        return effects
    }

    /// Advances the state machine with an event.
    package mutating func receive(_ event: RestoreEvent, now: ContinuousClock.Instant) {
        switch (state, event) {
        case (.verifying(let at), .verified):
            state = .extracting(at: at)
            deadline = now + limits.extract + limits.extractPerGibibyte * gibibytes(at)
            effects.append(.extract(request.candidates[at].generation))
        case (.extracting(let at), .extracted):
            state = .restoring(at: at, attempt: attempt)
            deadline = now + limits.restore + limits.restorePerGibibyte * gibibytes(at)
            effects.append(.restore(request.candidates[at].generation))
        case (.restoring(let at, _), .restored):
            state = .running
            deadline = nil
            effects += [
                .restoreQuota, .removeWorkFiles,
                .finished(.running(request.candidates[at], skippedCheckpoints: skippedCheckpoints)),
            ]
        case (.cleaningUp(let next, _), .cleanedUp):
            proceed(next, now: now)
        case (.cleaningUp, .failed(.cleaningUp, _)):
            deadline = now + .milliseconds(500)
        case (_, .failed(let failed, let problem)) where failed == phase:
            stepFailed(problem, now: now)
        case (_, .cancelled(let reason)) where !isFinished:
            cleanUp(then: .fail(reason: reason), now: now)
        default:
            break
        }
    }

    /// Handles the current phase's timeout, if it has expired.
    package mutating func tick(now: ContinuousClock.Instant) {
        guard let deadline, now >= deadline else { return }
        switch state {
        case .verifying:
            stepFailed(.unavailable(reason: "verifying the images took longer than \(limits.verify.text)"), now: now)
        case .extracting:
            stepFailed(.unavailable(reason: "extracting the images took too long; is the disk busy?"), now: now)
        case .restoring:
            // A timeout may only mean a busy machine, so it never causes a fallback to an older generation.
            let reason = "CRIU timed out; is the machine busy?"
            let isLast = attempt >= limits.attemptsPerGeneration
            stepFailed(isLast ? .unavailable(reason: reason) : .refused(reason: reason), now: now)
        case .cleaningUp(let next, let attempts):
            state = .cleaningUp(then: next, attempts: attempts + 1)
            effects.append(.cleanUp)
            if attempts == 2 {
                effects.append(
                    .warn("Cleanup after the failed restore of job \(request.job) did not finish in 2 attempts.")
                )
            }
            self.deadline = now + limits.cleanupAttempt
        case .running, .startingOver, .failed:
            self.deadline = nil
        }
    }

    private mutating func stepFailed(_ problem: RestoreProblem, now: ContinuousClock.Instant) {
        let at: Int
        switch state {
        case .verifying(let index), .extracting(let index), .restoring(let index, _): at = index
        case .cleaningUp, .running, .startingOver, .failed: return
        }
        let generation = request.candidates[at].generation
        switch problem {
        case .damaged(let reason):
            effects.append(.markDamaged(generation, reason: reason))
            skippedCheckpoints.append(RestoreOutcome.SkippedCheckpoint(generation: generation, reason: reason))
            cleanUp(then: .candidate(at: at + 1), now: now)
        case .refused(let reason):
            if attempt < limits.attemptsPerGeneration {
                cleanUp(then: .retry(at: at, attempt: attempt + 1), now: now)
            } else {
                skippedCheckpoints.append(RestoreOutcome.SkippedCheckpoint(generation: generation, reason: reason))
                cleanUp(then: .candidate(at: at + 1), now: now)
            }
        case .unavailable(let reason):
            cleanUp(then: .fail(reason: reason), now: now)
        }
    }

    private mutating func cleanUp(then next: NextAction, now: ContinuousClock.Instant) {
        // A cancellation during the clean-up changes only what follows it.
        if case .cleaningUp(_, let attempts) = state {
            state = .cleaningUp(then: next, attempts: attempts)
            return
        }
        state = .cleaningUp(then: next, attempts: 1)
        deadline = now + limits.cleanupAttempt
        effects.append(.cleanUp)
    }

    private mutating func proceed(_ next: NextAction, now: ContinuousClock.Instant) {
        switch next {
        case .retry(let at, let attempt): begin(at: at, attempt: attempt, now: now)
        case .candidate(let at): begin(at: at, attempt: 1, now: now)
        case .fail(let reason): fail(reason)
        }
    }

    private mutating func begin(at index: Int, attempt: Int, now: ContinuousClock.Instant) {
        guard index < request.candidates.count else {
            if request.fallsBackToRestart {
                state = .startingOver
                deadline = nil
                effects.append(.finished(.startOver(skippedCheckpoints: skippedCheckpoints)))
            } else {
                fail(
                    request.candidates.isEmpty
                        ? "there is no good checkpoint to restore"
                        : "none of the \(request.candidates.count) checkpoints could be restored"
                )
            }
            return
        }
        self.attempt = attempt
        state = .verifying(at: index)
        deadline = now + limits.verify
        effects.append(.verify(request.candidates[index].generation))
    }

    private mutating func fail(_ reason: String) {
        state = .failed
        deadline = nil
        effects.append(.finished(.failed(reason: reason, skippedCheckpoints: skippedCheckpoints)))
    }

    private func gibibytes(_ index: Int) -> Int {
        Int((max(0, request.candidates[index].rawBytes.rawValue) + (1 << 30) - 1) >> 30)
    }
}
