import Checkpointing
import JobModel
import ClusterState
import struct Containers.ContainerAlarm
import struct Containers.BufferedFrames
import struct Containers.PreparedImage
import ImageStore
import LinuxSystem
import ResourceSamples
import Synchronization

@testable import Copies
@testable import Jobs

// Simulated containers have no network, and no memory that could follow them.
extension SimulatedContainerHost {
    func image(for plan: ContainerPlan) async throws -> PreparedImage? { nil }
    func fetchInputs(for plan: ContainerPlan) async throws -> ContainerInputs { ([], plan.specification.environment) }

    func handOverNetwork(_ key: ContainerKey) async throws -> BufferedFrames { BufferedFrames() }
    func lockNetwork(_ key: ContainerKey) async throws {}
    func containerAddresses() async throws -> Set<IPv4Address> { [] }
    func forgetTranslations(_ key: ContainerKey) async {}
    func dropOutgoingFrames(_ key: ContainerKey) async throws {}
    func inject(_ held: BufferedFrames, into key: ContainerKey) async throws {}
    func announce(_ key: ContainerKey) async throws {}
    func unlockNetwork(_ key: ContainerKey) async throws {}

    /// It never does.
    func mayHaveRun(_ key: ContainerKey) -> Bool { false }

    /// As for a checkpoint.
    func prepareMigration(
        _ key: ContainerKey,
        specification: JobSpecification,
        isLazy: Bool
    ) async throws -> CheckpointFolders {
        try await prepareCheckpoint(key, specification: specification)
    }

    /// Only where containers can run before their memory is there.
    func dumpLazily(
        _ key: ContainerKey,
        into folders: CheckpointFolders,
        specification: JobSpecification,
        whenReady: @escaping DumpPause
    ) async throws -> any FrozenPageSource {
        throw RestoreProblem.unavailable(reason: postCopyBlocker ?? "it dumps all memory")
    }

    /// All of it is there.
    func lacksMemory(_ folders: CheckpointFolders) -> Bool { false }

    /// Containers in memory have no agent that comes after.
    func markRetained(_ folders: CheckpointFolders, migration: UInt64) throws {}

    // They have no files.
    func retainedDumpsWithLocks() -> [ContainerKey] { [] }
    func watchMovedDatabases(of key: ContainerKey, report: @Sendable ([String]) async -> Void) async {}
    func hasOpenedMovedDatabase(_ key: ContainerKey) -> Bool { false }
    func hasShortenedRead(_ key: ContainerKey) async -> Bool { false }
    func holdsLocks(_ key: ContainerKey) -> Bool { false }
    func requireMigratableFiles(of key: ContainerKey) async throws -> Bool { false }
    func flushMounts(of key: ContainerKey, _ folders: CheckpointFolders) async throws {}
    func requireReleasableLocks(of key: ContainerKey, _ folders: CheckpointFolders) async throws -> Set<String> { [] }

    /// No archive.
    func hasLayer(_ folders: CheckpointFolders) -> Bool { false }

    /// None is known.
    func dumpedMemory(in images: String) throws -> DumpedMemory {
        throw RestoreProblem.unavailable(reason: "it dumps all memory")
    }

    /// Everything is here.
    func storeOutput(
        of key: ContainerKey,
        for job: JobRecord,
        hasFinished: Bool,
        under securityContext: SecurityContext?
    ) async -> OutputReport {
        OutputReport()
    }

    func prepareDestination(
        _ specification: JobSpecification,
        of job: JobID,
        _ facts: MigrationFacts,
        under securityContext: SecurityContext?
    ) async throws {}
}
