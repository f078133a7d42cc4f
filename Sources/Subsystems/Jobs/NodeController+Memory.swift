import ClusterState
import JobModel
import Logging

// Keeps jobs without a memory limit out of the memory that other jobs have reserved.
extension NodeController {
    /// The amount of a node's memory that a job without a memory limit may use.
    ///
    /// A margin is left for the machine's own programs. At least a quarter of the memory is always allowed, because the
    /// scheduler reserves none for these jobs. If the node runs out of memory, the kernel kills them first.
    nonisolated static func memoryShare(of capacity: ByteCount, reserved: ByteCount) -> ByteCount {
        let margin = min(ByteCount.bytes(capacity.rawValue / 10), .gibibytes(1))
        return max(capacity - margin - reserved, .bytes(capacity.rawValue / 4))
    }

    /// The current bound for jobs without a memory limit; nil if the node enforces none.
    var memoryShare: ByteCount? {
        settings.physicalMemory.map { Self.memoryShare(of: $0, reserved: claims.reduce(.zero) { $0 + $1.memory }) }
    }

    /// Applies ``memoryShare`` to the containers without a memory limit, if it has changed.
    func shareMemory(among records: [JobRecord]) {
        guard let share = memoryShare else { return }
        for record in records { runners[record.id]?.apply(memoryShare: share, record) }
    }
}

extension JobRunner {
    fileprivate func apply(memoryShare share: ByteCount, _ record: JobRecord) {
        guard record.sharesMemory else {
            container?.memoryShare = nil
            return
        }
        // Skip a post-copy restore: while pages are missing, the kernel would accept a limit below the job's real size.
        guard let status = container, status.exit == nil, status.memoryShare != share, operation == nil,
            postCopy == nil, !status.isWritingMemoryShare
        else { return }
        container?.memoryShare = share
        container?.isWritingMemoryShare = true
        Task(name: "memory.share") {
            do { try await host.setMemoryShare(share, of: status.key) } catch {
                logger.debug("memory.share.refused", metadata: ["container": "\(status.key)", "error": "\(error)"])
            }
            guard let record = await newestState.job(job), container?.key == status.key else { return }
            container?.isWritingMemoryShare = false
            // The write above may have overwritten a memory limit that was set meanwhile, so apply that limit again.
            if container?.memoryLimit.take() != nil { applyLimits(record) }
        }
    }
}

extension JobRecord {
    /// Whether the job is capped at the node's unreserved memory.
    ///
    /// Jobs with GPU checkpoints are exempt, because those checkpoints need extra host memory.
    var sharesMemory: Bool { memoryLimit == nil && !specification.resources.checkpointsGPUs }
}
