package import ClusterModel
internal import Synchronization

/// The checkpoint encryption keys that this node currently holds.
///
/// The store encrypts with a job's newest key, and decrypts with the key that a checkpoint names.
package final class CheckpointKeychain: Sendable {
    /// The length of a key.
    package static let keyByteCount = 32

    /// A numbered encryption key.
    package struct Key: Sendable {
        let number: UInt64
        let bytes: [UInt8]
        /// Whether the key belongs to a single job.
        ///
        /// Nodes that only store copies lack such a key. So that they can still verify a copy, a checkpoint under this
        /// key includes an unencrypted version of its index without content hashes.
        let isPerJob: Bool

        /// Takes `keyByteCount` random bytes and a number other than 0.
        package init(number: UInt64, bytes: [UInt8], isPerJob: Bool) {
            precondition(number != 0 && bytes.count == keyByteCount)
            self.number = number
            self.bytes = bytes
            self.isPerJob = isPerJob
        }
    }

    private struct State {
        var clusterKeys: [Key] = []
        var withheld: Set<UInt64> = []
        var temporaryKeys: [UInt64: (job: JobID, key: Key)] = [:]
        var lastTemporaryID: UInt64 = 0
    }

    private let state = Mutex(State())

    /// Creates a keychain with cluster-wide keys, by their numbers.
    package init(_ keys: [UInt64: [UInt8]] = [:]) { replace(with: keys) }

    /// Replaces the cluster-wide keys; `withheld` are the numbers of existing keys that this node is not given.
    package func replace(with new: [UInt64: [UInt8]], withheld: Set<UInt64> = []) {
        let keys = new.map { Key(number: $0.key, bytes: $0.value, isPerJob: false) }
        state.withLock {
            $0.clusterKeys = keys
            $0.withheld = withheld
        }
    }

    /// Adds a key for one job while `body` runs; a checkpoint that was opened meanwhile stays readable.
    package func withTemporaryKey<Result>(
        _ key: Key,
        for job: JobID,
        _ body: () async throws -> Result
    ) async rethrows -> Result {
        let temporaryID = state.withLock { state in
            state.lastTemporaryID += 1
            state.temporaryKeys[state.lastTemporaryID] = (job, key)
            return state.lastTemporaryID
        }
        defer { state.withLock { $0.temporaryKeys[temporaryID] = nil } }
        return try await body()
    }

    /// The key to encrypt with; nil while the cluster has none.
    func newest(for job: JobID) -> Key? { keys(for: job).max { $0.number < $1.number } }

    func bytes(_ number: UInt64, for job: JobID) -> [UInt8]? { keys(for: job).first { $0.number == number }?.bytes }

    func isWithheld(_ number: UInt64) -> Bool { state.withLock { $0.withheld.contains(number) } }

    private func keys(for job: JobID) -> [Key] {
        state.withLock { $0.clusterKeys + $0.temporaryKeys.values.filter { $0.job == job }.map(\.key) }
    }
}
