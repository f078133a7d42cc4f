import Checkpointing
import JobModel
import ClusterState
import struct Containers.BufferedFrames
import Copies
import ImageStore
import Logging
import ResourceSamples

/// Performs the I/O of a migration's source for its core, the state machine `MigrationSourceOperation`.
///
/// The core emits effects such as freeze, dump and hand over. The shell runs them in order, and returns each result as
/// an event.
actor MigrationSourceShell {
    /// The container to migrate.
    struct Subject: Sendable {
        var key: ContainerKey
        var specification: JobSpecification
        var cpuLimit: VCPUCount?
        /// The destination node; nil if a previous agent began the migration and the local state does not show it.
        var destination: NodeID?
    }

    /// The source's proposals to the replicated log; each is retried until its outcome is known.
    struct Proposals: Sendable {
        var handOver: @Sendable (Migration.Handover) async -> MigrationVerdict
        /// Finds out through the log whether a previous agent has handed the job over.
        var resolveOwner: @Sendable () async -> MigrationVerdict
        /// Kills the container to release its file locks; false if the destination must not restore the job.
        var releaseLocks: @Sendable () async -> Bool
        /// Keeps the dump if a rollback needs it, and returns whether it did.
        var keepDump: @Sendable () async -> Bool
        var abort: @Sendable (String) async -> Void
    }

    private enum Event: Sendable {
        case core(MigrationSourceEvent)
        case state(MigrationVerdict)
    }

    private var core: MigrationSourceOperation
    private let subject: Subject
    private let proposals: Proposals
    private let host: any MigrationHost
    private let endpoint: MigrationEndpoint
    private let logger: Logger
    private let now: @Sendable () -> Timestamp
    private let onFreeze: @Sendable (Bool) async -> Void
    private let events = OperationEvents<Event>()

    private var earlyDump: EarlyDump<(any FrozenPageSource)?>?
    private var folders: CheckpointFolders?
    private var dump: DumpReader?
    /// The memory that a lazy dump has left in the container.
    private var memory: (any FrozenPageSource)?
    private var frozenAt: Timestamp?
    private var consumedCPUTime: Duration?
    private var currentTask: Task<Void, Never>?
    private var lockRelease: Task<Bool, Never>?
    private var outcome: MigrationSourceOutcome?
    /// The frames that were taken for the destination; the container gets them back after an abort.
    private var handedOverFrames = BufferedFrames()

    /// `onFreeze` is called after each freeze and thaw.
    init(
        _ core: MigrationSourceOperation,
        of subject: Subject,
        proposals: Proposals,
        host: any MigrationHost,
        endpoint: MigrationEndpoint,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp,
        onFreeze: @escaping @Sendable (Bool) async -> Void
    ) {
        self.core = core
        self.subject = subject
        self.proposals = proposals
        self.host = host
        self.endpoint = endpoint
        self.logger = logger
        self.now = now
        self.onFreeze = onFreeze
    }

    private var endpointKey: MigrationEndpoint.Key {
        MigrationEndpoint.Key(job: subject.key.job, number: core.request.number)
    }

    /// Tells the core that the container is gone.
    nonisolated func containerEnded() { events.send(.core(.containerEnded)) }

    /// Aborts the migration if that is still possible; the container is then thawed.
    nonisolated func abort(_ reason: String) { events.send(.core(.cancelled(reason: reason))) }

    /// Tells the core which node owns the job according to the state.
    nonisolated func stateChanged(_ verdict: MigrationVerdict) { events.send(.state(verdict)) }

    /// Tells the core that the destination's container runs.
    nonisolated func destinationStarted() { events.send(.core(.destinationRuns)) }

    /// Whether an agent exit would now leave the container frozen, or lose memory that the destination needs.
    var blocksAgentExit: Bool {
        switch core.phase {
        case .freezing, .dumping, .capturingLayer, .thawing: true
        // A restarted agent can serve the dump again, but not the memory that a lazy (post-copy) dump has left out.
        case .handingOver, .holding: memory != nil
        case .preparing, .givingUp, .releasing, .finished: false
        }
    }

    /// Runs the source's side to its end.
    func run() async -> MigrationSourceOutcome {
        if core.request.hasAddress { endpoint.frames.expect(endpointKey) }
        await events.drive(deadline: { await self.core.deadline }) { event in await self.advance(event) }
        // Wait for the last step, so that a late thaw cannot disturb the next migration.
        await currentTask?.value
        endpoint.withdraw(endpointKey)
        _ = await endpoint.frames.withdraw(endpointKey)
        return outcome ?? .keptRunning(reason: "the agent stops")
    }

    private func advance(_ event: Event?) async -> Bool {
        switch event {
        case .core(let event): core.receive(event, now: .now)
        case .state(let verdict):
            // Act on a state change only after the hand-over. Until then, the core waits for its proposal's outcome.
            if core.phase == .holding { deliver(verdict, known: "the migration is over") }
        case nil: core.tick(now: .now)
        }
        while true {
            let effects = core.drainEffects()
            if effects.isEmpty { return outcome != nil }
            for effect in effects { await perform(effect) }
        }
    }

    private func deliver(_ verdict: MigrationVerdict, known reason: String) {
        switch verdict {
        case .handedOver: core.receive(.handedOver, now: .now)
        case .isOurs: core.receive(.ownershipRetained(reason: reason), now: .now)
        case .released: core.receive(.released, now: .now)
        case .undecided: break
        }
    }

    private func perform(_ effect: MigrationSourceEffect) async {
        let key = subject.key
        logger.debug("migration.source", metadata: ["container": "\(key)", "does": "\(effect)"])
        switch effect {
        case .prepare:
            begin(.preparing, then: .prepared) { [self] in
                _ = try await host.requireMigratableFiles(of: key)
                let isLazy = await core.request.usesPostCopy
                await keep(
                    try await host.prepareMigration(key, specification: subject.specification, isLazy: isLazy)
                )
            }
        case .freeze:
            let earlyDump = beginDump()
            begin(.freezing) { [self] in
                try await earlyDump.waitUntilReady()
                try await host.freeze(key)
                await didFreeze()
                let hasLocks = try await host.requireMigratableFiles(of: key)
                return hasLocks ? .frozenWithLocks : .frozen
            }
        case .liftQuota:
            do { try host.setCPULimit(nil, of: key) } catch { warn("migration.quota.lift.failed", error) }
        case .dump:
            begin(.dumping, then: .dumped) { [self, earlyDump] in
                if let held = try await earlyDump?.finish() { await keep(held) }
            }
        case .captureLayer:
            begin(.capturingLayer, then: .layerCaptured) { [self] in
                guard let folders = await folders else { throw CancellationError() }
                _ = try await host.captureLayer(key, into: folders)
                try await host.flushMounts(of: key, folders)
                try await open()
            }
        case .mark:
            let number = core.request.number
            begin(.capturingLayer, then: .markerWritten) { [self] in
                guard let folders = await folders else { throw CancellationError() }
                try host.markRetained(folders, migration: number)
            }
        case .serve: serve()
        case .stopServing:
            endpoint.withdraw(endpointKey)
            handedOverFrames = await endpoint.frames.withdraw(endpointKey)
        case .offerNetwork:
            if let destination = subject.destination {
                endpoint.frames.offer(endpointKey, to: destination) { [host] in
                    try await host.abilities.network?.handOverNetwork(key) ?? BufferedFrames()
                }
            }
        case .leaveNetwork: endpoint.frames.releaseAddress(endpointKey)
        case .takeNetworkBack:
            do {
                try await host.abilities.network?.announce(key)
                try await host.abilities.network?.inject(handedOverFrames, into: key)
            } catch { warn("migration.network.failed", error) }
        case .handOver(let downtime):
            let handover = Migration.Handover(
                frozen: frozenAt ?? now(),
                downtime: downtime,
                bytes: (dump?.bytes ?? .zero) + (memory?.byteCount ?? .zero),
                isLazy: core.request.usesPostCopy,
                consumed: consumedCPUTime
            )
            propose("it was refused") { [host] in
                // The restored container can send before the destination fetches the frames.
                await host.abilities.network?.forgetTranslations(key)
                return await $0.handOver(handover)
            }
        case .resolveOwner: propose("the agent was restarted") { await $0.resolveOwner() }
        case .giveUp(let reason):
            let proposals = proposals
            currentTask = Task(name: "migration.give-up") { [events, currentTask] in
                await currentTask?.value
                await proposals.abort(reason)
                events.send(.core(.ownershipRetained(reason: reason)))
            }
        case .restoreQuota:
            do { try host.setCPULimit(subject.cpuLimit, of: key) } catch { warn("migration.quota.failed", error) }
        case .thaw:
            begin(core.phase, then: .thawed) { [self] in
                await takeMemory()?.abort()
                try await host.thaw(key)
                await onFreeze(false)
            }
        case .stop:
            begin(.releasing, then: .stopped) { [self] in
                do { try await takeMemory()?.complete() } catch { await warn("migration.memory.release.failed", error) }
                try await host.stop(key, grace: .zero)
            }
        case .cancelDump:
            currentTask?.cancel()
            await currentTask?.value
            await earlyDump.take()?.cancel()
        case .removeWorkFiles:
            dump = nil
            if await proposals.keepDump() { break }
            // After an agent restart, `folders` is set only once the dump was served.
            if let folders = folders ?? host.retainedFolders(key) { await host.removeFolders(folders) }
        case .warn(let text): logger.warning("migration.warning", metadata: ["job": "\(key.job)", "text": "\(text)"])
        case .finished(let end): outcome = end
        }
    }

    private func beginDump() -> EarlyDump<(any FrozenPageSource)?> {
        let key = subject.key
        let job = subject.specification
        let isLazy = core.request.usesPostCopy
        let newDump = EarlyDump { [host, folders] whenReady -> (any FrozenPageSource)? in
            guard let folders else { throw CancellationError() }
            if isLazy { return try await host.dumpLazily(key, into: folders, specification: job, whenReady: whenReady) }
            try await host.dump(key, into: folders, specification: job, whenReady: whenReady)
            return nil
        }
        earlyDump = newDump
        return newDump
    }

    /// Offers the dump to the destination; after an agent restart it is reopened first.
    private func serve() {
        if dump == nil, let held = host.retainedFolders(subject.key) {
            folders = held
            // The agent's restart has ended its access to the memory that the dump omits, so requests must fail at
            // once.
            if host.lacksMemory(held) { return endpoint.withdraw(endpointKey) }
            do { try open() } catch { warn("migration.dump.unreadable", error) }
        }
        guard let dump else { return }
        guard host.retainedDumpsWithLocks().contains(subject.key) else {
            return endpoint.offer(dump, memory: memory, endpointKey)
        }
        // Locks can be released only after the hand-over, which is followed by another `serve`.
        guard core.phase == .holding else { return }
        endpoint.offer(dump, memory: memory, endpointKey) { [weak self] in await self?.releaseLocks() ?? false }
    }

    /// Releases the locks only once, even if the destination asks again or disconnects.
    private func releaseLocks() async -> Bool {
        let task = lockRelease ?? Task(name: "migration.locks") { [proposals] in await proposals.releaseLocks() }
        lockRelease = task
        if await task.value { return true }
        endpoint.withdraw(endpointKey)
        return false
    }

    private func open() throws {
        guard let folders else { return }
        let layer = host.hasLayer(folders) ? folders.layer : nil
        dump = try DumpReader(imagesFolder: folders.images, layerArchive: layer)
    }

    private func propose(_ reason: String, _ body: @escaping @Sendable (Proposals) async -> MigrationVerdict) {
        let proposals = proposals
        currentTask = Task(name: "migration.ask") { [events, currentTask] in
            await currentTask?.value
            switch await body(proposals) {
            case .handedOver: events.send(.core(.handedOver))
            case .isOurs: events.send(.core(.ownershipRetained(reason: reason)))
            case .released: events.send(.core(.released))
            // The agent is stopping. After its restart, it finds out which node owns the job.
            case .undecided: break
            }
        }
    }

    /// Runs a slow step after the previous one, and sends its result to the core as an event.
    private func begin(
        _ phase: MigrationSourcePhase,
        then event: MigrationSourceEvent,
        _ body: @escaping @Sendable () async throws -> Void
    ) {
        begin(phase) {
            try await body()
            return event
        }
    }

    private func begin(
        _ phase: MigrationSourcePhase,
        _ body: @escaping @Sendable () async throws -> MigrationSourceEvent
    ) {
        currentTask = Task(name: "migration.\(phase.rawValue)") { [events, currentTask] in
            await currentTask?.value
            do {
                events.send(.core(try await body()))
            } catch {
                events.send(.core(.failed(during: phase, reason: "\(error)")))
            }
        }
    }

    private func keep(_ newFolders: CheckpointFolders) { folders = newFolders }
    private func keep(_ held: any FrozenPageSource) { memory = held }

    private func takeMemory() -> (any FrozenPageSource)? {
        defer { memory = nil }
        return memory
    }

    private func didFreeze() async {
        frozenAt = now()
        consumedCPUTime = host.sample(subject.key)?.cpuTime
        await onFreeze(true)
    }

    private func warn(_ message: Logger.Message, _ error: any Error) {
        logger.warning(message, metadata: ["job": "\(subject.key.job)", "error": "\(error)"])
    }
}
