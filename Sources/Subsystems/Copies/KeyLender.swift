import Checkpointing
import ClusterModel
import ClusterState
import ImageStore
import Secrets

/// Gives the image store the key of a job for as long as one operation takes.
struct KeyLender: Sendable {
    let keychain: CheckpointKeychain
    /// The cluster's keys, as the state has them.
    let known: @Sendable () async -> [CheckpointKey]
    /// One of them with its secret for a job.
    let open: @Sendable (JobID, KeyUse) async throws -> CheckpointKey?

    /// Takes over the keys that are not sealed, and the numbers of the others.
    func refresh() async {
        let keys = await known()
        let plain = keys.filter { $0.shares == nil }.map { ($0.number, $0.secret.bytes) }
        let sealed = keys.filter { $0.shares != nil }.map(\.number)
        keychain.replace(with: Dictionary(plain) { first, _ in first }, withheld: Set(sealed))
    }

    /// Runs the body with the key; one that is not to be had says nothing against the files.
    func with<Result>(_ job: JobID, _ use: KeyUse, _ body: () async throws -> Result) async throws -> Result {
        let key: CheckpointKey?
        do { key = try await open(job, use) } catch {
            throw ImageStoreError(Task.isCancelled ? .cancelled : .system, "Its key is not available: \(error).")
        }
        await refresh()
        guard let key else { return try await body() }
        let lent = CheckpointKeychain.Key(number: key.number, bytes: key.secret.bytes, isPerJob: key.isPerJob == true)
        return try await keychain.lending(lent, to: job, body)
    }
}

/// A tar that is sealed with the key of the job that it comes to belong to.
struct SealingArchive: IncomingArchive {
    let archive: ArchivedImage
    let keys: KeyLender

    func write(_ bytes: [UInt8]) async throws { try await archive.write(bytes) }

    func finish() async throws -> ArchivedImage.Content { try await archive.finish() }

    func adopt(
        as job: JobID,
        _ generation: CheckpointGeneration,
        incarnation: Incarnation
    ) async throws -> CheckpointRecord {
        try await keys.with(job, .sealing) { try await archive.adopt(as: job, generation, incarnation: incarnation) }
    }
}
