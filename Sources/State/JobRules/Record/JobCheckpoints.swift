package import JobModel

/// A job's checkpoints, and the one that is being taken or restored.
package struct JobCheckpoints: Sendable, Codable, Equatable {
    /// Checkpoints that exist or are about to be deleted, by rising generation.
    package internal(set) var catalog: [CatalogEntry] = []
    /// The checkpoint that is being taken, while the state is `checkpointing`.
    @BoxedOptional package internal(set) var open: OpenCheckpoint?
    /// Whether a member of a gang (multi-node job) waits for the others, while it is `checkpointing` or `restoring`.
    package internal(set) var barrier: GangBarrier?
    /// The checkpoint that the next start restores; with nil, the job starts from the beginning.
    package internal(set) var resumption: Resumption?
    /// The generations that failed to restore since the job last ran, which the search for a fallback skips.
    package internal(set) var failedRestores: [CheckpointGeneration] = []
    /// The retry state while an external problem blocks the job's restore or restart.
    @BoxedOptional package internal(set) var restoreRetry: RestoreRetry?
    /// When the last checkpoint succeeded or failed; the interval of periodic checkpoints counts from this time.
    package internal(set) var lastAttempt: Timestamp?
    /// The number of consecutive failed checkpoints of the current container; nil means none.
    package internal(set) var failures: Int?
    /// The newest generation that was ever begun; a generation is never used again.
    package internal(set) var lastGeneration = CheckpointGeneration(rawValue: 0)
    /// The address that an ended job had, while it keeps a checkpoint.
    @BoxedOptional var formerAddress: IPv4Prefix?

    private enum CodingKeys: String, CodingKey {
        case catalog, barrier, resumption, failedRestores, lastGeneration, formerAddress
        case open = "openCheckpoint"
        case restoreRetry = "restoreObstacle"
        case lastAttempt = "lastCheckpointAttempt"
        case failures = "failedCheckpoints"
    }

    /// The complete checkpoints, which can be restored, oldest first.
    package var good: [CatalogEntry] { catalog.filter { $0.state == .complete } }

    /// The newest complete checkpoint.
    package var newestGood: CatalogEntry? { catalog.last { $0.state == .complete } }
}
