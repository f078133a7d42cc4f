package import JobModel

/// A checkpoint that is being taken.
package struct OpenCheckpoint: Sendable, Codable, Equatable {
    package var generation: CheckpointGeneration
    package var began: Timestamp
    /// Whether the checkpoint also stops the container.
    package var stops: Bool
    /// True if a user requested the checkpoint, and false for a periodic one.
    package var isRequested: Bool
    /// The container's exit, if it was reported before the checkpoint was stored.
    ///
    /// If `stops` is true, this exit is expected, because the checkpoint dump ends the container.
    package var exit: ContainerExit?
}

/// The retry state of a restore or start that an external problem blocks, such as a port in use.
package struct RestoreRetry: Sendable, Codable, Equatable {
    /// A message with the problem and its remedy.
    package var reason: String
    /// The number of consecutive failed attempts, at least 1.
    package var tries: Int
    /// The kind of problem; nil before state version 10.
    package var code: Reason.Code?

    /// The backoff before the next attempt, which doubles from 2 s to at most a minute.
    package var backoff: Duration { Backoff(first: .seconds(2), maximum: .seconds(60)).delay(attempt: tries) }
}

/// The checkpoint from which a job's next start is restored.
package struct Resumption: Sendable, Codable, Equatable {
    /// Who chose the checkpoint, which decides what happens if the restore fails.
    package enum Origin: String, Sendable, Codable {
        /// Automatic recovery, which may fall back to an older generation or restart the job.
        case recovery
        /// A user asked for the newest checkpoint; an older one may be used, but the job is not restarted.
        case newest
        /// A user named the generation, so there is no fallback.
        case named
    }

    package var generation: CheckpointGeneration
    package var origin: Origin
}

/// One generation of a job's checkpoints.
package struct CatalogEntry: Sendable, Codable, Equatable {
    /// Whether a generation can be restored.
    package enum State: String, Sendable, Codable, CaseIterable {
        /// Index and images were complete and durable.
        case complete
        /// A restore or a periodic integrity check found it damaged; the entry is kept until it is deleted.
        case damaged
        /// Marked for deletion; `checkpointRetired` removes the entry once the files are gone.
        case retiring
        /// One member's part of a multi-node job's checkpoint, usable once all members have stored theirs.
        case partial
        /// A user has removed it; it is not used, and keeps its files while it is in the trash.
        case trashed
    }

    package var generation: CheckpointGeneration
    package var taken: Timestamp
    package var node: NodeID
    /// The incarnation (the numbered start of the job's container) that was checkpointed.
    package var incarnation: Incarnation
    /// How long the container was frozen.
    package var frozen: Duration
    /// The time from the freeze until the index was on disk.
    package var total: Duration
    /// Bytes of images and writable layer before compression.
    package var raw: ByteCount
    /// Bytes on disk.
    package var stored: ByteCount
    /// The job's CPU time at the checkpoint, to which a restore resets its progress.
    package var consumed: Duration
    /// The job's run time at the checkpoint.
    var runTime: Duration?
    /// The models of the GPUs whose state the checkpoint includes.
    package var gpuModels: [String]?
    /// The iterations that were complete at the checkpoint.
    package var completedIterations: Int
    package internal(set) var state: State = .complete
    /// A message that describes the damage; nil for an intact checkpoint.
    package internal(set) var damage: String?
    /// How the files are encrypted; nil for unencrypted files, which never leave their node.
    package internal(set) var seal: ImageEncryptionInfo?
    /// The bytes that this generation reuses from earlier generations, which must stay on disk; nil means none.
    package internal(set) var shared: ByteCount?
    /// The platform of the node at the time of the dump; nil for imported checkpoints and in older states.
    package internal(set) var platform: NodePlatform?
    /// The nodes with copies of the files; nil while only `node` has them.
    package internal(set) var copies: CheckpointCopies?

    package init(
        generation: CheckpointGeneration,
        taken: Timestamp,
        node: NodeID,
        incarnation: Incarnation,
        frozen: Duration,
        total: Duration,
        raw: ByteCount,
        stored: ByteCount,
        consumed: Duration,
        completedIterations: Int,
        seal: ImageEncryptionInfo? = nil,
        shared: ByteCount? = nil
    ) {
        self.generation = generation
        self.taken = taken
        self.node = node
        self.incarnation = incarnation
        self.frozen = frozen
        self.total = total
        self.raw = raw
        self.stored = stored
        self.consumed = consumed
        self.completedIterations = completedIterations
        self.seal = seal
        self.shared = shared
    }

    /// Whether it is neither in the trash nor marked for deletion.
    package var isPresent: Bool { state != .retiring && state != .trashed }
}

extension CatalogEntry {
    /// The disk space that a job's generations, in ascending order, take on a node that has them all.
    ///
    /// A generation shares only data that its predecessor stores or shares. So the total is all stored bytes, plus the
    /// shared bytes of the first entry.
    package static func diskSpaceUsed(by entries: [CatalogEntry]) -> ByteCount {
        entries.reduce(entries.first?.shared ?? .zero) { $0 + $1.stored }
    }
}
