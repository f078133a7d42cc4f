package import ClusterModel
package import FoundationEssentials

/// A job that has ended and left the replicated state, with its search keys.
package struct ArchivedJob: Sendable, Codable, Equatable {
    /// The position in the archive, from 1; it is the same on every agent.
    package var number: UInt64
    package var id: JobID
    /// The job number that users see.
    package var jobNumber: Int?
    /// The job's name, which need not be unique.
    package var name = ""
    /// The job's array, if the job is an array task.
    package var array: JobID?
    /// The submitter and idempotency key.
    package var submission: String?
    package var state = JobState.completed
    package var submitted = Timestamp.epoch
    package var ended = Timestamp.epoch
    /// The encoded row of a job list, so that lists need not decode records.
    package var summary = Data()
    /// The encoded job record.
    package var record = Data()

    package init(number: UInt64, id: JobID) {
        self.number = number
        self.id = id
    }

    var sortKey: JobSortKey { JobSortKey(time: submitted, id: id) }
}

/// A filter for archived jobs.
package enum ArchiveQuery: Sendable {
    case id(JobID)
    /// Jobs with a name, newest first; nil is any owner.
    case name(String, owner: UserID? = nil)
    case idPrefix(String)
    case submission(String)
    /// Jobs up to a job number, in descending order.
    case jobNumber(upTo: Int)
    /// Jobs by archive number, in ascending order.
    case numbers(Range<UInt64>)
}

/// An agent's archive of ended jobs, which is written through ``StateBatch/archived``.
package protocol JobArchive: Sendable {
    /// Returns at most `limit` matching jobs.
    func jobs(_ query: ArchiveQuery, limit: Int) async throws -> [ArchivedJob]

    /// The first `limit` summaries that a search selects.
    func summaries(_ search: ArchiveSearch, limit: Int) async throws -> [(key: JobOrder.Key, summary: Data)]

    /// Returns those of the jobs that are not in the archive.
    func unknown(among jobs: [JobID]) async throws -> [JobID]

    /// Returns up to `limit` jobs that ended at or before `time`, or whose archive number is less than `number`.
    func expired(endedBy time: Timestamp, orBelow number: UInt64, limit: Int) async throws -> [JobID]

    /// The archive numbers that need not be fetched from other agents, because their jobs are here or purged.
    func syncedNumbers() async throws -> RangeSet<UInt64>
}

extension StateBatch {
    /// The archive numbers that no longer need fetching from other agents once this batch is written.
    var syncedNumbers: RangeSet<UInt64> { RangeSet(archived.map { $0.number..<$0.number + 1 } + syncedRanges) }
}
