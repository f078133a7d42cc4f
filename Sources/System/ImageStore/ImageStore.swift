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
    /// Checkpoints in use: a count of readers, or -1 for one that is being changed.
    private let uses = Mutex<[CheckpointLocation: Int]>([:])
    /// Checkpoints that are being written and can be read meanwhile.
    let growing = Mutex<[CheckpointLocation: GrowingImage]>([:])
    /// The size of all incoming copies: the full length where it is known, and otherwise the bytes received so far.
    let arriving = Mutex(UInt64(0))
    /// Serializes the creation and removal of job folders, so that none is removed just before it is used.
    private let folders = Mutex(())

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
        let place = try place(job, generation)
        return try await WorkerThreads.run { _ in
            try self.reading(place) { try ImageReader(place, keychain: self.keychain).index }
        }
    }

    /// Whether there is a checkpoint of this generation, good or not.
    package func contains(_ job: JobID, _ generation: CheckpointGeneration) async -> Bool {
        guard let place = try? place(job, generation) else { return false }
        return (try? await WorkerThreads.run { _ in FileSystem.exists(place.path) }) ?? false
    }

    /// Whether the free space exceeds twice the reserve.
    package var hasFreeSpace: Bool {
        guard let space = try? FileSystem.space(at: folder) else { return false }
        return space.available > configuration.reserve + configuration.reserve
    }

    /// The total size of all checkpoints, counting shared data once.
    package func totalStoredBytes() async throws -> ByteCount {
        try await WorkerThreads.run { _ in try self.occupiedNow() }
    }

    /// Removes a checkpoint durably.
    package func remove(_ job: JobID, _ generation: CheckpointGeneration) async throws {
        let place = try place(job, generation)
        try await WorkerThreads.run { _ in try self.removeNow(place) }
    }

    /// Removes all checkpoints of a job.
    package func removeAll(of job: JobID) async throws {
        let parent = try jobFolder(job)
        try await WorkerThreads.run { _ in
            for record in try self.readRecords(of: job) { try self.removeNow(self.place(job, record.generation)) }
            if FileSystem.exists(parent), unsafe rmdir(parent) != 0, errno != ENOENT {
                throw SystemError.last("remove folder", parent)
            }
        }
    }

    /// Removes and returns the checkpoints that the policy does not retain, for one job or for all.
    ///
    /// Those in use stay until the next call.
    @discardableResult
    package func retire(
        keeping policy: RetentionPolicy,
        of job: JobID? = nil,
        arriving: ByteCount = .zero
    ) async throws -> [CheckpointRecord] {
        try await WorkerThreads.run { cancellation in
            let records = try (job.map { [$0] } ?? self.listJobs()).flatMap { try self.readRecords(of: $0) }
            var removed: [CheckpointRecord] = []
            for record in policy.retired(amongAll: records, arriving: arriving) {
                try cancellation.check()
                do {
                    try self.removeNow(self.place(record.job, record.generation))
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
        let place = try place(job, generation)
        try await WorkerThreads.run { _ in
            try self.reading(place) {
                guard !FileSystem.exists(place.damagePath) else { return }
                try FileSystem.writeAtomically(String(reason.prefix(4096)), to: place.damagePath, mode: 0o600)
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

    private func occupiedNow() throws -> ByteCount {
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
    func makeFolders(for place: CheckpointLocation) throws {
        let parent = FileSystem.parent(of: place.path)
        try folders.withLock { _ in
            if !FileSystem.exists(parent) {
                try FileSystem.createFolder(parent, mode: 0o700)
                try FileSystem.synchronizeFolder(of: parent)
            }
            try FileSystem.createFolder(place.partialPath, mode: 0o700)
        }
    }

    /// Removes an unfinished generation, and the job's folder if that is then empty.
    ///
    /// Files that cannot be deleted now are removed when the store is next opened.
    func discardPartial(_ place: CheckpointLocation) {
        bestEffort("remove a partial checkpoint", of: place.job) { try FileSystem.removeAll(place.partialPath) }
        dropFolder(of: place)
    }

    private func dropFolder(of place: CheckpointLocation) {
        folders.withLock { _ in _ = unsafe rmdir(FileSystem.parent(of: place.path)) }
    }

    func readRecords(of job: JobID) throws -> [CheckpointRecord] {
        try names(in: jobFolder(job)).compactMap(Self.generation(named:)).sorted().compactMap { generation in
            record(try place(job, generation))
        }
    }

    /// Builds the catalog record of one generation; nil if it has just been removed.
    private func record(_ place: CheckpointLocation) -> CheckpointRecord? {
        var record = CheckpointRecord(
            job: place.job,
            incarnation: Incarnation(rawValue: 0),
            generation: place.generation,
            taken: .epoch,
            frozen: .zero,
            total: .zero,
            rawBytes: .zero,
            storedBytes: .zero,
            ledger: .zero
        )
        do {
            let reader = try ImageReader(place, keychain: keychain, orOutline: true)
            record = CheckpointRecord(reader.index)
            record.seal = reader.seal
        } catch {
            guard FileSystem.exists(place.path) else { return nil }
            record.damage = "\(error)"
            record.isUnread = (error as? ImageStoreError)?.code != .damaged
        }
        record.storedBytes = [place.dataPath, place.indexPath].reduce(.zero) {
            $0 + (FileSystem.status($1)?.size ?? .zero)
        }
        if FileSystem.exists(place.damagePath) {
            record.damage = (try? FileSystem.readText(place.damagePath)) ?? "it was marked as damaged"
            record.isUnread = false
        }
        return record
    }

    func removeNow(_ place: CheckpointLocation) throws {
        try changing(place) {
            guard FileSystem.exists(place.path) else { throw notFound(place) }
            try FileSystem.removeAll(place.removedPath)
            guard unsafe rename(place.path, place.removedPath) == 0 else {
                throw ImageStoreError.system(.last("rename", place.path), doing: "A checkpoint could not be removed")
            }
            try observer?(.removalRenamed)
            try FileSystem.synchronizeFolder(of: place.path)
            try observer?(.removalSynchronized)
            try FileSystem.removeAll(place.removedPath)
            dropFolder(of: place)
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
    func reading<Result>(_ place: CheckpointLocation, _ body: () throws -> Result) throws -> Result {
        try beginReading(place)
        defer { endReading(place) }
        return try body()
    }

    /// Keeps others from changing this checkpoint until `endReading`.
    func beginReading(_ place: CheckpointLocation) throws {
        try uses.withLock { uses in
            guard uses[place, default: 0] >= 0 else { throw busy(place) }
            uses[place, default: 0] += 1
        }
        guard FileSystem.exists(place.path) else {
            endReading(place)
            throw notFound(place)
        }
    }

    func endReading(_ place: CheckpointLocation) {
        uses.withLock { uses in
            let readers = uses[place, default: 1] - 1
            uses[place] = readers == 0 ? nil : readers
        }
    }

    /// Runs `body` while no one else uses this checkpoint.
    func changing<Result>(_ place: CheckpointLocation, _ body: () throws -> Result) throws -> Result {
        try beginChanging(place)
        defer { endChanging(place) }
        return try body()
    }

    /// Keeps others from using this checkpoint until `endChanging`.
    func beginChanging(_ place: CheckpointLocation) throws {
        try uses.withLock { uses in
            guard uses[place] == nil else { throw busy(place) }
            uses[place] = -1
        }
    }

    func endChanging(_ place: CheckpointLocation) { uses.withLock { $0[place] = nil } }

    private func busy(_ place: CheckpointLocation) -> ImageStoreError {
        ImageStoreError(
            .busy,
            "Checkpoint \(place.generation) of job \(place.job) is being read or written; try again when that is done."
        )
    }

    func notFound(_ place: CheckpointLocation) -> ImageStoreError {
        ImageStoreError(
            .notFound,
            "Job \(place.job) has no checkpoint \(place.generation) in \(folder); `godwit job show` lists those there are."
        )
    }
}

// MARK: Names

extension ImageStore {
    func place(_ job: JobID, _ generation: CheckpointGeneration) throws -> CheckpointLocation {
        CheckpointLocation(job: job, generation: generation, path: "\(try jobFolder(job))/\(generation)")
    }

    func jobFolder(_ job: JobID) throws -> String {
        guard Self.isJobName(job.rawValue) else {
            throw ImageStoreError(.unsuitable, "\"\(job)\" cannot be the id of a job.")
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
            taken: index.taken,
            frozen: index.frozen,
            total: index.total,
            rawBytes: index.rawBytes,
            storedBytes: .bytes(Int64(clamping: index.dataLength)),
            ledger: index.ledger
        )
        sharedBytes = index.sharedBytes
    }
}
