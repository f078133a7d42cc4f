package import ClusterModel

/// A node's durable storage: the Raft log and snapshot, and the decisions and samples of jobs.
///
/// Commands, hard state and snapshots are opaque bytes here. Everything is durable when the call that wrote it returns.
/// There is one writer, which assigns the log indices; any number of tasks may read.
package protocol StateStoring: Sendable {
    /// Loads the member ID, hard state, snapshot and log.
    func load() async throws -> StoredState

    /// Writes a batch atomically, and returns when it is durable.
    ///
    /// Batches become durable in call order, which is fixed before the call first suspends. Concurrent calls share a
    /// transaction. If that transaction fails, they all throw and none of their batches is stored. A batch that
    /// conflicts with earlier writes (`outOfOrder`, `otherMember`) is rejected without affecting the others.
    func commit(_ batch: StateBatch) async throws

    /// Stores a snapshot, and compacts the log up to and including its index.
    ///
    /// It is ordered with the batches of `commit`. A snapshot older than the stored one is ignored.
    ///
    /// - Parameters:
    ///   - snapshot: a local snapshot, whose index is already in the log. Use `commit` for a leader's snapshot.
    ///   - keeping: the number of compacted entries to retain for followers that are slightly behind.
    /// - Throws: `outOfOrder` when the log does not reach the snapshot's index.
    func save(_ snapshot: StoredSnapshot, keeping: Int) async throws

    /// The newest `limit` decisions with a number above `sequence`, oldest first.
    func decisions(of job: JobID?, after sequence: UInt64, limit: Int) async throws -> [NumberedDecision]

    /// A job's newest `limit` samples at or after `from`, oldest first.
    func samples(of job: JobID, from: Timestamp, limit: Int) async throws -> [JobSample]

    /// The ended jobs that were moved out of the replicated state.
    var archive: any JobArchive { get }

    /// The audit log and the usage records.
    var records: RecordStore { get }

    /// Downsamples old samples according to `SampleBand.all`, and limits the number of decisions per job.
    func maintain(now: Timestamp) async throws

    /// Rewrites the files so that no deleted data remains, and then records the erasure's number.
    func erase(recording number: Int) async throws

    /// The number recorded by the last erasure; 0 if there was none.
    func lastErasure() async throws -> Int

    /// Sizes and counts, for metrics and `godwit status`.
    func statistics() async throws -> StorageStatistics

    /// Finishes pending writes and unlocks the folder; later calls throw.
    func close() async throws
}

extension StateStoring {
    /// Stores a snapshot, and deletes all log entries that it covers.
    package func save(_ snapshot: StoredSnapshot) async throws { try await save(snapshot, keeping: 0) }

    /// Binds the log permanently to one member of the Raft group.
    ///
    /// Repeating the call with the same ID has no effect. The binding exists because two members that shared a log
    /// would vote twice.
    ///
    /// - Parameter member: the Raft member ID, which must not be 0.
    /// - Throws: `otherMember` if the log is already bound to a different member.
    package func bind(toMember member: UInt64) async throws { try await commit(StateBatch(member: member)) }
}

/// The size and write counters of a store.
package struct StorageStatistics: Sendable, Equatable {
    /// The number of log entries, including those retained from before the snapshot.
    package var logEntryCount = 0
    /// The number of stored decisions.
    package var decisionCount = 0
    /// The number of stored samples.
    package var sampleCount = 0
    package var diskUse = ByteCount.zero
    /// Transactions since the store was opened.
    package var transactionCount = 0
    /// The number of batches since the store was opened.
    ///
    /// Dividing it by `transactionCount` gives the average size of a group commit.
    package var batchCount = 0
    /// The last index that is durable.
    package var lastIndex: UInt64 = 0

    package init() {}
}

/// The resolution at which samples beyond a certain age are kept.
package struct SampleBand: Sendable, Equatable {
    /// The band begins at this age.
    package var age: Duration
    /// Only the first sample in each interval of this length is kept.
    package var spacing: Duration

    /// The downsampling schedule.
    ///
    /// All samples are kept for five minutes. After that, one sample per 10 s is kept up to an age of one hour, one per
    /// minute up to one day, and one per 10 min for ever.
    package static let all = [
        SampleBand(age: .seconds(300), spacing: .seconds(10)),
        SampleBand(age: .seconds(3600), spacing: .seconds(60)),
        SampleBand(age: .seconds(86400), spacing: .seconds(600)),
    ]
}

/// Limits on the stored history of one job.
package enum HistoryBounds {
    /// The number of recent decisions per job that `maintain(now:)` keeps.
    package static let decisionsPerJob = 2000
    /// The maximum number of rows that one query returns.
    package static let rowsPerQuery = 100_000
}

/// A storage failure, with a message that gives the operator the cause and the remedy.
package struct StorageError: Error, Sendable, CustomStringConvertible {
    /// The machine-readable kind of failure.
    package enum Code: String, Sendable, Equatable {
        /// The folder cannot be made, read or written.
        case folder
        /// Another agent uses the folder.
        case inUse
        /// The file is corrupt.
        case damaged
        /// No space is left, or a quota is reached. Nothing of the batch was kept.
        case full
        /// The file was written by a newer version.
        case tooNew
        /// A batch does not continue the log.
        case outOfOrder
        /// The log belongs to another member of the group.
        case otherMember
        case closed
        /// Any other read or write failure.
        case failed
    }

    package var code: Code
    package var description: String

    package init(_ code: Code, _ description: String) {
        self.code = code
        self.description = description
    }
}
