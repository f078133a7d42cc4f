package import Checkpointing
package import JobModel
import ClusterState

extension JobRecord {
    /// The automatic checkpoint interval of a job that sets no interval, based on the cost of a checkpoint.
    ///
    /// It is nil before the first start, and for a job that never recovers from checkpoints. `memory` is the
    /// container's current usage.
    package func costInterval(memory: ByteCount?, now: Timestamp) -> AdaptiveCheckpointInterval? {
        guard specification.checkpoint.interval == nil, specification.checkpoint.recovery == .restore,
            !specification.resources.checkpointsGPUs, let firstStart = firstStarted
        else { return nil }
        let newestCheckpoint = checkpoints.catalog.last
        // The incarnation counts the job's containers. The first start, each retry and each iteration add one, so the
        // remaining incarnations were caused by a lost container or a restore.
        let losses = Int(incarnation.rawValue) - 1 - attempts.retriesUsed - progress.completedIterations
        return AdaptiveCheckpointInterval(
            frozen: newestCheckpoint?.frozen,
            total: newestCheckpoint?.total,
            memory: memory,
            running: now - firstStart,
            failureCount: losses
        )
    }
}
