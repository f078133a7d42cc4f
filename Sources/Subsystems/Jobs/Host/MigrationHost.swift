package import Checkpointing
package import JobModel
package import ClusterState
package import Copies

/// A host that can migrate running containers to and from other nodes.
package protocol MigrationHost: CheckpointHost {
    /// As `prepareCheckpoint`, for a dump that goes to another node and outlives this agent once it is marked;
    /// `isLazy`: without the memory.
    func prepareMigration(
        _ key: ContainerKey,
        specification: JobSpecification,
        isLazy: Bool
    ) async throws -> CheckpointFolders
    /// As `dump`, without the memory, which is read from the container as long as that stands still.
    ///
    /// The folders say that they have no memory; see ``lacksMemory(_:)``. When this agent ends, whoever reads gets no
    /// more, and the container is as it was.
    func dumpLazily(
        _ key: ContainerKey,
        into folders: CheckpointFolders,
        specification: JobSpecification,
        whenReady: @escaping DumpPause
    ) async throws -> any HeldMemory
    /// Whether a dump was made without the memory.
    func lacksMemory(_ folders: CheckpointFolders) -> Bool
    /// Notes that the container of a dump may be another node's: `adopt` leaves it frozen and names the move.
    func markHeld(_ folders: CheckpointFolders, migration: UInt64) throws
    /// What an agent before this one dumped and marked; nil when there is nothing.
    func heldFolders(_ key: ContainerKey) -> CheckpointFolders?
    /// The containers of marked dumps that have file locks; such a dump outlives its container.
    func heldDumpsWithLocks() -> [ContainerKey]
    /// Whether a container holds file locks in a mount, so that it must end before another one resumes the job.
    func holdsLocks(_ key: ContainerKey) -> Bool
    /// Throws if a migration would harm the container's open files; returns ``holdsLocks(_:)``.
    func requireMigratableFiles(of key: ContainerKey, hasOlderNodes: Bool) async throws -> Bool
    /// Sends what a frozen container has written to its file servers, and notes its locked files in the dump.
    func flushMounts(of key: ContainerKey, _ folders: CheckpointFolders) async throws
    /// Throws if somebody has begun to use the locked files since then; returns those whose use would not show.
    func requireReleasableLocks(of key: ContainerKey, _ folders: CheckpointFolders) async throws -> Set<String>
    /// Whether a dump has an archive of the writable layer.
    func hasLayer(_ folders: CheckpointFolders) -> Bool
    /// Reads what the page maps of a dump say that it has, and what it lacks.
    func dumpedMemory(in images: String) throws -> DumpedMemory
    /// Finds out whether a job can come here from another node, and gets its image, by its key when it has one.
    func prepareDestination(
        _ specification: JobSpecification,
        of job: JobID,
        _ facts: MigrationFacts,
        under securityContext: SecurityContext?
    ) async throws
}

/// The memory of a container that stands still here while its job goes on elsewhere, page by page, or is about to.
package protocol HeldMemory: PageSource {
    /// All of it is where the job runs: lets go of the container, which is not to run any more.
    func complete() async throws
    /// Lets go of the container, which is as it was and stands still until it is thawed.
    func abort() async
}
