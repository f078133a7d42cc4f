package import ClusterModel

/// The timeouts on the destination of a migration.
package struct MigrationDestinationTimeouts: Sendable, Equatable {
    /// How long the source may send nothing once the job is handed over.
    package var stall: Duration = .seconds(20)
    /// The delay before an unreachable source is retried.
    package var fetchRetryDelay: Duration = .milliseconds(200)
    /// The fixed part of the timeout for CRIU's restore.
    package var restore: Duration = .seconds(30)
    /// Added to `restore` for each GiB; default 20 s.
    package var restorePerGibibyte: Duration = .seconds(20)
    /// For fetching the packets that the source buffered; if that fails, the container's peers must retransmit them.
    package var fetchPackets: Duration = .seconds(2)
    /// For one attempt to connect the container to the network.
    package var connectAttempt: Duration = .seconds(5)
    /// For one attempt to clean up after a failed restore, which is retried indefinitely.
    package var cleanupAttempt: Duration = .seconds(5)
    package init() {}
}

/// The phase of a migration on its destination.
package enum MigrationDestinationPhase: String, Sendable, Codable, CaseIterable {
    /// The image files are being fetched.
    case fetching
    /// The files have arrived, but the hand-over is not committed yet.
    case awaiting
    case restoring
    /// The container runs, and is given the packets buffered at the source and then those buffered here.
    case connecting
    /// The container's start is being reported to the replicated state.
    case announcing
    /// The end of the migration is being reported.
    case concluding
    /// The remains of a failed attempt are being deleted, so that two copies never run.
    case cleaningUp
    /// The failure is being reported, after the cleanup.
    case failing
    /// The container is being killed, because the job no longer belongs to this node.
    case stopping
    case finished
}

/// An I/O step that the caller of a ``MigrationDestinationOperation`` must execute, and the events that answer it.
package enum MigrationDestinationEffect: Sendable, Equatable {
    /// Fetch the files, resuming after the last received byte; answered by `progressed` and `fetched`.
    case fetch
    /// Cancel the request to the source, and wait until it has ended.
    case cancelFetch
    /// Run CRIU without a CPU limit, and buffer the container's incoming packets; answered by `restored`.
    ///
    /// With post-copy, memory is fetched when it is first touched.
    case restore
    /// Fetch and deliver the packets that the source buffered; answered by `packetsFetched`.
    ///
    /// The source then stops handling the container's IP address.
    case fetchPackets
    /// Announce the address, deliver the packets buffered here and stop buffering; answered by `connected`.
    case connect
    /// Apply the job's CPU limit to the new container.
    case restoreQuota
    /// Propose to the Raft log that the container runs here, retrying until the answer is `accepted` or `refused`.
    case announce
    /// Propose that the source is no longer needed, retrying until the answer is `accepted`.
    case conclude
    /// Disconnect the address, kill the attempt's processes, and delete its container and files; answered by
    /// `cleanedUp`.
    case cleanUp
    /// Propose a refusal if the job was not handed over yet, and otherwise a failure; answered by `accepted`.
    case reportFailure(reason: String)
    /// Disconnect the address and kill the container; answered by `stopped`.
    case stop
    /// Delete the fetched files.
    case removeWorkFiles
    /// Warn the operator; the operation continues.
    case warn(String)
    /// The final effect, which reports the outcome.
    case finished(MigrationDestinationOutcome)
}

/// How a migration ended on its destination.
package enum MigrationDestinationOutcome: Sendable, Equatable {
    /// The container runs here; with post-copy, the caller reports when the remaining memory has arrived.
    case running
    /// The migration failed, and left nothing on this node.
    case failed(reason: String)
}

/// An input to a ``MigrationDestinationOperation``.
package enum MigrationDestinationEvent: Sendable, Equatable {
    /// More data has arrived.
    case progressed
    /// All files have arrived and are verified.
    case fetched(bytes: ByteCount)
    /// The hand-over is committed, so only this node may run the job; `isLazy` means post-copy.
    case handedOver(isLazy: Bool)
    /// The replicated state shows that this migration has ended or was aborted.
    case withdrawn(reason: String)
    case restored
    case packetsFetched
    case connected
    /// The proposal was applied.
    case accepted
    /// The proposal was superseded, so the container may not run here.
    case refused
    case cleanedUp
    case stopped
    /// The source node was declared lost.
    case sourceLost
    /// The step of this phase failed; `isFinal` means that a retry cannot help.
    case failed(during: MigrationDestinationPhase, reason: String, isFinal: Bool)
    /// A request to abort, which is ignored if it comes too late.
    case cancelled(reason: String)
}

/// The state machine of a migration's destination: fetch the images, restore, connect and report.
///
/// Like ``MigrationSourceOperation``, it does no I/O. The hand-over is the Raft log entry that transfers ownership of
/// the job to this node. Two invariants keep the job from running twice: nothing is restored before the hand-over is
/// committed, and a failure is reported only after the attempt is cleaned up.
package struct MigrationDestinationOperation: Sendable {
    package private(set) var phase: MigrationDestinationPhase
    /// When `tick` must be called next, or nil if the current phase has no timeout.
    package private(set) var deadline: ContinuousClock.Instant?
    /// The size of the fetched files.
    package private(set) var bytes: ByteCount = .zero
    private var usesPostCopy: Bool
    private let hasAddress: Bool
    private let timeouts: MigrationDestinationTimeouts
    private var isHandedOver: Bool
    private var isFetchPaused = false
    /// The number of attempts to connect.
    private var attempts = 0
    private var lastProgress: ContinuousClock.Instant
    private var reason = ""
    private var effects: [MigrationDestinationEffect] = [.fetch]

    /// Starts by fetching the images.
    ///
    /// `isHandedOver` is true if the hand-over is already committed, as after an agent restart. `usesPostCopy` selects
    /// post-copy. `hasAddress` means that the container has its own IP address, whose connections migrate with it.
    package init(
        isHandedOver: Bool,
        usesPostCopy: Bool = false,
        hasAddress: Bool = false,
        timeouts: MigrationDestinationTimeouts = MigrationDestinationTimeouts(),
        now: ContinuousClock.Instant
    ) {
        self.isHandedOver = isHandedOver
        self.usesPostCopy = usesPostCopy
        self.hasAddress = hasAddress
        self.timeouts = timeouts
        phase = .fetching
        lastProgress = now
        deadline = isHandedOver ? now + timeouts.stall : nil
    }

    /// Whether the operation has reached a final state.
    package var isFinished: Bool { phase == .finished }

    /// Removes and returns the pending effects, in the order in which to execute them.
    package mutating func drainEffects() -> [MigrationDestinationEffect] {
        defer { effects = [] }
        return effects
    }

    /// Advances the state machine with an event.
    package mutating func receive(_ event: MigrationDestinationEvent, now: ContinuousClock.Instant) {
        switch (phase, event) {
        case (.fetching, .progressed):
            lastProgress = now
            if isHandedOver { deadline = now + timeouts.stall }
        case (.fetching, .fetched(let count)):
            bytes = count
            isFetchPaused = false
            if isHandedOver { restore(now: now) } else { enter(.awaiting, until: nil, []) }
        case (.fetching, .handedOver(let isPostCopy)) where !isHandedOver:
            isHandedOver = true
            usesPostCopy = isPostCopy
            lastProgress = now
            if !isFetchPaused { deadline = now + timeouts.stall }
        case (.awaiting, .handedOver(let isPostCopy)):
            isHandedOver = true
            usesPostCopy = isPostCopy
            restore(now: now)
        case (.restoring, .restored):
            effects.append(.restoreQuota)
            if hasAddress {
                enter(.connecting, until: now + timeouts.fetchPackets, [.fetchPackets])
            } else {
                enter(.announcing, until: nil, [.announce])
            }
        case (.connecting, .packetsFetched) where attempts == 0: connect(now: now)
        case (.connecting, .connected) where attempts > 0: enter(.announcing, until: nil, [.announce])
        case (.announcing, .accepted):
            effects.append(.removeWorkFiles)
            if usesPostCopy { finish(.running) } else { enter(.concluding, until: nil, [.conclude]) }
        case (.announcing, .refused):
            enter(.stopping, until: now + timeouts.cleanupAttempt, [.stop])
        case (.concluding, .accepted), (.concluding, .refused):
            finish(.running)
        case (.cleaningUp, .cleanedUp):
            enter(.failing, until: nil, [.reportFailure(reason: reason)])
        case (.failing, .accepted), (.failing, .refused):
            finish(.failed(reason: reason))
        case (.stopping, .stopped):
            effects.append(.removeWorkFiles)
            finish(.failed(reason: reason.isEmpty ? "the job no longer belongs to this node" : reason))
        case (.fetching, .sourceLost): abort("the source was lost before all data had arrived", now: now)
        case (.fetching, .withdrawn(let cause)), (.awaiting, .withdrawn(let cause)),
            (.restoring, .withdrawn(let cause)):
            abort(cause, now: now)
        case (_, .failed(let failed, let cause, let isFinal)) where failed == phase:
            stepFailed(cause, isFinal: isFinal, now: now)
        case (.fetching, .cancelled(let cause)), (.awaiting, .cancelled(let cause)),
            (.restoring, .cancelled(let cause)):
            abort(cause, now: now)
        default: break
        }
    }

    /// Handles the current phase's timeout, if it has expired.
    package mutating func tick(now: ContinuousClock.Instant) {
        guard let deadline, now >= deadline else { return }
        switch phase {
        case .fetching:
            if isHandedOver, now >= lastProgress + timeouts.stall {
                abort("nothing came from the source for \(timeouts.stall.text)", now: now)
            } else if isFetchPaused {
                isFetchPaused = false
                self.deadline = isHandedOver ? lastProgress + timeouts.stall : nil
                effects.append(.fetch)
            } else {
                self.deadline = isHandedOver ? lastProgress + timeouts.stall : nil
            }
        case .restoring: abort("CRIU timed out", now: now)
        case .connecting:
            if attempts == 0 { skipBufferedPackets("the source did not answer within \(timeouts.fetchPackets.text)") }
            connect(now: now)
        case .cleaningUp:
            effects.append(.cleanUp)
            self.deadline = now + timeouts.cleanupAttempt
        case .stopping:
            effects.append(.stop)
            self.deadline = now + timeouts.cleanupAttempt
        case .awaiting, .announcing, .concluding, .failing, .finished: self.deadline = nil
        }
    }

    private mutating func stepFailed(_ cause: String, isFinal: Bool, now: ContinuousClock.Instant) {
        switch phase {
        case .fetching where !isFinal && (!isHandedOver || now < lastProgress + timeouts.stall):
            isFetchPaused = true
            deadline = now + timeouts.fetchRetryDelay
        case .fetching, .restoring: abort(cause, now: now)
        case .connecting where attempts == 0:
            skipBufferedPackets(cause)
            connect(now: now)
        case .connecting: deadline = now + .milliseconds(200)
        case .cleaningUp, .stopping: deadline = now + .milliseconds(500)
        case .awaiting, .announcing, .concluding, .failing, .finished: break
        }
    }

    private mutating func restore(now: ContinuousClock.Instant) {
        let gibibytes = (max(0, bytes.rawValue) + (1 << 30) - 1) >> 30
        enter(.restoring, until: now + timeouts.restore + timeouts.restorePerGibibyte * Int(gibibytes), [.restore])
    }

    /// Continues without the source's buffered packets, which the peers will retransmit.
    private mutating func skipBufferedPackets(_ cause: String) {
        effects += [
            .cancelFetch,
            .warn("Packets that reached the source during the migration are lost, and must be retransmitted: \(cause)"),
        ]
    }

    /// Tries to connect the container; after five attempts it is reported as running anyway.
    private mutating func connect(now: ContinuousClock.Instant) {
        attempts += 1
        guard attempts <= 5 else {
            effects.append(.warn("The container's address is unreachable; check the bridge (`godwitd doctor`)."))
            return enter(.announcing, until: nil, [.announce])
        }
        deadline = now + timeouts.connectAttempt
        effects.append(.connect)
    }

    private mutating func abort(_ cause: String, now: ContinuousClock.Instant) {
        reason = cause
        enter(.cleaningUp, until: now + timeouts.cleanupAttempt, [.cancelFetch, .cleanUp])
    }

    private mutating func enter(
        _ next: MigrationDestinationPhase,
        until end: ContinuousClock.Instant?,
        _ added: [MigrationDestinationEffect]
    ) {
        phase = next
        deadline = end
        effects += added
    }

    private mutating func finish(_ outcome: MigrationDestinationOutcome) {
        enter(.finished, until: nil, [.finished(outcome)])
    }
}
