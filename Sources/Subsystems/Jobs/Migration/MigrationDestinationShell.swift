import Checkpointing
import JobModel
import LinuxSystem
import struct Containers.BufferedFrames
import Copies
import ImageStore
import Logging
import Transport

/// Performs the I/O for the state machine `MigrationDestinationOperation`, which is called the core here.
///
/// The core emits effects such as fetch, restore and connect. The shell runs them in order, and returns each result as
/// an event.
actor MigrationDestinationShell {
    /// The destination's proposals to the replicated log; each is retried until its outcome is known.
    struct Proposals: Sendable {
        /// Reports that the container runs; false if the state refuses the start.
        var reportRunning: @Sendable () async -> Bool
        /// Reports that the transfer is complete, and its size.
        var reportComplete: @Sendable (ByteCount) async -> Void
        /// Reports a failure; if the container has run even briefly, the source must not resume it.
        var reportFailure: @Sendable (_ reason: String, _ hasRun: Bool) async -> Void
    }

    private var core: MigrationDestinationOperation
    private let plan: ContainerPlan
    private let number: UInt64
    private let source: NodeID
    /// The local container whose dump is restored when a failed migration is rolled back to this node.
    private let localDump: ContainerKey?
    private let proposals: Proposals
    private let host: any MigrationHost
    private let link: any MigrationLink
    private let mayRun: @Sendable () -> Bool
    private let logger: Logger
    private let isLazy: @Sendable () async -> Bool
    private let onRunning: @Sendable (RemoteMemory?, _ sent: ByteCount) async -> Void
    private let events = OperationEvents<MigrationDestinationEvent>()

    private var folders: CheckpointFolders?
    private var writer: DumpWriter?
    private var preCopy: PreCopiedPages?
    /// The number of regions received, from which an interrupted fetch resumes.
    private var receivedRegionCount = 0
    private var transferredBytes: ByteCount = .zero
    private var lastProgress: ContinuousClock.Instant?
    private static let progressPeriod: Duration = .milliseconds(500)
    /// The memory that post-copy fetches after the container has resumed.
    private var memory: RemoteMemory?
    /// Whether the container has run here, if only for a moment.
    private var hasRun = false
    private var currentTask: Task<Void, Never>?
    private var outcome: MigrationDestinationOutcome?

    /// Creates a shell with its callbacks.
    ///
    /// `isLazy` asks the state whether the dump omits the memory. `onRunning` is called as soon as the container runs,
    /// with the memory that is still on the source.
    init(
        _ core: MigrationDestinationOperation,
        plan: ContainerPlan,
        migration number: UInt64,
        from source: NodeID,
        localDump: ContainerKey?,
        proposals: Proposals,
        host: any MigrationHost,
        link: any MigrationLink,
        mayRun: @escaping @Sendable () -> Bool,
        logger: Logger,
        isLazy: @escaping @Sendable () async -> Bool,
        onRunning: @escaping @Sendable (RemoteMemory?, _ sent: ByteCount) async -> Void
    ) {
        self.core = core
        self.localDump = localDump
        self.plan = plan
        self.number = number
        self.source = source
        self.proposals = proposals
        self.host = host
        self.link = link
        self.mayRun = mayRun
        self.logger = logger
        self.isLazy = isLazy
        self.onRunning = onRunning
    }

    /// Lets the dump refer to memory pages that were copied before the freeze (pre-copy); call it before ``run()``.
    func use(_ pages: PreCopiedPages?) {
        preCopy = pages
        transferredBytes = .bytes(Int64(pages?.sentBytes ?? 0))
    }

    /// Passes an external event to the core.
    nonisolated func send(_ event: MigrationDestinationEvent) { events.send(event) }

    /// Runs the destination's side to its end.
    func run() async -> MigrationDestinationOutcome {
        await events.drive(deadline: { await self.core.deadline }) { event in await self.advance(event) }
        await currentTask?.value
        if let folders { await host.removeFolders(folders) }
        return outcome ?? .failed(reason: "the agent stops")
    }

    private func advance(_ event: MigrationDestinationEvent?) async -> Bool {
        if let event { core.receive(event, now: .now) } else { core.tick(now: .now) }
        while true {
            let effects = core.drainEffects()
            if effects.isEmpty { return outcome != nil }
            for effect in effects { await perform(effect) }
        }
    }

    private func perform(_ effect: MigrationDestinationEffect) async {
        logger.debug("migration.destination", metadata: ["container": "\(plan.key)", "does": "\(effect)"])
        switch effect {
        case .fetch: fetch()
        case .cancelFetch:
            currentTask?.cancel()
            await currentTask?.value
        case .restore:
            begin(.restoring, then: .restored) { [self] in try await restore() }
        case .fetchPackets where localDump != nil: events.send(.packetsFetched)
        case .fetchPackets:
            begin(.connecting, then: .packetsFetched) { [self] in
                let request = MigrationRequest(job: plan.key.job, number: number)
                try await link.fetchFrames(request, from: source) { [host, logger, key = plan.key] held in
                    try await host.abilities.network?.inject(held, into: key)
                    logger.info(
                        "migration.frames",
                        metadata: [
                            "container": "\(key)", "frames": "\(held.frames.count)", "dropped": "\(held.droppedCount)",
                        ]
                    )
                }
            }
        case .connect:
            begin(.connecting, then: .connected) { [self] in
                try await host.abilities.network?.announce(plan.key)
                try await host.abilities.network?.unlockNetwork(plan.key)
            }
        case .restoreQuota:
            do { try host.setCPULimit(plan.cpuLimit, of: plan.key) } catch {
                logger.warning("migration.quota.failed", metadata: ["container": "\(plan.key)", "error": "\(error)"])
            }
        case .announce:
            propose { await $0.reportRunning() ? .accepted : .refused }
        case .conclude:
            let sent = transferredBytes
            propose {
                await $0.reportComplete(sent)
                return .accepted
            }
        case .reportFailure(let reason):
            let hasRun = hasRun
            propose {
                await $0.reportFailure(reason, hasRun)
                return .accepted
            }
        case .cleanUp:
            currentTask?.cancel()
            begin(.cleaningUp, then: .cleanedUp) { [self] in
                // After a failed restore there may be no container to disconnect.
                try? await host.abilities.network?.dropOutgoingFrames(plan.key)
                try await host.remove(plan.key)
                await removeFiles()
            }
        case .stop:
            begin(.stopping, then: .stopped) { [self] in
                await bestEffort("disconnect a container", of: plan.key) {
                    try await host.abilities.network?.dropOutgoingFrames(plan.key)
                }
                try await host.stop(plan.key, grace: .zero)
            }
        case .removeWorkFiles: await removeFiles()
        case .warn(let text):
            logger.warning("migration.warning", metadata: ["container": "\(plan.key)", "text": "\(text)"])
        case .finished(let end): outcome = end
        }
    }

    private func restore() async throws {
        guard mayRun() else { throw RestoreProblem.unavailable(reason: "the node has no lease") }
        guard let folders else { throw CancellationError() }
        let layer = host.hasLayer(folders) ? folders.layer : nil
        memory = await isLazy() ? try makeRemoteMemory(folders.images) : nil
        do { try await host.restore(plan, images: folders.images, layer: layer, pages: memory) } catch {
            hasRun = host.mayHaveRun(plan.key)
            memory?.close()
            throw error
        }
        hasRun = true
        await onRunning(memory, transferredBytes)
    }

    /// Prepares to fetch the pages that the dump omits, according to its page maps.
    private func makeRemoteMemory(_ images: String) throws -> RemoteMemory {
        if let blocker = host.postCopyBlocker { throw RestoreProblem.unavailable(reason: blocker) }
        let link = link
        let source = source
        return try RemoteMemory(try host.dumpedMemory(in: images), of: (plan.key.job, number)) { request in
            try await link.fetchPages(request, from: source)
        }
    }

    private func removeFiles() async {
        writer = nil
        preCopy = nil
        if let folders { await host.removeFolders(folders) }
        folders = nil
    }

    private func fetch() {
        if let localDump {
            folders = host.retainedFolders(localDump)
            guard let folders,
                let dump = try? DumpReader(
                    imagesFolder: folders.images,
                    layerArchive: host.hasLayer(folders) ? folders.layer : nil
                )
            else { return events.send(.failed(during: .fetching, reason: "its dump is gone", isFinal: true)) }
            return events.send(.fetched(bytes: dump.bytes))
        }
        currentTask = Task(name: "migration.fetch") { [currentTask] in
            await currentTask?.value
            do {
                let request = MigrationRequest(
                    job: plan.key.job,
                    number: number,
                    skip: receivedRegionCount,
                    preCopiedPages: preCopy?.count ?? 0
                )
                try await link.fetchMigration(request, from: source) { part in try await self.storePart(part) }
                preCopy = nil
                events.send(.fetched(bytes: fetchedBytes))
            } catch let error as ImageStoreError {
                // The pre-copy may have taken the space that the dump needs, so try once more without it.
                let isFinal = error.code != .damaged && preCopy == nil
                preCopy = nil
                events.send(.failed(during: .fetching, reason: "\(error)", isFinal: isFinal))
            } catch {
                // A lazy dump is lost when the source's agent restarts, so a retry cannot succeed.
                let isGone = (error as? RPCFailure)?.code == .notFound
                let isFinal = isGone ? await isLazy() : false
                events.send(.failed(during: .fetching, reason: "\(error)", isFinal: isFinal))
            }
        }
    }

    private var fetchedBytes: ByteCount {
        ByteCount(rawValue: writer?.files.reduce(0) { $0 + Int64(clamping: $1.size) } ?? 0)
    }

    private func storePart(_ part: MigrationPart) async throws {
        try Task.checkCancellation()
        if writer == nil, !part.files.isEmpty {
            let newFolders = try await host.makeRestoreFolders(plan.key)
            folders = newFolders
            writer = try DumpWriter(part.files, imagesFolder: newFolders.images, layerArchive: newFolders.layer)
        } else if !part.files.isEmpty, writer?.files != part.files {
            throw ImageStoreError(.unsuitable, "The source's dump changed while it was being fetched.")
        }
        if !part.pieces.isEmpty {
            guard let writer else { throw ImageStoreError(.damaged, "The source sent data before its list of files.") }
            try await writer.write(part.pieces, preCopy: preCopy)
            transferredBytes =
                transferredBytes + ByteCount(rawValue: Int64(part.pieces.reduce(0) { $0 + $1.stored.count }))
        }
        receivedRegionCount = max(receivedRegionCount, part.next)
        // Progress events are throttled, so that they cannot push other events out of the buffer.
        guard lastProgress.map({ .now - $0 >= Self.progressPeriod }) ?? true else { return }
        lastProgress = .now
        events.send(.progressed)
    }

    private func propose(_ body: @escaping @Sendable (Proposals) async -> MigrationDestinationEvent) {
        let proposals = proposals
        currentTask = Task(name: "migration.say") { [events, currentTask] in
            await currentTask?.value
            events.send(await body(proposals))
        }
    }

    /// Runs a slow step after the previous one, and sends its result to the core as an event.
    private func begin(
        _ phase: MigrationDestinationPhase,
        then event: MigrationDestinationEvent,
        _ body: @escaping @Sendable () async throws -> Void
    ) {
        currentTask = Task(name: "migration.\(phase.rawValue)") { [events, currentTask] in
            await currentTask?.value
            do {
                try await body()
                events.send(event)
            } catch let problem as RestoreProblem {
                events.send(.failed(during: phase, reason: problem.reason, isFinal: true))
            } catch {
                events.send(.failed(during: phase, reason: "\(error)", isFinal: true))
            }
        }
    }
}
