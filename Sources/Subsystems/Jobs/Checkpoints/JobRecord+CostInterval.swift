package import Checkpointing
package import JobModel
import ClusterState

extension JobRecord {
    /// The automatic checkpoint interval of a job that sets none, based on the cost of a checkpoint.
    ///
    /// It is nil before the first start, and for a job that never recovers from checkpoints. `memory` is the
    /// container's current usage.
    package func costInterval(memory: ByteCount?, now: Timestamp) -> CostInterval? {
        guard specification.checkpoint.interval == nil, specification.checkpoint.recovery == .restore,
            !specification.resources.checkpointsGPUs, let firstStart = firstStarted
        else { return nil }
        let newestCheckpoint = catalog.last
        // The first start, each retry and each iteration use one incarnation. Any further one follows a loss or a
        // restore.
        let losses = Int(incarnation.rawValue) - 1 - retriesUsed - completedIterations
        return CostInterval(
            frozen: newestCheckpoint?.frozen,
            total: newestCheckpoint?.total,
            memory: memory,
            running: now - firstStart,
            losses: losses
        )
    }
}
