package import ClusterModel
package import FoundationEssentials

/// A job that has ended and left the replicated state, with what it is found by.
package struct ArchivedJob: Sendable, Codable, Equatable {
    /// From 1, the same on every agent.
    package var number: UInt64
    package var id: JobID
    /// The number that users know it by.
    package var jobNumber: Int?
    /// Several may have had it.
    package var name = ""
    /// The array that it is a task of.
    package var array: JobID?
    /// Its submitter with the idempotency key.
    package var submission: String?
    package var state = JobState.completed
    package var submitted = Timestamp.epoch
    package var ended = Timestamp.epoch
    /// What a list shows, so that no list reads records; opaque here.
    package var summary = Data()
    /// Opaque here.
    package var record = Data()

    /// The rest is filled in afterwards.
    package init(number: UInt64, id: JobID) {
        self.number = number
        self.id = id
    }

    var sortKey: JobSortKey { JobSortKey(time: submitted, id: id) }
}

/// Which archived jobs are wanted.
package enum ArchiveQuery: Sendable {
    case id(JobID)
    /// The newest first; only those whose record has this text in it, unless it is empty.
    case name(String, containing: String = "")
    case idBeginning(String)
    case submission(String)
    /// The greatest first.
    case jobNumber(upTo: Int)
    /// In their order.
    case numbers(Range<UInt64>)
}

/// The ended jobs that an agent keeps; they come with ``StateBatch/archived``.
package protocol JobArchive: Sendable {
    /// At most `limit` jobs.
    func jobs(_ query: ArchiveQuery, limit: Int) async throws -> [ArchivedJob]

    /// The first `limit` summaries that a search selects.
    func summaries(_ search: ArchiveSearch, limit: Int) async throws -> [(key: JobOrder.Key, summary: Data)]

    /// Those of these jobs that it does not hold.
    func unknown(among jobs: [JobID]) async throws -> [JobID]

    /// At most `limit` jobs that had ended by a moment, or have a number below one.
    func expired(endedBy time: Timestamp, orBelow number: UInt64, limit: Int) async throws -> [JobID]

    /// The numbers that it need not ask others for: it holds these jobs, or they are forgotten.
    func settledNumbers() async throws -> RangeSet<UInt64>
}

extension StateBatch {
    /// The numbers of the archive that are settled once this is written.
    var settledNumbers: RangeSet<UInt64> { RangeSet(archived.map { $0.number..<$0.number + 1 } + settled) }
}
