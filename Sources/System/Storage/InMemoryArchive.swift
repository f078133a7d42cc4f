import ClusterModel
import FoundationEssentials
import Synchronization

/// An in-memory replacement for ``ArchiveTable``.
final class InMemoryArchive: JobArchive {
    private let contents = Mutex((jobs: [JobID: ArchivedJob](), synced: RangeSet<UInt64>()))

    private var all: [ArchivedJob] { contents.withLock { $0.jobs.values.sorted { $0.number < $1.number } } }

    private static func owner(of job: ArchivedJob) -> UserID? {
        struct Record: Decodable { let submitter: UserID }
        return try? StateCoding.decode(Record.self, from: Array(job.record)).submitter
    }

    func write(_ batch: StateBatch) {
        contents.withLock { contents in
            for job in batch.archived { contents.jobs[job.id] = job }
            for job in batch.purgedJobs { contents.jobs[job] = nil }
            contents.synced.formUnion(batch.syncedNumbers)
        }
    }

    func removeAll() { contents.withLock { $0 = ([:], RangeSet()) } }

    func jobs(_ query: ArchiveQuery, limit: Int) -> [ArchivedJob] {
        let found =
            switch query {
            case .id(let id): all.filter { $0.id == id }
            case .name(let name, let owner):
                all.reversed().filter { $0.name == name && (owner == nil || Self.owner(of: $0) == owner) }
                    .sorted { $0.submitted > $1.submitted }
            case .idPrefix(let text):
                all.filter { $0.id.rawValue.hasPrefix(text) && !$0.id.rawValue.contains("-") }.sorted { $0.id < $1.id }
            case .submission(let text): all.filter { $0.submission == text }
            case .jobNumber(let limit):
                all.filter { $0.jobNumber ?? .max <= limit }.sorted { $0.jobNumber ?? 0 > $1.jobNumber ?? 0 }
            case .numbers(let range): all.filter { range.contains($0.number) }
            }
        return Array(found.prefix(limit))
    }

    func summaries(_ search: ArchiveSearch, limit: Int) -> [(key: JobOrder.Key, summary: Data)] {
        let order = search.order
        let jobs = all.filter { job in
            job.array == search.array && search.states.contains(job.state)
                && (search.name.isEmpty || job.name.lowercased().firstRange(of: search.name) != nil)
                && !(search.omitsChildren && job.id.rawValue.contains("-"))
                && search.fragments.allSatisfy { choices in
                    job.summary.isEmpty || choices.contains { job.summary.firstRange(of: $0) != nil }
                }
        }
        let rows = jobs.map {
            (key: order.key(name: $0.name, sortKey: $0.sortKey, ended: $0.ended), summary: $0.summary)
        }
        .filter { row in search.after.map { order.precedes($0, row.key) } ?? true }
        return Array(rows.sorted { order.precedes($0.key, $1.key) }.prefix(limit))
    }

    func unknown(among jobs: [JobID]) -> [JobID] { contents.withLock { held in jobs.filter { held.jobs[$0] == nil } } }

    func expired(endedBy time: Timestamp, orBelow number: UInt64, limit: Int) -> [JobID] {
        all.filter { $0.ended <= time || $0.number < number }.prefix(limit).map(\.id)
    }

    func syncedNumbers() -> RangeSet<UInt64> { contents.withLock { $0.synced } }
}
