package import Checkpointing
package import ClusterModel
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// The checkpoints that a node keeps on its disk.
///
/// Each generation of a job is a folder `JOB/GENERATION` with the files `data`, `index` and, if damage was found,
/// `damaged`. The folder is renamed into place after it has been flushed, so a crash leaves a generation either
/// complete or absent. All I/O runs on worker threads, outside Swift's cooperative pool.
package final class ImageStore: Sendable {
    /// The store's folder, which has mode 0700 because checkpoints contain the jobs' memory.
    package let folder: String
    package let configuration: ImageStoreConfiguration
    /// The encryption keys; without a key, checkpoints are stored unencrypted.
    package let keychain: CheckpointKeychain
    let observer: StoreObserver?
    private let lock: PositionedFile
    /// The lock state of each checkpoint in use: the number of readers, or -1 while it is being changed.
    private let lockCounts = Mutex<[CheckpointLocation: Int]>([:])
    /// Checkpoints that are being written and can be read meanwhile.
    let growingImages = Mutex<[CheckpointLocation: GrowingImage]>([:])
    /// The size of all incoming copies: the full length where it is known, and otherwise the bytes received so far.
    let incomingBytes = Mutex(UInt64(0))
    /// Serializes the creation and removal of job folders, so that none is removed just before it is used.
    private let folderLock = Mutex(())

    /// Opens a store, creating its folder if necessary, and removes partial files left by a crash.
    ///
    /// Only one process may have it open; a second one is refused.
    package init(
        folder: String,
        configuration: ImageStoreConfiguration = ImageStoreConfiguration(),
        keychain: CheckpointKeychain = CheckpointKeychain(),
        observer: StoreObserver? = nil
    ) throws {
        self.keychain = keychain
        self.folder = folder
        self.configuration = configuration
        self.observer = observer
        if !FileSystem.exists(folder) {
            try FileSystem.createFolder(folder, mode: 0o700)
            try FileSystem.synchronizeFolder(of: folder)
        }
        guard unsafe chmod(folder, 0o700) == 0 else { throw SystemError.last("change the mode of", folder) }
        lock = try PositionedFile("\(folder)/.lock", O_RDWR | O_CREAT)
        guard try lock.tryLock() else {
            throw ImageStoreError(
                .busy,
                "Another agent uses the checkpoints in \(folder); stop it, or give this one another state folder."
            )
        }
        try clearLeftovers()
    }

    deinit { lock.unlock() }

    /// Every job that has checkpoints here, sorted.
    package func jobs() async throws -> [JobID] {
        try await WorkerThreads.run { _ in try self.listJobs() }
    }

    /// The checkpoints of a job, oldest first; a generation whose index cannot be read is listed as damaged.
    package func generations(of job: JobID) async throws -> [CheckpointRecord] {
        try await WorkerThreads.run { _ in try self.readRecords(of: job) }
    }

    /// The checkpoints of all jobs, by job and generation.
    package func allGenerations() async throws -> [CheckpointRecord] {
        try await WorkerThreads.run { _ in try self.listJobs().flatMap { try self.readRecords(of: $0) } }
    }

    /// Reads a checkpoint's index, and verifies headers and lengths but not the data.
    package func inspect(_ job: JobID, _ generation: CheckpointGeneration) async throws -> ImageIndex {
        let location = try location(job, generation)
        return try await WorkerThreads.run { _ in
            try self.withReadLock(location) { try ImageReader(location, keychain: self.keychain).index }
        }
    }

    /// Whether there is a checkpoint of this generation, even a damaged one.
    package func contains(_ job: JobID, _ generation: CheckpointGeneration) async -> Bool {
        guard let location = try? location(job, generation) else { return false }
        return (try? await WorkerThreads.run { _ in FileSystem.exists(location.path) }) ?? false
    }

    /// Whether the free space exceeds twice the reserve.
    package var hasFreeSpace: Bool {
        guard let space = try? FileSystem.space(at: folder) else { return false }
        return space.available > configuration.reserve + configuration.reserve
    }

    /// The total size of all checkpoints, counting shared data once.
    package func totalStoredBytes() async throws -> ByteCount {
        try await WorkerThreads.run { _ in try self.measureStoredBytes() }
    }

    /// Removes a checkpoint durably.
    package func remove(_ job: JobID, _ generation: CheckpointGeneration) async throws {
        let location = try location(job, generation)
        try await WorkerThreads.run { _ in try self.removeBlocking(location) }
    }

    /// Removes all checkpoints of a job.
    package func removeAll(of job: JobID) async throws {
        let parent = try jobFolder(job)
        try await WorkerThreads.run { _ in
            for record in try self.readRecords(of: job) {
                try self.removeBlocking(self.location(job, record.generation))
            }
            if FileSystem.exists(parent), unsafe rmdir(parent) != 0, errno != ENOENT {
                throw SystemError.last("remove folder", parent)
            }
        }
    }

    /// Removes and returns the checkpoints that the policy does not retain, for one job or for all.
    ///
    /// Checkpoints that are in use stay until the next call.
    @discardableResult
    package func retire(
        keeping policy: RetentionPolicy,
        of job: JobID? = nil,
        arriving: ByteCount = .zero
    ) async throws -> [CheckpointRecord] {
        try await WorkerThreads.run { cancellation in
            let records = try (job.map { [$0] } ?? self.listJobs()).flatMap { try self.readRecords(of: $0) }
            var removed: [CheckpointRecord] = []
            for record in policy.checkpointsToDelete(amongAll: records, arriving: arriving) {
                try cancellation.check()
                do {
                    try self.removeBlocking(self.location(record.job, record.generation))
                    removed.append(record)
                } catch let error as ImageStoreError where error.code == .busy || error.code == .notFound {
                    continue
                }
            }
            return removed
        }
    }

    /// Durably marks a checkpoint as damaged, so that no restore uses it again.
    ///
    /// An existing mark keeps its reason.
    package func markDamaged(_ job: JobID, _ generation: CheckpointGeneration, reason: String) async throws {
        let location = try location(job, generation)
        try await WorkerThreads.run { _ in
            try self.withReadLock(location) {
                guard !FileSystem.exists(location.damagePath) else { return }
                try FileSystem.writeAtomically(String(reason.prefix(4096)), to: location.damagePath, mode: 0o600)
                try self.observer?(.marked)
            }
        }
    }
}

// MARK: On the store's own threads

extension ImageStore {
    func listJobs() throws -> [JobID] {
        try FileSystem.list(folder).filter { Self.isJobName($0) && $0 != ".lock" }.map(JobID.init(rawValue:))
    }

    private func measureStoredBytes() throws -> ByteCount {
        var counted: Set<UInt64> = []
        var sum: Int64 = 0
        for job in try listJobs() {
            let parent = try jobFolder(job)
            guard FileSystem.status(parent)?.kind == .folder else { continue }
            for generation in try names(in: parent) where Self.generation(named: generation) != nil {
                for file in (try? FileSystem.list("\(parent)/\(generation)")) ?? [] {
                    var status = stat()
                    guard unsafe lstat("\(parent)/\(generation)/\(file)", &status) == 0,
                        status.st_nlink < 2 || counted.insert(UInt64(status.st_ino)).inserted
                    else { continue }
                    sum += Int64(status.st_size)
                }
            }
        }
        return .bytes(sum)
    }

    /// Lists a job's folder; empty if the folder has just been removed.
    private func names(in folder: String) throws -> [String] {
        do throws(SystemError) { return try FileSystem.list(folder) } catch {
            guard error.isAbsent else { throw error }
            return []
        }
    }

    /// Creates the temporary folder for a new generation, and the job's folder if it is missing.
    func makeFolders(for location: CheckpointLocation) throws {
        let parent = FileSystem.parent(of: location.path)
        try folderLock.withLock { _ in
            if !FileSystem.exists(parent) {
                try FileSystem.createFolder(parent, mode: 0o700)
                try FileSystem.synchronizeFolder(of: parent)
            }
            try FileSystem.createFolder(location.partialPath, mode: 0o700)
        }
    }

    /// Removes an unfinished generation, and the job's folder if that is then empty.
    ///
    /// Files that cannot be deleted now are removed when the store is next opened.
    func discardPartial(_ location: CheckpointLocation) {
        bestEffort("remove a partial checkpoint", of: location.job) { try FileSystem.removeAll(location.partialPath) }
        removeEmptyJobFolder(of: location)
    }

    private func removeEmptyJobFolder(of location: CheckpointLocation) {
        folderLock.withLock { _ in _ = unsafe rmdir(FileSystem.parent(of: location.path)) }
    }

    func readRecords(of job: JobID) throws -> [CheckpointRecord] {
        try names(in: jobFolder(job)).compactMap(Self.generation(named:)).sorted().compactMap { generation in
            record(try location(job, generation))
        }
    }

    /// Builds the catalog record of one generation; nil if it has just been removed.
    private func record(_ location: CheckpointLocation) -> CheckpointRecord? {
        var record = CheckpointRecord(
            job: location.job,
            incarnation: Incarnation(rawValue: 0),
            generation: location.generation,
            taken: .epoch,
            frozen: .zero,
            total: .zero,
            rawBytes: .zero,
            storedBytes: .zero,
            ledger: .zero
        )
        do {
            let reader = try ImageReader(location, keychain: keychain, orOutline: true)
            record = CheckpointRecord(reader.index)
            record.seal = reader.seal
        } catch {
            guard FileSystem.exists(location.path) else { return nil }
            record.damage = "\(error)"
            record.isUnread = (error as? ImageStoreError)?.code != .damaged
        }
        record.storedBytes = [location.dataPath, location.indexPath].reduce(.zero) {
            $0 + (FileSystem.status($1)?.size ?? .zero)
        }
        if FileSystem.exists(location.damagePath) {
            record.damage = (try? FileSystem.readText(location.damagePath)) ?? "it was marked as damaged"
            record.isUnread = false
        }
        return record
    }

    func removeBlocking(_ location: CheckpointLocation) throws {
        try withWriteLock(location) {
            guard FileSystem.exists(location.path) else { throw notFoundError(location) }
            try FileSystem.removeAll(location.removedPath)
            guard unsafe rename(location.path, location.removedPath) == 0 else {
                throw ImageStoreError.system(.last("rename", location.path), doing: "A checkpoint could not be removed")
            }
            try observer?(.removalRenamed)
            try FileSystem.synchronizeFolder(of: location.path)
            try observer?(.removalSynchronized)
            try FileSystem.removeAll(location.removedPath)
            removeEmptyJobFolder(of: location)
            try observer?(.removalCleared)
        }
    }

    private func clearLeftovers() throws {
        try FileSystem.removeAll(importSpool)
        for job in try listJobs() {
            let parent = try jobFolder(job)
            guard FileSystem.status(parent)?.kind == .folder else { continue }
            for name in try FileSystem.list(parent) {
                if name.hasSuffix(".partial") || name.hasSuffix(".removed") {
                    try FileSystem.removeAll("\(parent)/\(name)")
                } else if Self.generation(named: name) != nil {
                    for file in try FileSystem.list("\(parent)/\(name)") where file.hasSuffix(".tmp") {
                        try FileSystem.removeAll("\(parent)/\(name)/\(file)")
                    }
                }
            }
            // This succeeds only if the job has no checkpoints left.
            _ = unsafe rmdir(parent)
        }
    }

    /// Runs `body` while no one changes this checkpoint.
    func withReadLock<Result>(_ location: CheckpointLocation, _ body: () throws -> Result) throws -> Result {
        try beginReading(location)
        defer { endReading(location) }
        return try body()
    }

    /// Keeps others from changing this checkpoint until `endReading`.
    func beginReading(_ location: CheckpointLocation) throws {
        try lockCounts.withLock { lockCounts in
            guard lockCounts[location, default: 0] >= 0 else { throw busyError(location) }
            lockCounts[location, default: 0] += 1
        }
        guard FileSystem.exists(location.path) else {
            endReading(location)
            throw notFoundError(location)
        }
    }

    func endReading(_ location: CheckpointLocation) {
        lockCounts.withLock { lockCounts in
            let readers = lockCounts[location, default: 1] - 1
            lockCounts[location] = readers == 0 ? nil : readers
        }
    }

    /// Runs `body` while no one else uses this checkpoint.
    func withWriteLock<Result>(_ location: CheckpointLocation, _ body: () throws -> Result) throws -> Result {
        try beginWriting(location)
        defer { endWriting(location) }
        return try body()
    }

    /// Keeps others from using this checkpoint until `endWriting`.
    func beginWriting(_ location: CheckpointLocation) throws {
        try lockCounts.withLock { lockCounts in
            guard lockCounts[location] == nil else { throw busyError(location) }
            lockCounts[location] = -1
        }
    }

    func endWriting(_ location: CheckpointLocation) { lockCounts.withLock { $0[location] = nil } }

    private func busyError(_ location: CheckpointLocation) -> ImageStoreError {
        ImageStoreError(
            .busy,
            "Checkpoint \(location.generation) of job \(location.job) is being read or written; try again when that is done."
        )
    }

    func notFoundError(_ location: CheckpointLocation) -> ImageStoreError {
        ImageStoreError(
            .notFound,
            "Job \(location.job) has no checkpoint \(location.generation) in \(folder); `godwit job show` lists its checkpoints."
        )
    }
}

// MARK: Names

extension ImageStore {
    func location(_ job: JobID, _ generation: CheckpointGeneration) throws -> CheckpointLocation {
        CheckpointLocation(job: job, generation: generation, path: "\(try jobFolder(job))/\(generation)")
    }

    func jobFolder(_ job: JobID) throws -> String {
        guard Self.isJobName(job.rawValue) else {
            throw ImageStoreError(.unsuitable, "\"\(job)\" is not a valid job ID.")
        }
        return "\(folder)/\(job)"
    }

    /// Whether a name has 1 to 88 letters, digits, `-` or `_`, so that it cannot leave the folder or match a special
    /// file.
    private static func isJobName(_ name: String) -> Bool {
        (1...DataFileHeader.jobByteLimit).contains(name.utf8.count)
            && name.utf8.allSatisfy {
                switch $0 {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"):
                    true
                default: false
                }
            }
    }

    /// Parses a generation's folder name, accepting only the canonical decimal form.
    static func generation(named name: String) -> CheckpointGeneration? {
        guard let number = UInt32(name), String(number) == name else { return nil }
        return CheckpointGeneration(rawValue: number)
    }
}

extension CheckpointRecord {
    /// Creates a record from an index; `storedBytes` excludes the index file itself.
    init(_ index: ImageIndex) {
        self.init(
            job: index.job,
            incarnation: index.incarnation,
            generation: index.generation,
            taken: index.takenAt,
            frozen: index.frozenDuration,
            total: index.totalDuration,
            rawBytes: index.rawBytes,
            storedBytes: .bytes(Int64(clamping: index.dataLength)),
            ledger: index.cpuTime
        )
        sharedBytes = index.sharedBytes
    }
}
