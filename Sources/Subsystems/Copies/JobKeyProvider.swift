import Checkpointing
import ClusterModel
import ClusterState
import ImageStore
import Secrets

/// Gives the image store a job's encryption key for the duration of one operation.
struct JobKeyProvider: Sendable {
    let keychain: CheckpointKeychain
    /// Returns the cluster's keys from the replicated state.
    let clusterKeys: @Sendable () async -> [CheckpointKey]
    /// Returns the decrypted key for a job.
    let decryptKey: @Sendable (JobID, KeyUse) async throws -> CheckpointKey?

    /// Loads the cluster's keys into the keychain; for a key that is itself encrypted, only its number is loaded.
    func refresh() async {
        let keys = await clusterKeys()
        let plainKeys = keys.filter { $0.shares == nil }.map { ($0.number, $0.secret.bytes) }
        let encryptedKeyNumbers = keys.filter { $0.shares != nil }.map(\.number)
        keychain.replace(with: Dictionary(plainKeys) { first, _ in first }, withheld: Set(encryptedKeyNumbers))
    }

    /// Runs `body` with a job's key in the keychain; an unavailable key is not reported as a damaged checkpoint.
    func withKey<Result>(_ job: JobID, _ use: KeyUse, _ body: () async throws -> Result) async throws -> Result {
        let key: CheckpointKey?
        do { key = try await decryptKey(job, use) } catch {
            throw ImageStoreError(Task.isCancelled ? .cancelled : .system, "Its key is not available: \(error).")
        }
        await refresh()
        guard let key else { return try await body() }
        let jobKey = CheckpointKeychain.Key(number: key.number, bytes: key.secret.bytes, isPerJob: key.isPerJob)
        return try await keychain.withTemporaryKey(jobKey, for: job, body)
    }
}

/// An imported archive, which is encrypted with the key of the job that adopts it.
struct EncryptingArchive: IncomingArchive {
    let archive: ArchivedImage
    let keys: JobKeyProvider

    func write(_ bytes: [UInt8]) async throws { try await archive.write(bytes) }

    func finish() async throws -> ArchivedImage.Content { try await archive.finish() }

    func adopt(
        as job: JobID,
        _ generation: CheckpointGeneration,
        incarnation: Incarnation
    ) async throws -> CheckpointRecord {
        try await keys.withKey(job, .writing) { try await archive.adopt(as: job, generation, incarnation: incarnation) }
    }
}
