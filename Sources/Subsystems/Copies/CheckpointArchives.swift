package import Checkpointing
package import ClusterModel
package import ImageStore
import Transport

/// A checkpoint that is being exported as a tar archive.
package protocol OutgoingArchive: Sendable {
    /// The size of the archive.
    var byteCount: UInt64 { get }
    /// Returns the next chunk, which is empty at the end.
    func next() async throws -> [UInt8]
}

/// A checkpoint archive that is being imported; releasing it before `adopt` has returned deletes its data.
package protocol IncomingArchive: Sendable {
    func write(_ bytes: [UInt8]) async throws
    /// Checks that the archive is complete and consistent.
    func finish() async throws -> ArchivedImage.Content
    /// Verifies all data, and stores the archive as a checkpoint of a job on this node.
    func adopt(
        as job: JobID,
        _ generation: CheckpointGeneration,
        incarnation: Incarnation
    ) async throws -> CheckpointRecord
}

extension ExportedImage: OutgoingArchive {}

/// The metadata in a checkpoint archive, apart from its index.
package struct ArchiveDescription: Codable, Equatable {
    /// The version of the archive's layout; a reader refuses a newer one.
    package var format = Self.newestFormat
    var cluster: String
    /// The job's ID in the cluster that took the checkpoint.
    package var job: String
    /// The job's name in that cluster.
    package var name: String
    /// The checkpoint's number in that cluster.
    package var generation: UInt32
    /// When the container was frozen.
    package var takenUnixSeconds: Double
    var cpuSeconds: Double
    /// The iterations that the job had completed at the checkpoint.
    package var completedIterations: Int
    var imageBytes: Int64
    /// The release of the agent that wrote the archive.
    package var godwit: String

    package init(
        format: Int = Self.newestFormat,
        cluster: String,
        job: String,
        name: String,
        generation: UInt32,
        takenUnixSeconds: Double,
        cpuSeconds: Double,
        completedIterations: Int,
        imageBytes: Int64,
        godwit: String
    ) {
        self.format = format
        self.cluster = cluster
        self.job = job
        self.name = name
        self.generation = generation
        self.takenUnixSeconds = takenUnixSeconds
        self.cpuSeconds = cpuSeconds
        self.completedIterations = completedIterations
        self.imageBytes = imageBytes
        self.godwit = godwit
    }

    /// The layout that this agent writes, and the newest that it reads.
    package static let newestFormat = 1
}

/// The checkpoint archives that users are uploading, one chunk per request.
package actor ArchiveUploads {
    private struct Key: Hashable {
        var user: UserID
        var name: String
    }
    private struct Upload {
        var archive: any IncomingArchive
        var received: UInt64 = 0
        var lastUse: ContinuousClock.Instant
        var isBusy = false
    }
    private var uploads: [Key: Upload] = [:]
    /// The number of uploads whose archive is still being opened.
    private var openingCount = 0
    private var sweepTask: Task<Void, Never>?
    private let timeout: Duration
    private let openArchive: @Sendable () async throws -> any IncomingArchive

    /// The most concurrent uploads.
    static let limit = 4

    /// An upload that is idle for `timeout` is deleted.
    package init(
        timeout: Duration = .seconds(120),
        openArchive: @escaping @Sendable () async throws -> any IncomingArchive
    ) {
        self.timeout = timeout
        self.openArchive = openArchive
    }

    /// Starts a task that expires idle uploads until none is left.
    private func sweepLater() {
        guard sweepTask == nil else { return }
        sweepTask = Task(name: "archive.sweep") { [weak self, timeout] in
            repeat { try? await Task.sleep(for: timeout) } while await self?.sweepNow() == true
        }
    }

    private func sweepNow() -> Bool {
        uploads = uploads.filter { $0.value.isBusy || $0.value.lastUse + timeout > .now }
        if uploads.isEmpty { sweepTask = nil }
        return !uploads.isEmpty
    }

    /// Appends a chunk, and returns the number of bytes received and, after the last chunk, the archive.
    ///
    /// - Throws: `RPCFailure`, after which the upload must start again.
    package func append(
        _ bytes: [UInt8],
        at offset: UInt64,
        isLast: Bool,
        of name: String,
        by user: UserID
    ) async throws -> (received: UInt64, archive: (any IncomingArchive)?) {
        guard (8...64).contains(name.utf8.count) else {
            throw RPCFailure(.invalid, "an upload's name has 8 to 64 characters; this one has \(name.utf8.count)")
        }
        let key = Key(user: user, name: name)
        if uploads[key] == nil {
            guard offset == 0 else {
                throw RPCFailure(.notFound, "this node does not know the upload; begin it again, on one connection")
            }
            guard uploads.count + openingCount < Self.limit else {
                throw RPCFailure(.exhausted, "\(Self.limit) checkpoints are being imported already; try again")
            }
            openingCount += 1
            defer { openingCount -= 1 }
            let archive = try await openArchive()
            uploads[key] = Upload(archive: archive, lastUse: .now)
            sweepLater()
        }
        guard let upload = uploads[key], !upload.isBusy, upload.received == offset else {
            uploads[key] = nil
            throw RPCFailure(.invalid, "pieces of the upload came out of order; begin it again")
        }
        uploads[key]?.isBusy = true
        do { try await upload.archive.write(bytes) } catch {
            uploads[key] = nil
            throw error
        }
        let received = offset + UInt64(bytes.count)
        if isLast {
            uploads[key] = nil
            return (received, upload.archive)
        }
        uploads[key] = Upload(archive: upload.archive, received: received, lastUse: .now)
        return (received, nil)
    }
}
