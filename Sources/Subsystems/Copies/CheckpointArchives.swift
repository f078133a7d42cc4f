package import Checkpointing
package import ClusterModel
package import ImageStore
import Transport

/// A checkpoint that is written as a tar, piece by piece.
package protocol OutgoingArchive: Sendable {
    /// Bytes of the tar.
    var byteCount: UInt64 { get }
    /// The next bytes; none at the end.
    func next() async throws -> [UInt8]
}

/// A tar of a checkpoint that comes in; what is let go before `adopt` returned leaves nothing.
package protocol IncomingArchive: Sendable {
    func write(_ bytes: [UInt8]) async throws
    /// Looks whether all of it is there and fits together.
    func finish() async throws -> ArchivedImage.Content
    /// Makes it a checkpoint of a job here, every region looked at.
    func adopt(
        as job: JobID,
        _ generation: CheckpointGeneration,
        incarnation: Incarnation
    ) async throws -> CheckpointRecord
}

extension ExportedImage: OutgoingArchive {}

/// What the description in a tar says beside what its index does.
package struct ArchiveDescription: Codable, Equatable {
    /// Of the layout of the tar: a reader refuses a newer one.
    package var format = Self.newestFormat
    var cluster: String
    /// The job's id where the checkpoint was taken.
    package var job: String
    /// The job's name there.
    package var name: String
    /// The checkpoint's number there.
    package var generation: UInt32
    /// When the container stood still.
    package var takenUnixSeconds: Double
    var cpuSeconds: Double
    /// Of the job, when the checkpoint was taken.
    package var completedIterations: Int
    var imageBytes: Int64
    /// Of the agent that wrote it.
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

    /// What this agent writes; a later one is refused.
    package static let newestFormat = 1
}

/// Tars that come in piece by piece, each from one user.
package actor ArchiveUploads {
    private struct Key: Hashable {
        var user: UserID
        var name: String
    }
    private struct Upload {
        var archive: any IncomingArchive
        var received: UInt64 = 0
        var touched: ContinuousClock.Instant
        var isBusy = false
    }
    private var uploads: [Key: Upload] = [:]
    /// Uploads that are about to be there.
    private var beginning = 0
    private var sweep: Task<Void, Never>?
    private let timeout: Duration
    private let begin: @Sendable () async throws -> any IncomingArchive

    /// Uploads at once.
    static let limit = 4

    /// One of which nothing comes for so long as `timeout` is given up, with what came of it.
    package init(timeout: Duration = .seconds(120), begin: @escaping @Sendable () async throws -> any IncomingArchive) {
        self.timeout = timeout
        self.begin = begin
    }

    /// Gives up what nobody goes on with, as long as there is anything.
    private func sweepLater() {
        guard sweep == nil else { return }
        sweep = Task(name: "archive.sweep") { [weak self, timeout] in
            repeat { try? await Task.sleep(for: timeout) } while await self?.sweepNow() == true
        }
    }

    private func sweepNow() -> Bool {
        uploads = uploads.filter { $0.value.isBusy || $0.value.touched + timeout > .now }
        if uploads.isEmpty { sweep = nil }
        return !uploads.isEmpty
    }

    /// Takes the next piece, and gives the bytes that have come; with the last one also the tar.
    ///
    /// - Throws: `RPCFailure`; the upload is given up then.
    package func take(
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
                throw RPCFailure(.notFound, "nothing of this upload is here; begin it again, on one connection")
            }
            guard uploads.count + beginning < Self.limit else {
                throw RPCFailure(.exhausted, "\(Self.limit) checkpoints are being imported already; try again")
            }
            beginning += 1
            defer { beginning -= 1 }
            let archive = try await begin()
            uploads[key] = Upload(archive: archive, touched: .now)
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
        uploads[key] = Upload(archive: upload.archive, received: received, touched: .now)
        return (received, nil)
    }
}
