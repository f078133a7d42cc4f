import Checkpointing
import JobModel
import Copies
import FileJournal
import Logging
import ResourceSamples

/// Performs the I/O of one checkpoint for its core, the state machine `CheckpointOperation`.
///
/// The core emits effects such as freeze, dump and thaw. The shell runs them in order, and returns each result as an
/// event.
actor CheckpointShell {
    private var core: CheckpointOperation
    private let subject: CheckpointSubject
    private let host: any CheckpointHost
    private let checkpointStore: any CheckpointStore
    private let logger: Logger
    private let now: @Sendable () -> Timestamp
    private let events = OperationEvents<CheckpointEvent>()
    private let onFreeze: @Sendable (Bool) async -> Void
    private let onGrowing: @Sendable () -> Void
    private let onRecord: @Sendable (CheckpointRecord) async -> Void

    private var earlyDump: EarlyDump<Void>?
    private var folders: CheckpointFolders?
    private var hasLayer = false
    private var takenAt: Timestamp?
    private var cpuTimeAtFreeze: Duration = .zero
    private var currentTask: Task<Void, Never>?
    private var outcome: CheckpointOutcome?

    private struct ProcessWasKilled: Error, CustomStringConvertible {
        let description = "one of its processes was killed for lack of memory (OOM)"
    }

    /// The container to checkpoint.
    struct CheckpointSubject: Sendable {
        var key: ContainerKey
        var specification: JobSpecification
        var cpuLimit: VCPUCount?
        /// The CPU time of the job's earlier containers.
        var earlierCPUTime: Duration
        /// The first segment of the file journal that the job's oldest checkpoint needs.
        ///
        /// The journal records writes to mounted files, so that a restore can roll them back.
        var oldestSegment: SegmentID?
    }

    /// Creates a shell with its callbacks.
    ///
    /// `onFreeze` is called after each freeze and thaw. `onGrowing` is called once other nodes can start to copy the
    /// files. `onRecord` adds the completed checkpoint to the catalog.
    init(
        _ request: CheckpointRequest,
        of subject: CheckpointSubject,
        limits: CheckpointTimeouts,
        host: any CheckpointHost,
        checkpointStore: any CheckpointStore,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp,
        onFreeze: @escaping @Sendable (Bool) async -> Void,
        onGrowing: @escaping @Sendable () -> Void = {},
        onRecord: @escaping @Sendable (CheckpointRecord) async -> Void
    ) {
        core = CheckpointOperation(request, timeouts: limits, now: .now)
        self.subject = subject
        self.host = host
        self.checkpointStore = checkpointStore
        self.logger = logger
        self.now = now
        self.onFreeze = onFreeze
        self.onGrowing = onGrowing
        self.onRecord = onRecord
    }

    /// Tells the core that the container is gone.
    nonisolated func containerEnded() { events.send(.containerEnded) }

    /// Aborts the checkpoint if that is still possible; the container is then thawed.
    nonisolated func abort(_ reason: String) { events.send(.cancelled(reason: reason)) }

    /// Runs the checkpoint to its end.
    func run() async -> CheckpointOutcome {
        await events.drive(deadline: { await self.core.deadline }) { event in await self.advance(event) }
        return outcome
            ?? .failed(
                CheckpointFailure(
                    cause: .cancelled,
                    phase: core.phase,
                    generation: core.request.generation,
                    reason: "the agent stops"
                )
            )
    }

    /// Passes an event, or else a timer tick, to the core and runs its effects; returns true when it has finished.
    private func advance(_ event: CheckpointEvent?) async -> Bool {
        if let event { core.receive(event, now: .now) } else { core.tick(now: .now) }
        for effect in core.drainEffects() { await perform(effect) }
        return outcome != nil
    }

    private func perform(_ effect: CheckpointEffect) async {
        let key = subject.key
        switch effect {
        case .prepare:
            begin(.requested, then: .prepared) { [self, request = core.request] in
                // Check the store first, so that the job is not frozen in vain.
                if let diskProblem = await checkpointStore.mountProblem() {
                    throw CopyProblem.unavailable(reason: diskProblem)
                }
                if request.stopsContainer { try await host.endSSHConnections(of: key) }
                await keep(try await host.prepareCheckpoint(key, specification: subject.specification))
            }
        case .freeze:
            let earlyDump = EarlyDump { [host, folders, subject] whenReady in
                guard let folders else { throw CancellationError() }
                try await host.dump(key, into: folders, specification: subject.specification, whenReady: whenReady)
            }
            self.earlyDump = earlyDump
            begin(.freezing, then: .frozen) { [self] in
                try await earlyDump.waitUntilReady()
                try await host.freeze(key)
                await didFreeze()
                // A job that is continued from this checkpoint would complete without the killed process's work.
                if subject.specification.failsOnOOM, host.sample(key)?.memoryKills ?? 0 > 0 { throw ProcessWasKilled() }
            }
        case .liftQuota:
            do { try host.setCPULimit(nil, of: key) } catch { warn("checkpoint.quota.lift.failed", error) }
        case .dump:
            begin(.dumping, then: .dumped) { [earlyDump] in try await earlyDump?.finish() }
        case .captureLayer:
            begin(.capturingLayer, then: .layerCaptured) { [self, request = core.request] in
                guard let folders = await folders else { throw CancellationError() }
                // Record the files after the dump, since CRIU lets system calls finish that the freeze interrupted.
                try await host.abilities.fileRollback?.recordFiles(
                    of: key,
                    as: .checkpoint(request.generation.rawValue, of: key.incarnation.rawValue),
                    oldest: subject.oldestSegment,
                    stops: request.stopsContainer,
                    in: folders.images
                )
                await keep(hasLayer: try await host.captureLayer(key, into: folders))
            }
        case .restoreQuota:
            do { try host.setCPULimit(subject.cpuLimit, of: key) } catch { warn("checkpoint.quota.failed", error) }
        case .thaw:
            begin(core.phase, then: .thawed) { [self] in
                try await host.thaw(key)
                await onFreeze(false)
            }
        case .compress(let frozen, let elapsed):
            let moment = CheckpointTimes(
                takenAt: takenAt ?? now(),
                cpuTime: cpuTimeAtFreeze,
                freezeDuration: frozen,
                elapsed: elapsed
            )
            compress(moment)
        case .record(let stored): await onRecord(stored)
        case .stop where subject.specification.type.isCoscheduled:
            // A member of a multi-node job stays frozen, because no member may end until all have stored checkpoints.
            events.send(.stopped)
        case .stop:
            begin(.stopping, then: .stopped) { [self] in try await host.stop(key, grace: .zero) }
        case .cancelDump, .cancelCompression:
            currentTask?.cancel()
            await currentTask?.value
            await earlyDump.take()?.cancel()
        case .removeWorkFiles:
            if let folders { await host.removeFolders(folders) }
        case .warn(let text): logger.warning("checkpoint.warning", metadata: ["job": "\(key.job)", "text": "\(text)"])
        case .finished(let end): outcome = end
        }
    }

    private func compress(_ moment: CheckpointTimes) {
        let request = core.request
        currentTask = Task(name: "checkpoint.compressing") { [self] in
            do {
                guard let folders else { throw CancellationError() }
                let stored = try await checkpointStore.store(
                    request,
                    folders: folders,
                    hasLayer: hasLayer,
                    moment: moment,
                    onGrowing: onGrowing
                )
                events.send(.stored(stored))
            } catch {
                events.send(.failed(during: .compressing, reason: "\(error)"))
            }
        }
    }

    /// Runs a slow step in the background, and sends its result to the core as an event.
    private func begin(
        _ phase: CheckpointPhase,
        then event: CheckpointEvent,
        _ body: @escaping @Sendable () async throws -> Void
    ) {
        currentTask = Task(name: "checkpoint.\(phase.rawValue)") { [events] in
            do {
                try await body()
                events.send(event)
            } catch {
                events.send(.failed(during: phase, reason: "\(error)"))
            }
        }
    }

    private func keep(_ newFolders: CheckpointFolders) { folders = newFolders }
    private func keep(hasLayer captured: Bool) { hasLayer = captured }

    private func didFreeze() async {
        takenAt = now()
        cpuTimeAtFreeze = subject.earlierCPUTime + (host.sample(subject.key)?.cpuTime ?? .zero)
        await onFreeze(true)
    }

    private func warn(_ message: Logger.Message, _ error: any Error) {
        logger.warning(message, metadata: ["job": "\(subject.key.job)", "error": "\(error)"])
    }
}
