package import Checkpointing
package import ClusterModel
package import ClusterState
package import ImageStore
import LinuxSystem
package import Secrets

/// The checkpoints on this node's disk.
package struct SystemCheckpointStore: CheckpointStore {
    private let store: ImageStore
    package let disk: CheckpointDisk
    /// Bytes that all checkpoints together may take.
    private let spaceLimit: ByteCount
    private let keys: JobKeyProvider

    /// The space limit for accepting other nodes' checkpoints; the rest of `spaceLimit` is reserved for this node's own
    /// checkpoints.
    private var copyLimit: ByteCount { ByteCount(rawValue: spaceLimit.rawValue / 5 * 4) }

    package init(
        store: ImageStore,
        spaceLimit: ByteCount,
        keys: @escaping @Sendable () async -> [CheckpointKey] = { [] },
        openKey: @escaping @Sendable (JobID, KeyUse) async throws -> CheckpointKey? = { _, _ in nil }
    ) {
        disk = CheckpointDisk(folder: store.folder)
        self.store = store
        self.spaceLimit = spaceLimit
        self.keys = JobKeyProvider(keychain: store.keychain, clusterKeys: keys, decryptKey: openKey)
    }

    package func store(
        _ request: CheckpointRequest,
        folders: CheckpointFolders,
        hasLayer: Bool,
        moment: CheckpointTimes,
        onGrowing: @escaping @Sendable () -> Void
    ) async throws -> CheckpointRecord {
        if let diskProblem = disk.mountProblem() { throw ImageStoreError(.system, diskProblem) }
        let used = try await store.totalStoredBytes()
        guard used < spaceLimit else {
            throw ImageStoreError(
                .noSpace,
                "Checkpoints take \(used) on this node, and `checkpoints.spaceLimit` allows \(spaceLimit). Raise it, or let "
                    + "jobs keep fewer generations."
            )
        }
        let source = ImageSource(
            job: request.job,
            incarnation: request.incarnation,
            generation: request.generation,
            takenAt: moment.takenAt,
            cpuTime: moment.cpuTime,
            frozenTime: moment.freezeDuration,
            elapsed: moment.elapsed,
            imagesFolder: folders.images,
            layerArchive: hasLayer ? folders.layer : nil
        )
        return try await keys.withKey(request.job, .writing) {
            try await store.store(source, sharing: true, onGrowing: onGrowing)
        }
    }

    package func mountProblem() async -> String? { disk.mountProblem() }

    /// Runs `body` with the job's key, and reports an unmounted disk instead of a missing checkpoint.
    private func withReadAccess<Result: Sendable>(
        _ job: JobID,
        _ use: KeyUse,
        _ body: () async throws -> Result
    ) async throws -> Result {
        do { return try await keys.withKey(job, use, body) } catch let error as ImageStoreError
            where error.code == .notFound
        {
            guard let diskProblem = disk.mountProblem() else { throw error }
            throw ImageStoreError(.system, diskProblem)
        }
    }

    package func openGrowing(job: JobID, generation: CheckpointGeneration) -> (any CopyData)? {
        store.growingImage(job, generation)
    }

    package func catalog() async throws -> [CheckpointRecord] {
        await keys.refresh()
        return try await store.allGenerations()
    }

    package func check(job: JobID, generation: CheckpointGeneration) async throws {
        try await readingForRestore(job, generation) { _ = try await store.inspect(job, generation) }
    }

    package func extract(
        job: JobID,
        generation: CheckpointGeneration,
        into folders: CheckpointFolders,
        lazily: Bool
    ) async throws -> ExtractedImages {
        var pages: StoredPages?
        try await readingForRestore(job, generation) {
            if lazily {
                pages = try await store.extractWithoutMemory(
                    job,
                    generation,
                    to: folders.images,
                    layerArchive: folders.layer,
                    minimum: Self.lazyMinimum
                ).pages
            } else {
                _ = try await store.extract(job, generation, to: folders.images, layerArchive: folders.layer)
            }
        }
        return ExtractedImages(hasLayer: FileSystem.exists(folders.layer), pages: pages.map(StoredPageSource.init))
    }

    /// The minimum memory size for a lazy restore; below it, starting a page server costs more time than it saves.
    private static let lazyMinimum = ByteCount.mebibytes(32)

    package func markDamaged(job: JobID, generation: CheckpointGeneration, reason: String) async throws {
        try await store.markDamaged(job, generation, reason: reason)
    }

    package func remove(job: JobID, generation: CheckpointGeneration) async throws {
        do {
            try await store.remove(job, generation)
        } catch let error as ImageStoreError where error.code == .notFound {
            return
        }
    }

    // MARK: Copies

    package func contains(job: JobID, generation: CheckpointGeneration) async -> Bool {
        await store.contains(job, generation)
    }

    package func verify(job: JobID, generation: CheckpointGeneration, bytesPerSecond: Int64) async throws {
        try await mappingStoreErrors {
            _ = try await withReadAccess(job, .verifying(generation)) {
                try await store.verify(job, generation, bytesPerSecond: bytesPerSecond)
            }
        }
    }

    package func findDamage(
        job: JobID,
        generation: CheckpointGeneration,
        bytesPerSecond: Int64,
        progress: @escaping @Sendable (VerificationProgress) -> Void
    ) async throws -> ImageVerification {
        try await mappingStoreErrors {
            try await withReadAccess(job, .verifying(generation)) {
                try await store.examine(job, generation, bytesPerSecond: bytesPerSecond, progress: progress)
            }
        }
    }

    package func openOutgoing(
        job: JobID,
        generation: CheckpointGeneration,
        held: [CheckpointGeneration]
    ) async throws -> any OutgoingCopy {
        try await mappingStoreErrors {
            try await withReadAccess(job, .verifying(generation)) {
                try await store.openOutgoing(job, generation, held: held)
            }
        }
    }

    package func export(
        job: JobID,
        generation: CheckpointGeneration,
        description: [UInt8],
        document: [UInt8]
    ) async throws -> any OutgoingArchive {
        try await withReadAccess(job, .reading(generation)) {
            try await store.export(job, generation, description: description, document: document)
        }
    }

    package func receiveArchive() async throws -> any IncomingArchive {
        if let diskProblem = disk.mountProblem() { throw CopyProblem.unavailable(reason: diskProblem) }
        let used = try await store.totalStoredBytes()
        guard used < spaceLimit else {
            throw CopyProblem.unavailable(
                reason:
                    "Checkpoints take \(used) on this node, and `checkpoints.spaceLimit` allows \(spaceLimit)."
            )
        }
        return EncryptingArchive(archive: try await store.receiveArchive(), keys: keys)
    }

    package func openIncoming(
        job: JobID,
        generation: CheckpointGeneration,
        sharing: Bool
    ) async throws -> any IncomingCopy {
        if let diskProblem = disk.mountProblem() { throw CopyProblem.unavailable(reason: diskProblem) }
        let used = try await store.totalStoredBytes()
        guard used < copyLimit else {
            throw CopyProblem.unavailable(
                reason:
                    "Checkpoints take \(used) on this node, and copies for others leave a fifth of checkpoints.spaceLimit (\(spaceLimit)) free."
            )
        }
        return TranslatedIncomingCopy(
            copy: try await mappingStoreErrors {
                try await store.openIncoming(job, generation, sharing: sharing, spaceLimit: copyLimit - used)
            },
            job: job,
            generation: generation,
            keys: keys
        )
    }

    package func space() async -> (used: ByteCount, bound: ByteCount)? {
        guard let used = try? await store.totalStoredBytes() else { return nil }
        return (used, spaceLimit)
    }

    package func isNearlyFull() async -> Bool {
        if disk.mountProblem() != nil { return true }
        guard let used = try? await store.totalStoredBytes() else { return true }
        return used.rawValue >= copyLimit.rawValue / 10 * 9 || !store.hasFreeSpace
    }

    /// Runs `body`, and converts a store error to a `RestoreProblem`, which says whether the checkpoint is at fault.
    private func readingForRestore(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        _ body: () async throws -> Void
    ) async throws {
        do {
            try await withReadAccess(job, .reading(generation), body)
        } catch let error as ImageStoreError {
            throw error.restoreProblem
        }
    }
}

/// Serves the memory of a stored checkpoint to a lazily restored container.
private struct StoredPageSource: PageSource {
    private let pages: StoredPages

    init(_ pages: StoredPages) { self.pages = pages }

    var byteCount: ByteCount { pages.byteCount }

    func read(process: UInt64, address: UInt64, pageCount: UInt64, into output: inout [UInt8]) throws -> Int {
        do {
            return try pages.read(process: process, address: address, pageCount: pageCount, into: &output)
        } catch let error as ImageStoreError {
            throw error.restoreProblem
        }
    }

    func prefetch(process: UInt64, address: UInt64) { pages.prefetch(process: process, address: address) }
    func close() { pages.close() }
}
