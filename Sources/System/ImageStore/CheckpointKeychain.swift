package import ClusterModel
internal import Synchronization

/// The checkpoint keys that this node has at the moment.
///
/// A store seals with the newest one for a job, and opens with the one that an image names.
package final class CheckpointKeychain: Sendable {
    /// Bytes of a key.
    package static let keyByteCount = 32

    /// One key.
    package struct Key: Sendable {
        let number: UInt64
        let bytes: [UInt8]
        /// Whether it is of one job alone: who keeps a copy lacks it then, so images get an outline.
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
        var common: [Key] = []
        var withheld: Set<UInt64> = []
        var loans: [UInt64: (job: JobID, key: Key)] = [:]
        var lastLoan: UInt64 = 0
    }

    private let state = Mutex(State())

    /// Knows these keys for all jobs, by their numbers.
    package init(_ keys: [UInt64: [UInt8]] = [:]) { replace(with: keys) }

    /// Knows these keys for all jobs from now on; `withheld` are those that the cluster has besides.
    package func replace(with new: [UInt64: [UInt8]], withheld: Set<UInt64> = []) {
        let keys = new.map { Key(number: $0.key, bytes: $0.value, isPerJob: false) }
        state.withLock { ($0.common, $0.withheld) = (keys, withheld) }
    }

    /// Knows a key for one job while the body runs; an image that was opened meanwhile stays readable.
    package func lending<Result>(_ key: Key, to job: JobID, _ body: () async throws -> Result) async rethrows -> Result
    {
        let loan = state.withLock { state in
            state.lastLoan += 1
            state.loans[state.lastLoan] = (job, key)
            return state.lastLoan
        }
        defer { state.withLock { $0.loans[loan] = nil } }
        return try await body()
    }

    /// The key to seal with; nil while the cluster has none.
    func newest(for job: JobID) -> Key? { keys(for: job).max { $0.number < $1.number } }

    func bytes(_ number: UInt64, for job: JobID) -> [UInt8]? { keys(for: job).first { $0.number == number }?.bytes }

    func isWithheld(_ number: UInt64) -> Bool { state.withLock { $0.withheld.contains(number) } }

    private func keys(for job: JobID) -> [Key] {
        state.withLock { $0.common + $0.loans.values.filter { $0.job == job }.map(\.key) }
    }
}
