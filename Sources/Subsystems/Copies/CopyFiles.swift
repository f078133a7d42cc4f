package import Checkpointing
package import ClusterModel
import ImageStore
import Secrets

/// The data of a checkpoint that is complete or still being written (growing), opened for another node.
package protocol CopyData: Sendable {
    /// Returns up to `limit` bytes from `offset`, and waits for bytes that are not written yet.
    ///
    /// The result is empty at the end, and when a growing checkpoint has been completed.
    func read(from offset: UInt64, limit: Int) async throws -> [UInt8]
}

/// A stored checkpoint, opened for another node; it cannot be deleted while this object exists.
package protocol OutgoingCopy: CopyData {
    /// The key number and digest by which the catalog identifies the checkpoint.
    var seal: ImageEncryptionInfo { get }
    /// The index file.
    var index: [UInt8] { get }
    /// The size of the data file.
    var dataLength: UInt64 { get }
}

/// A copy that is being received; releasing it before `finish` has returned deletes its data.
package protocol IncomingCopy: Sendable {
    /// The earlier generations whose data is on this node and need not be sent.
    var localGenerations: [CheckpointGeneration] { get }
    /// The bytes that are reused from those generations; valid after `begin`.
    var reusedBytes: UInt64 { get }
    /// The bytes that arrived before the index and need not be sent again; valid after `begin`.
    var retainedBytes: UInt64 { get }
    /// Checks the index against the catalog's `seal`, and returns the length of the data.
    func begin(index: [UInt8], seal: ImageEncryptionInfo) async throws -> UInt64
    /// Writes data, which for a growing checkpoint arrives before the index.
    func write(_ bytes: [UInt8], at offset: UInt64) async throws
    /// Verifies all data against the index, and makes the copy durable.
    func finish() async throws -> CheckpointRecord
}

extension OutgoingImage: OutgoingCopy {}
extension GrowingImage: CopyData {}

/// A failure of a copy, classified by how the caller must react.
package enum CopyProblem: Error, Equatable, CustomStringConvertible {
    /// This node has no such checkpoint, or a different one with that number.
    case notFound(reason: String)
    /// The bytes are not those that were written.
    case damaged(reason: String)
    /// This node already has the copy.
    case isHere
    /// The disk is full, or cannot be used now.
    case unavailable(reason: String)

    package var description: String {
        switch self {
        case .notFound(let reason), .damaged(let reason), .unavailable(let reason): reason
        case .isHere: "this node already has it"
        }
    }

    init(_ error: ImageStoreError) {
        switch error.code {
        case .notFound: self = .notFound(reason: error.description)
        case .damaged: self = .damaged(reason: error.description)
        case .alreadyExists: self = .isHere
        case .futureVersion, .noSpace, .unsuitable, .busy, .cancelled, .system:
            self = .unavailable(reason: error.description)
        }
    }
}

/// Wraps an incoming image: supplies its key, and converts its errors to ``CopyProblem``.
struct TranslatedIncomingCopy: IncomingCopy {
    let copy: IncomingImage
    let job: JobID
    let generation: CheckpointGeneration
    let keys: JobKeyProvider
    var localGenerations: [CheckpointGeneration] { copy.localGenerations }
    var reusedBytes: UInt64 { copy.reusedBytes }
    var retainedBytes: UInt64 { copy.keptBytes }

    func begin(index: [UInt8], seal: ImageEncryptionInfo) async throws -> UInt64 {
        try await mappingStoreErrors {
            try await keys.withKey(job, .verifying(generation)) { try await copy.begin(index: index, seal: seal) }
        }
    }
    func write(_ bytes: [UInt8], at offset: UInt64) async throws {
        try await mappingStoreErrors { try await copy.write(bytes, at: offset) }
    }
    func finish() async throws -> CheckpointRecord {
        try await mappingStoreErrors { try await keys.withKey(job, .verifying(generation)) { try await copy.finish() } }
    }
}

/// Runs `body`, and converts an `ImageStoreError` to a ``CopyProblem``.
func mappingStoreErrors<Result: Sendable>(_ body: () async throws -> Result) async throws -> Result {
    do { return try await body() } catch let error as ImageStoreError { throw CopyProblem(error) }
}

/// A source that fetches nothing, so only local checkpoints can be restored.
package struct NoCopySource: CopySource {
    package init() {}
    package func fetchIfMissing(_ job: JobID, _ generation: CheckpointGeneration) async throws {}
    package func reportDamagedCopy(_ job: JobID, _ generation: CheckpointGeneration, reason: String) async -> Bool {
        false
    }
    package func offer(_ job: JobID, _ generation: CheckpointGeneration) async {}
}
