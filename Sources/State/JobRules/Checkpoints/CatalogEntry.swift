package import JobModel

/// A checkpoint that is being taken.
package struct OpenCheckpoint: Sendable, Codable, Equatable {
    package var generation: CheckpointGeneration
    package var began: Timestamp
    /// Whether the container ends with it.
    package var stops: Bool
    /// Whether a user asked for it, rather than the interval.
    package var isRequested: Bool
    /// The container's end, when it was seen before the images were complete: with `stops` that is the dump's own
    /// doing.
    package var exit: ContainerExit?
}

/// Something outside of a job that is in the way of its restore or its next iteration: it waits until that is gone.
package struct RestoreObstacle: Sendable, Codable, Equatable {
    /// What it is and what to do about it, in plain sentences.
    package var reason: String
    /// Restores that it made fail, one after the other; at least 1.
    package var tries: Int
    /// The kind of obstacle; nil before state version 10.
    package var code: Reason.Code?

    /// The wait before the next try: 2 s after the first, doubled with each, at most a minute.
    package var pause: Duration { Backoff(first: .seconds(2), maximum: .seconds(60)).delay(attempt: tries) }
}

/// Where the next start continues.
package struct Resumption: Sendable, Codable, Equatable {
    /// Who wants it so, which decides what happens when the restore fails.
    package enum Origin: String, Sendable, Codable {
        /// The job's recovery rule: an older generation, or the beginning, will do.
        case recovery
        /// A user who asked for the newest: an older one will do, the beginning will not.
        case newest
        /// A user who named the generation: nothing else will do.
        case named
    }

    package var generation: CheckpointGeneration
    package var origin: Origin
}

/// One generation of a job's checkpoints.
package struct CatalogEntry: Sendable, Codable, Equatable {
    /// What a generation is good for.
    package enum State: String, Sendable, Codable, CaseIterable {
        /// Index and images were complete and durable.
        case complete
        /// A restore or a scrub found it damaged; kept until it is retired.
        case damaged
        /// No longer wanted: its files are to be deleted, then `checkpointRetired` removes the entry.
        case retiring
        /// One member's part of a gang's checkpoint, which counts when all members have stored theirs; version 10.
        case partial
    }

    package var generation: CheckpointGeneration
    package var taken: Timestamp
    package var node: NodeID
    /// The incarnation that was frozen.
    package var incarnation: Incarnation
    /// Time in which the container did not run.
    package var frozen: Duration
    /// From the freeze to the index on disk.
    package var total: Duration
    /// Bytes of images and writable layer before compression.
    package var raw: ByteCount
    /// Bytes on disk.
    package var stored: ByteCount
    /// The ledger at that moment: a restore falls back to it.
    package var consumed: Duration
    /// How long the job had run then; nil before version 9.
    var runTime: Duration?
    /// The models of the GPUs whose state it includes; version 10.
    package var gpuModels: [String]?
    /// Iterations that were complete at that moment.
    package var completedIterations: Int
    package internal(set) var state: State = .complete
    /// What is damaged, for people; nil when nothing is.
    package internal(set) var damage: String?
    /// How its files are sealed; nil when they are not, and so never leave their node.
    package internal(set) var seal: ImageSeal?
    /// Bytes of earlier generations' data that it shares, and that stay as long as it does; nil: none.
    package internal(set) var shared: ByteCount?
    /// Of the node whose memory it is, as it was then; nil when it is not known, as in states of older versions and of
    /// what was imported.
    package internal(set) var platform: NodePlatform?
    /// Where its files are; nil while that is its own node alone, as in states of older versions.
    package internal(set) var copies: CheckpointCopies?

    /// Describes a complete generation.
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
        seal: ImageSeal? = nil,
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
}

extension CatalogEntry {
    /// What generations of one job take together on a node that has them all, given by rising generation.
    ///
    /// Each shares data only with the one before it and with what that shares, so what is older than all of them is
    /// what the first one shares.
    package static func occupied(by entries: [CatalogEntry]) -> ByteCount {
        entries.reduce(entries.first?.shared ?? .zero) { $0 + $1.stored }
    }
}
