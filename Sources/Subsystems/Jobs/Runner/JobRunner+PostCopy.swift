import Checkpointing
import JobModel
import ClusterState
import Copies
import CoreMetrics
import Logging
import Metrics
import Telemetry

// Containers that run before their memory has arrived.
extension JobRunner {
    /// Follows the memory of a container that has just been restored; until it has arrived, no checkpoint of it is
    /// begun.
    func follow(_ key: ContainerKey, _ checkpoint: CheckpointRecord, _ awaited: ByteCount) {
        follow(key) { await self.arrived(key, checkpoint, awaited, $0) }
    }

    private func arrived(
        _ key: ContainerKey,
        _ checkpoint: CheckpointRecord,
        _ awaited: ByteCount,
        _ arrival: PostCopyResult?
    ) async {
        switch arrival?.end {
        case .complete:
            let duration = arrival?.duration ?? .zero
            metrics.memoryArrival.record(duration: duration)
            logger.info(
                "restore.memory.arrived",
                metadata: ["container": "\(key)", "bytes": "\(awaited)", "duration": "\(duration.text)"]
            )
            postCopy = nil
            // CRIU says the same of one that ended meanwhile: nothing is missing to it.
            guard container?.key != key || container?.exit == nil else { break }
            await note(.memoryArrived(awaited, after: duration))
        case .failed(let problem):
            logger.warning(
                "restore.memory.lost",
                metadata: ["container": "\(key)", "reason": "\(problem.reason)"]
            )
            await note(.memoryLost(from: "checkpoint \(checkpoint.generation)", problem.reason))
            if case .damaged(let reason) = problem {
                try? await images.markDamaged(job: key.job, generation: checkpoint.generation, reason: reason)
                await noteDamage(checkpoint.generation, reason)
            }
            postCopy = nil
        case .containerEnded, nil:
            postCopy = nil
        }
        await controller.reconcile([key.job])
    }

    /// Follows the memory of a container that has come from another node; when all is there, that node is not needed
    /// any more.
    ///
    /// `sent` is what went across before it ran.
    func follow(_ key: ContainerKey, _ memory: RemoteMemory, from source: NodeID, sent: ByteCount) {
        follow(key) { await self.arrived(key, memory, from: source, sent: sent, $0) }
    }

    private func follow(_ key: ContainerKey, then arrived: @escaping @Sendable (PostCopyResult?) async -> Void) {
        metrics.restoresLazy.increment()
        postCopy = Task(name: "job.memory") { await arrived(await host.checkpoints?.memoryArrival(of: key)) }
    }

    private func arrived(
        _ key: ContainerKey,
        _ memory: RemoteMemory,
        from source: NodeID,
        sent: ByteCount,
        _ arrival: PostCopyResult?
    ) async {
        switch arrival?.end {
        case .complete:
            let duration = arrival?.duration ?? .zero
            metrics.memoryArrival.record(duration: duration)
            logger.info(
                "migration.memory.arrived",
                metadata: [
                    "container": "\(key)", "bytes": "\(memory.byteCount)", "sent": "\(memory.sentBytes)",
                    "duration": "\(duration.text)",
                ]
            )
            migrated = (sent + memory.sentBytes, arrival?.pageWait ?? .zero)
            postCopy = nil
            await controller.reconcile([key.job])
        case .failed(let problem):
            logger.warning(
                "migration.memory.lost",
                metadata: ["container": "\(key)", "from": "\(source)", "reason": "\(problem.reason)"]
            )
            await note(.memoryLost(from: "node \(source)", problem.reason))
        // Its end, which is about to be reported, says all; until then nobody may think that nothing is missing.
        case .containerEnded, nil: break
        }
    }

    /// Says how a container was restored.
    func tellRestore(
        _ key: ContainerKey,
        _ checkpoint: CheckpointRecord,
        _ awaited: ByteCount?,
        _ obstacle: String?,
        after duration: Duration
    ) async {
        logger.info(
            "restore.running",
            metadata: [
                "container": "\(key)", "generation": "\(checkpoint.generation)", "duration": "\(duration.text)",
                "awaited": "\(awaited ?? .zero)", "obstacle": "\(obstacle ?? "")",
            ]
        )
        await note(.resumed(after: duration, awaited: awaited, obstacle: obstacle))
    }

    /// Adds an event to the job's history.
    func note(_ event: JobEvent) async { await report([.note(event, of: job, at: now())]) }
}
