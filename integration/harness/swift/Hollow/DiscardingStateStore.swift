import JobModel
import Storage

/// A store that stays empty, for a node that never restarts.
struct DiscardingStateStore: StateStoring {
    private let empty = InMemoryStateStore()

    var archive: any JobArchive { empty.archive }
    var records: RecordStore { empty.records }

    func load() -> StoredState { StoredState() }
    func commit(_ batch: StateBatch) {}
    func save(_ snapshot: StoredSnapshot, keeping: Int) {}
    func decisions(of job: JobID?, after sequence: UInt64, limit: Int) -> [NumberedDecision] { [] }
    func samples(of job: JobID, from: Timestamp, limit: Int) -> [JobSample] { [] }
    func maintain(now: Timestamp) {}
    func erase(recording number: Int) {}
    func lastErasure() -> Int { 0 }
    func statistics() -> StorageStatistics { StorageStatistics() }
    func close() {}
}
