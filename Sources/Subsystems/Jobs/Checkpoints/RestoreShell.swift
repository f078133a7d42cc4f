import Checkpointing
import JobModel
import Copies
import LinuxSystem
import Logging

/// Performs the I/O of one restore for its core, the state machine `RestoreOperation`.
///
/// The core emits effects such as verify, extract and restore. The shell runs them in order, and returns each result as
/// an event.
actor RestoreShell {
    private var core: RestoreOperation
    /// The job that owns the checkpoint; it differs from the plan's job when one service instance is cloned from
    /// another.
    private let job: JobID
    private let generation: CheckpointGeneration
    let plan: ContainerPlan
    private let host: any CheckpointHost
    private let checkpointStore: any CheckpointStore
    private let logger: Logger
    private let events = OperationEvents<RestoreEvent>()
    private let onDamage: @Sendable (CheckpointGeneration, String) async -> Void

    private var folders: CheckpointFolders?
    private var extracted = ExtractedImages(hasLayer: false)
    /// Why post-copy (resuming before the memory is loaded) cannot be used; nil if it can.
    private(set) var postCopyBlocker: String?
    private var currentTask: Task<Void, Never>?
    private var outcome: RestoreOutcome?

    /// `onDamage` writes into the catalog that a generation is damaged.
    init(
        _ checkpoint: CheckpointRecord,
        plan: ContainerPlan,
        limits: RestoreLimits,
        host: any CheckpointHost,
        checkpointStore: any CheckpointStore,
        logger: Logger,
        postCopyBlocker: String? = nil,
        onDamage: @escaping @Sendable (CheckpointGeneration, String) async -> Void
    ) {
        core = RestoreOperation(checkpoint, limits: limits, now: .now)
        self.plan = plan
        self.host = host
        self.checkpointStore = checkpointStore
        self.logger = logger
        self.onDamage = onDamage
        let jobBlocker = plan.specification.postCopyBlocker(
            hasUnixUser: plan.securityContext != nil,
            memoryLimit: plan.memoryLimit,
            on: host
        )
        job = checkpoint.job
        generation = checkpoint.generation
        self.postCopyBlocker = postCopyBlocker ?? jobBlocker
    }

    /// Aborts the restore if that is still possible; the partial container is then removed.
    nonisolated func abort(_ reason: String) { events.send(.cancelled(reason: reason)) }

    /// The memory that was left to post-copy; nil if all of it was restored first.
    var postCopyMemory: ByteCount? { extracted.pages?.byteCount }

    /// Runs the restore to its end.
    func run() async -> RestoreOutcome {
        await events.drive(deadline: { await self.core.deadline }) { event in await self.advance(event) }
        return outcome ?? .blocked("the agent stops")
    }

    private func advance(_ event: RestoreEvent?) async -> Bool {
        if let event { core.receive(event, now: .now) } else { core.tick(now: .now) }
        for effect in core.drainEffects() { await perform(effect) }
        return outcome != nil
    }

    private func perform(_ effect: RestoreEffect) async {
        switch effect {
        case .verify:
            begin(.verifying, then: .verified) { [self] in
                try await checkpointStore.check(job: job, generation: generation)
            }
        case .extract:
            let lazily = postCopyBlocker == nil
            begin(.extracting, then: .extracted) { [self] in
                let newFolders = try await host.makeRestoreFolders(plan.key)
                await keep(newFolders)
                await keep(
                    try await checkpointStore.extract(
                        job: job,
                        generation: generation,
                        into: newFolders,
                        lazily: lazily
                    )
                )
            }
        case .restore:
            begin(.restoring, then: .restored) { [self] in
                guard let folders = await folders else { throw CancellationError() }
                let extracted = await extracted
                try await host.restore(
                    plan,
                    images: folders.images,
                    layer: extracted.hasLayer ? folders.layer : nil,
                    pages: extracted.pages
                )
            }
        case .restoreQuota:
            do { try host.setCPULimit(plan.cpuLimit, of: plan.key) } catch {
                logger.warning("restore.quota.failed", metadata: ["job": "\(job)", "error": "\(error)"])
            }
        case .markDamaged(let reason):
            await bestEffort("mark a checkpoint as damaged", of: job) {
                try await checkpointStore.markDamaged(job: job, generation: generation, reason: reason)
            }
            await onDamage(generation, reason)
        case .cleanUp:
            currentTask?.cancel()
            await currentTask?.value
            extracted.pages?.close()
            // A restore that failed with post-copy may succeed without it.
            if extracted.pages != nil { postCopyBlocker = "an attempt without all of its memory failed" }
            extracted = ExtractedImages(hasLayer: false)
            begin(.cleaningUp, then: .cleanedUp) { [self] in
                try await host.remove(plan.key)
                if let folders = await folders { await host.removeFolders(folders) }
            }
        case .removeWorkFiles:
            if let folders { await host.removeFolders(folders) }
        case .warn(let text): logger.warning("restore.warning", metadata: ["job": "\(job)", "text": "\(text)"])
        case .finished(let end): outcome = end
        }
    }

    private func begin(
        _ phase: RestorePhase,
        then event: RestoreEvent,
        _ body: @escaping @Sendable () async throws -> Void
    ) {
        currentTask = Task(name: "restore.\(phase.rawValue)") { [events] in
            do {
                try await body()
                events.send(event)
            } catch let problem as RestoreProblem {
                events.send(.failed(during: phase, problem))
            } catch {
                let reason = "\(error)"
                events.send(
                    .failed(
                        during: phase,
                        phase == .restoring ? .refused(reason: reason) : .unavailable(reason: reason)
                    )
                )
            }
        }
    }

    private func keep(_ newFolders: CheckpointFolders) { folders = newFolders }
    private func keep(_ images: ExtractedImages) { extracted = images }
}
