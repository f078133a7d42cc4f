package import Checkpointing
package import JobModel
package import ClusterState
import Containers
package import Copies
import LinuxSystem
import ResourceSamples

// The dumps of outgoing migrations, which survive an agent restart, and the checks for incoming migrations.
extension SystemContainerHost: MigrationHost {
    /// The suffix of a migration's dump folder.
    static let migrationSuffix = "-migration"
    /// A file in the dump folder that marks a possible hand-over, and contains the migration's number.
    private static let handoverMarkerName = "held"
    /// A file in the dump folder that marks a dump without memory.
    private static let lazyMarkerName = "lazy"

    /// The containers that may have been handed over to another node, with the numbers of their migrations.
    func interruptedMigrations() -> [ContainerID: UInt64] {
        var found: [ContainerID: UInt64] = [:]
        for name in (try? FileSystem.list(scratchFolder)) ?? [] where name.hasSuffix(Self.migrationSuffix) {
            let id = ContainerID(rawValue: String(name.dropLast(Self.migrationSuffix.count)))
            guard id.parts != nil,
                let mark = try? FileSystem.readLine("\(scratchFolder)/\(name)/\(Self.handoverMarkerName)")
            else {
                continue
            }
            // Treat a corrupt marker as migration 0, which matches no real migration. The container then stays frozen
            // until the Raft log shows which node owns the job.
            found[id] = UInt64(mark) ?? 0
        }
        return found
    }

    package func prepareMigration(
        _ key: ContainerKey,
        specification: JobSpecification,
        isLazy: Bool
    ) async throws -> CheckpointFolders {
        try await requireResponsiveMounts(of: key, specification)
        let folders = try makeFolders(key, "migration")
        do {
            try await precopyStreams(of: key, into: folders)
            try await endSSHConnections(of: key)
            try await runtime.waitForCommands(in: id(key))
            try await runtime.requireCheckpointable(
                id(key),
                tcpEstablished: specification.checkpoint.tcpEstablished,
                in: folders.root,
                withMemory: !isLazy
            )
            if isLazy { try FileSystem.writeAtomically("", to: "\(folders.root)/\(Self.lazyMarkerName)", mode: 0o600) }
        } catch {
            await removeFolders(folders)
            throw error
        }
        return folders
    }

    package func dumpLazily(
        _ key: ContainerKey,
        into folders: CheckpointFolders,
        specification: JobSpecification,
        whenReady: @escaping DumpPause
    ) async throws -> any FrozenPageSource {
        let (_, memory) = try await runtime.dumpLazily(
            id(key),
            folder: folders.root,
            tcpEstablished: specification.checkpoint.tcpEstablished,
            whenReady: whenReady
        )
        do {
            try await captureStreams(of: key, into: folders)
            try await completeImages(of: key, specification, in: folders)
        } catch {
            await memory.abort()
            throw error
        }
        return memory
    }

    /// Why this node cannot use post-copy for a container with a user namespace, or nil if it can.
    package var isolatedPostCopyBlocker: String? { runtime.isolatedPostCopyBlocker }

    package func lacksMemory(_ folders: CheckpointFolders) -> Bool {
        FileSystem.exists("\(folders.root)/\(Self.lazyMarkerName)")
    }

    package func markRetained(_ folders: CheckpointFolders, migration: UInt64) throws {
        try FileSystem.writeAtomically("\(migration)\n", to: "\(folders.root)/\(Self.handoverMarkerName)", mode: 0o600)
    }

    package func retainedFolders(_ key: ContainerKey) -> CheckpointFolders? {
        let folders = CheckpointFolders(root: "\(scratchFolder)/\(key)\(Self.migrationSuffix)")
        return FileSystem.exists("\(folders.root)/\(Self.handoverMarkerName)") ? folders : nil
    }

    package func retainedDumpsWithLocks() -> [ContainerKey] {
        interruptedMigrations().keys.compactMap(\.parts).map { ContainerKey(job: $0.job, incarnation: $0.incarnation) }
            .filter { key in retainedFolders(key).map { ContainerRuntime.hasLocks(images: $0.images) } ?? false }
    }

    package func holdsLocks(_ key: ContainerKey) -> Bool { runtime.holdsLocks(id(key)) }

    package func requireMigratableFiles(of key: ContainerKey) async throws -> Bool {
        try await runtime.requireMigratableFiles(of: id(key))
    }

    package func flushMounts(of key: ContainerKey, _ folders: CheckpointFolders) async throws {
        try await runtime.flushMounts(of: id(key), images: folders.images)
    }

    package func requireReleasableLocks(of key: ContainerKey, _ folders: CheckpointFolders) async throws -> Set<String>
    {
        try await runtime.requireReleasableLocks(of: id(key), images: folders.images)
    }

    package func hasLayer(_ folders: CheckpointFolders) -> Bool { FileSystem.exists(folders.layer) }

    package func dumpedMemory(in images: String) throws -> DumpedMemory {
        try ContainerRuntime.dumpedMemory(in: images)
    }

    /// Describes a job's container to the destination of a migration.
    package func migrationFacts(of job: JobID) -> MigrationFacts {
        let key = openContainers.filter { $0.job == job }.max()
        let memory = key.flatMap { sample($0) }?.memory ?? .zero
        return MigrationFacts(
            image: jobImages.image(of: job),
            memory: memory,
            isLazy: MigrationFacts.isLazy(memory, blocker: postCopyBlocker) && key.map(holdsLocks) != true
        )
    }

    package func prepareDestination(
        _ specification: JobSpecification,
        of job: JobID,
        _ facts: MigrationFacts,
        under securityContext: SecurityContext?
    ) async throws {
        try runtime.requireRestorable()
        try securityContext?.check(specification)
        try await offloadingBlockingIO(of: specification) { [runtime] in
            try runtime.userFiles.requireMounts(specification.mounts, under: securityContext)
        }
        for mount in specification.mounts where try await PathProbe.shared.state(of: mount.source) == .missing {
            throw ContainerError(
                .settingInvalid,
                "The folder \(mount.source), which the job has mounted, is not on this node.",
                remedy: "Migrate the job only to nodes where its mounted folders are."
            )
        }
        let space = try FileSystem.space(at: scratchFolder).available
        guard facts.requiredSpace <= space else {
            throw ContainerError(
                .diskFull,
                "The job uses \(facts.memory) of memory, \(scratchFolder) has space for \(space), "
                    + "and \(facts.requiredSpace) are needed for the migration.",
                remedy: "Free memory, or give checkpoints.tmpfs more space."
            )
        }
        // Fetch the files now, while the job still runs on the source.
        _ = try await sharedFiles(of: job, specification)
        _ = try await datasetMounts(of: job, specification)
        let access = await imageAccess(of: job)
        let prepared = try await images.prepare(
            specification.image,
            pinned: facts.image,
            under: securityContext,
            access: access
        )
        nodeFiles.pin(
            facts.image?.completed(by: prepared.pin) ?? prepared.pin,
            of: job,
            isStored: prepared.size > .zero
        )
    }
}

extension FrozenMemory: FrozenPageSource {}
