package import ClusterModel
internal import Glibc

/// The compression, threading and disk settings of an image store.
package struct ImageStoreConfiguration: Sendable, Equatable {
    /// Threads that compress or decompress one checkpoint; 1...64, default one per core.
    package var workerThreads: Int
    /// LZ4's acceleration factor, from 1 (smallest output, the default) to 65,537 (fastest).
    package var acceleration: Int
    /// Whether each region gets a SHA-256 of its content; default false.
    ///
    /// The hashes enable deduplication, and cost about as much CPU time as the compression.
    package var contentHashes: Bool
    /// The disk space to keep free; default 256 MiB.
    ///
    /// A checkpoint that would use this space is refused before it is written.
    package var reserve: ByteCount
    /// The nice value of the worker threads, 0...19.
    ///
    /// The default of 5 keeps them from delaying the rest of the agent.
    package var niceness: Int

    /// Creates a configuration, clamping each value to its range.
    package init(
        workerThreads: Int? = nil,
        acceleration: Int = 1,
        contentHashes: Bool = false,
        reserve: ByteCount = .mebibytes(256),
        niceness: Int = 5
    ) {
        self.workerThreads = min(64, max(1, workerThreads ?? sysconf(Int32(_SC_NPROCESSORS_ONLN))))
        self.acceleration = min(65_537, max(1, acceleration))
        self.contentHashes = contentHashes
        self.reserve = max(.zero, reserve)
        self.niceness = min(19, max(0, niceness))
    }
}

/// A completed step of a change to the store; crash tests examine the folder after each one.
package enum StoreStep: Sendable, Equatable {
    /// The temporary folder exists.
    case partialCreated
    case dataCreated
    /// Some regions were written, ending at byte `end` of the data file.
    case dataWritten(end: UInt64)
    case dataSynchronized
    case indexWritten
    case indexSynchronized
    /// The names in the partial folder are durable.
    case partialSynchronized
    /// The folder has been renamed to its final name.
    case renamed
    /// The rename is durable, so the checkpoint exists.
    case published
    /// A generation has been renamed for removal.
    case removalRenamed
    /// The rename for removal is durable, so the checkpoint is gone.
    case removalSynchronized
    case removalCleared
    /// The file that marks a generation as damaged is durable.
    case marked
}

/// A test hook that is called after each step; an error that it throws acts like a file system failure.
package typealias StoreObserver = @Sendable (StoreStep) throws -> Void
