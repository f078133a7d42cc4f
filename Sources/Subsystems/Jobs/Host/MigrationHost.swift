package import Checkpointing
package import JobModel
package import ClusterState
package import Copies

/// A host that can migrate running containers to and from other nodes.
package protocol MigrationHost: CheckpointHost {
    /// Like `prepareCheckpoint`, for a dump that is sent to another node; a lazy dump omits the memory.
    func prepareMigration(
        _ key: ContainerKey,
        specification: JobSpecification,
        isLazy: Bool
    ) async throws -> CheckpointFolders
    /// Like `dump`, but leaves the memory in the frozen container, from which pages are then read on demand.
    ///
    /// The dump is marked as lazy; see ``lacksMemory(_:)``. If the agent exits, reads fail and the container is
    /// unchanged.
    func dumpLazily(
        _ key: ContainerKey,
        into folders: CheckpointFolders,
        specification: JobSpecification,
        whenReady: @escaping DumpPause
    ) async throws -> any FrozenPageSource
    /// Whether a dump was made without the memory.
    func lacksMemory(_ folders: CheckpointFolders) -> Bool
    /// Marks a dump from which the destination may already have resumed the job.
    ///
    /// If the agent restarts, it keeps such a dump and leaves the container frozen.
    func markRetained(_ folders: CheckpointFolders, migration: UInt64) throws
    /// The folders of a container's marked dump; nil if there is none.
    func retainedFolders(_ key: ContainerKey) -> CheckpointFolders?
    /// The containers whose dumps were marked by `markRetained` and contain file locks.
    ///
    /// Such a dump outlives its container, which is killed to release the locks.
    func retainedDumpsWithLocks() -> [ContainerKey]
    /// Whether a container holds file locks in a mount, so that it must end before the destination resumes the job.
    func holdsLocks(_ key: ContainerKey) -> Bool
    /// Throws if a migration would harm the container's open files; returns ``holdsLocks(_:)``.
    func requireMigratableFiles(of key: ContainerKey) async throws -> Bool
    /// Flushes a frozen container's writes to its file servers, and records its locked files in the dump.
    func flushMounts(of key: ContainerKey, _ folders: CheckpointFolders) async throws
    /// Throws if another program has used the locked files since the flush.
    ///
    /// Returns the files for which that cannot be determined.
    func requireReleasableLocks(of key: ContainerKey, _ folders: CheckpointFolders) async throws -> Set<String>
    /// Whether a dump has an archive of the writable layer.
    func hasLayer(_ folders: CheckpointFolders) -> Bool
    /// Reads from a dump's page maps which pages it contains and which it omits.
    func dumpedMemory(in images: String) throws -> DumpedMemory
    /// Checks that this node can take a migrating job, and fetches the image that the job runs from.
    func prepareDestination(
        _ specification: JobSpecification,
        of job: JobID,
        _ facts: MigrationFacts,
        under securityContext: SecurityContext?
    ) async throws
}

/// The memory of a frozen source container, which the destination of a migration reads page by page.
package protocol FrozenPageSource: PageSource {
    /// Detaches after the destination has received all pages; the container must not run again.
    func complete() async throws
    /// Detaches and leaves the container frozen and unchanged, so that it can be thawed.
    func abort() async
}
