package import Checkpointing
package import ClusterModel

/// The agent's interface to the checkpoints stored on this node.
///
/// A generation is one numbered checkpoint of a job.
package protocol CheckpointStore: Sendable {
    /// Compresses the images and the writable layer, and stores them atomically and durably.
    ///
    /// Cancellation deletes what was written. `onGrowing` is called as soon as the partly written checkpoint can be
    /// opened with `openGrowing(job:generation:)`. That is possible only for an encrypted checkpoint.
    func store(
        _ request: CheckpointRequest,
        folders: CheckpointFolders,
        hasLayer: Bool,
        moment: CheckpointTimes,
        onGrowing: @escaping @Sendable () -> Void
    ) async throws -> CheckpointRecord
    /// Returns an error message with a remedy if the checkpoint disk is not mounted.
    ///
    /// While the disk is absent, nothing can be stored, and a checkpoint that is not found does not count as lost.
    func mountProblem() async -> String?
    /// Every complete generation, by job.
    func catalog() async throws -> [CheckpointRecord]
    /// Checks that index and data exist and match; throws a `RestoreProblem`.
    func check(job: JobID, generation: CheckpointGeneration) async throws
    /// Extracts and verifies the images and the writable layer; throws a `RestoreProblem`.
    ///
    /// With `lazily`, memory pages may be left out and served after the restore.
    func extract(
        job: JobID,
        generation: CheckpointGeneration,
        into folders: CheckpointFolders,
        lazily: Bool
    ) async throws -> ExtractedImages
    func markDamaged(job: JobID, generation: CheckpointGeneration, reason: String) async throws
    /// Deletes a generation if it exists.
    ///
    /// Throws an `ImageStoreError`, with the code `busy` while it is being read.
    func remove(job: JobID, generation: CheckpointGeneration) async throws
    /// Whether the files of a generation are on this node, intact or not.
    func contains(job: JobID, generation: CheckpointGeneration) async -> Bool
    /// Verifies every byte at a limited rate, where 0 means unlimited; throws a `CopyProblem`.
    func verify(job: JobID, generation: CheckpointGeneration, bytesPerSecond: Int64) async throws
    /// Reads every byte at a limited rate and lists all damage; throws a `CopyProblem` if it is missing or unreadable.
    func findDamage(
        job: JobID,
        generation: CheckpointGeneration,
        bytesPerSecond: Int64,
        progress: @escaping @Sendable (VerificationProgress) -> Void
    ) async throws -> ImageVerification
    /// Opens an encrypted generation for sending to another node; throws a `CopyProblem`.
    ///
    /// Data that the receiver has in the generations `held` is left out.
    func openOutgoing(
        job: JobID,
        generation: CheckpointGeneration,
        held: [CheckpointGeneration]
    ) async throws -> any OutgoingCopy
    /// Opens a generation that is still being written; nil if there is none.
    func openGrowing(job: JobID, generation: CheckpointGeneration) -> (any CopyData)?
    /// Starts receiving a copy.
    ///
    /// This method and those of the returned copy throw `CopyProblem`.
    ///
    /// With `sharing`, the copy reuses the data of earlier generations on this node.
    func openIncoming(
        job: JobID,
        generation: CheckpointGeneration,
        sharing: Bool
    ) async throws -> any IncomingCopy
    /// Opens a generation for export as a tar archive.
    ///
    /// This method and those of the returned archive throw `ImageStoreError`.
    func export(
        job: JobID,
        generation: CheckpointGeneration,
        description: [UInt8],
        document: [UInt8]
    ) async throws -> any OutgoingArchive
    /// Starts importing an archive.
    ///
    /// Throws a `CopyProblem` if space is short. The methods of the returned archive throw `ImageStoreError`.
    func receiveArchive() async throws -> any IncomingArchive
    /// The disk use of all checkpoints, and its limit; nil if it cannot be measured now.
    func space() async -> (used: ByteCount, bound: ByteCount)?
    /// Whether too little space is left to keep copies for other nodes.
    func isNearlyFull() async -> Bool
}

/// One generation of the checkpoints of one job.
package struct JobGeneration: Hashable, Sendable {
    package var job: JobID
    package var generation: CheckpointGeneration

    package init(job: JobID, generation: CheckpointGeneration) {
        self.job = job
        self.generation = generation
    }
}

/// The result of extracting a checkpoint.
package struct ExtractedImages: Sendable {
    /// Whether the writable layer was not empty.
    package var hasLayer: Bool
    /// The source of the memory pages left out for a lazy restore; nil if all pages were extracted.
    package var pages: (any PageSource)?

    package init(hasLayer: Bool, pages: (any PageSource)? = nil) {
        self.hasLayer = hasLayer
        self.pages = pages
    }
}

/// The timings that are stored with a checkpoint.
package struct CheckpointTimes: Sendable, Equatable {
    var takenAt: Timestamp
    /// The job's accounted CPU time at the freeze.
    var cpuTime: Duration
    var freezeDuration: Duration
    /// The time since the checkpoint was requested.
    var elapsed: Duration

    package init(takenAt: Timestamp, cpuTime: Duration, freezeDuration: Duration, elapsed: Duration) {
        self.takenAt = takenAt
        self.cpuTime = cpuTime
        self.freezeDuration = freezeDuration
        self.elapsed = elapsed
    }
}

extension RestoreProblem: Error {}
