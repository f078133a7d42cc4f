package import Checkpointing
package import JobModel
package import Copies

/// A host that can checkpoint and restore containers.
package protocol CheckpointHost: ContainerHost {
    /// Says why this container cannot be checkpointed, before anything is touched; makes the folder for the images.
    func prepareCheckpoint(_ key: ContainerKey, specification: JobSpecification) async throws -> CheckpointFolders
    /// Stops every process and returns when all stand still.
    func freeze(_ key: ContainerKey) async throws
    func thaw(_ key: ContainerKey) async throws
    /// Writes CRIU's images of a container that is frozen when `whenReady` returns, and leaves it so. Cancelling the
    /// task ends CRIU.
    func dump(
        _ key: ContainerKey,
        into folders: CheckpointFolders,
        specification: JobSpecification,
        whenReady: @escaping DumpPause
    ) async throws
    /// Archives the writable layer of a frozen container; false when it is empty.
    func captureLayer(_ key: ContainerKey, into folders: CheckpointFolders) async throws -> Bool
    /// Folders for a restore's images.
    func makeRestoreFolders(_ key: ContainerKey) async throws -> CheckpointFolders
    /// Deletes images and archive.
    func removeFolders(_ folders: CheckpointFolders) async
    /// Makes a container from images in memory and a captured writable layer (nil: empty); all or nothing, as `start`.
    ///
    /// A memory limit that the container does not fit into is left out.
    ///
    /// With `pages` it runs before that memory is there: see ``waitForPostCopy(of:)``.
    func restore(_ plan: ContainerPlan, images: String, layer: String?, pages: (any PageSource)?) async throws
    /// Whether a container whose restore failed may have run for a moment: what it did then cannot be taken back.
    func mayHaveRun(_ key: ContainerKey) -> Bool
    /// Why containers cannot run before their memory is there on this node; nil when they can.
    var lazyRestoreObstacle: String? { get }
    /// The open SQLite databases whose device number a restore has changed, and whether each is in WAL mode.
    func takeMovedDatabases(of key: ContainerKey) async -> [String: Bool]
    /// Waits until a container's memory has arrived, or cannot; nil when it waits for none.
    func waitForPostCopy(of key: ContainerKey) async -> PostCopyResult?
}

/// What a dump waits for before it needs its container frozen; an error calls the dump off.
package typealias DumpPause = @Sendable () async throws -> Void

/// What became of the memory that a container did not have yet when it ran.
package struct PostCopyResult: Sendable, Equatable {
    /// How it ended.
    enum End: Sendable, Equatable {
        case complete
        /// The container ended of its own before all was there.
        case containerEnded
        /// The container was killed before it could see anything in its place.
        case failed(RestoreProblem)
    }

    var end: End
    /// What was handed out.
    var bytes: ByteCount
    /// From the beginning of the restore.
    var duration: Duration
    /// How long the container stood still waiting for pages.
    var pageWait: Duration = .zero
}
