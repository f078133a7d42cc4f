import ClusterState
import JobModel
import Logging

// Keeps jobs without a memory limit out of the memory that other jobs have reserved.
extension NodeController {
    /// What a job without a limit may use of a node's memory.
    ///
    /// A margin is left for the machine's own programs. A quarter is always allowed, since placement does not count
    /// these jobs; the kernel kills them first if that is too much.
    nonisolated static func memoryShare(of capacity: ByteCount, reserved: ByteCount) -> ByteCount {
        let margin = min(ByteCount.bytes(capacity.rawValue / 10), .gibibytes(1))
        return max(capacity - margin - reserved, .bytes(capacity.rawValue / 4))
    }

    /// The current bound for jobs without a memory limit; nil if the node enforces none.
    var memoryShare: ByteCount? {
        settings.physicalMemory.map { Self.memoryShare(of: $0, reserved: claims.reduce(.zero) { $0 + $1.memory }) }
    }

    /// Writes a changed share to the containers.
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
        // During a post-copy the kernel would accept a limit that the job has outgrown already.
        guard let status = container, status.exit == nil, status.memoryShare != share, operation == nil,
            postCopy == nil, !status.isSharingMemory
        else { return }
        container?.memoryShare = share
        container?.isSharingMemory = true
        Task(name: "memory.share") {
            do { try await host.setMemoryShare(share, of: status.key) } catch {
                logger.debug("memory.share.refused", metadata: ["container": "\(status.key)", "error": "\(error)"])
            }
            guard let record = await newestState.job(job), container?.key == status.key else { return }
            container?.isSharingMemory = false
            // A limit that was set meanwhile may have been overwritten.
            if container?.memoryLimit.take() != nil { applyLimits(record) }
        }
    }
}

extension JobRecord {
    /// Whether the bound applies to this job; one with GPU checkpoints is exempt, as they need extra host memory.
    var sharesMemory: Bool { memoryLimit == nil && !specification.resources.checkpointsGPUs }
}
