import ClusterModel
import Foundation
import GRDB

/// Ended jobs on disk.
struct ArchiveTable: JobArchive {
    let store: StateStore

    /// No migration: an older program refuses a file with one that it does not know, and overlooks a table.
    static let layout = """
        CREATE TABLE IF NOT EXISTS archive (
            number INTEGER PRIMARY KEY,
            id TEXT NOT NULL UNIQUE,
            name TEXT NOT NULL,
            array TEXT,
            submission TEXT,
            state TEXT NOT NULL,
            submitted INTEGER NOT NULL,
            ended INTEGER NOT NULL,
            summary BLOB NOT NULL,
            record BLOB NOT NULL
        );
        CREATE INDEX IF NOT EXISTS archive_by_name ON archive (name, submitted);
        CREATE INDEX IF NOT EXISTS archive_by_submission ON archive (submission) WHERE submission IS NOT NULL;
        CREATE INDEX IF NOT EXISTS archive_by_mark ON archive (array, submitted, id, state);
        CREATE INDEX IF NOT EXISTS archive_by_end ON archive (ended);
        CREATE TABLE IF NOT EXISTS archiveSettled (first INTEGER PRIMARY KEY, beyond INTEGER NOT NULL);
        """

    static func write(_ batch: StateBatch, to database: Database) throws {
        guard !batch.archived.isEmpty || !batch.settled.isEmpty else { return }
        for job in batch.archived {
            try database.cachedStatement(sql: "INSERT OR REPLACE INTO archive VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)")
                .execute(arguments: [
                    Int64(clamping: job.number), job.id.rawValue, job.name, job.array?.rawValue, job.submission,
                    job.state.rawValue, job.submitted.rawValue, job.ended.rawValue, job.summary, job.record,
                ])
        }
        let settled = try settledNumbers(database).union(batch.settledNumbers)
        try database.execute(sql: "DELETE FROM archiveSettled")
        for range in settled.ranges {
            try database.execute(sql: "INSERT INTO archiveSettled VALUES (?, ?)", arguments: bounds(range))
        }
    }

    private static func bounds(_ range: Range<UInt64>) -> StatementArguments {
        [Int64(clamping: range.lowerBound), Int64(clamping: range.upperBound)]
    }

    private static func settledNumbers(_ database: Database) throws -> RangeSet<UInt64> {
        let rows = try Row.fetchAll(database, sql: "SELECT * FROM archiveSettled WHERE 0 < first AND first < beyond")
        return RangeSet(rows.map { ($0[0] as UInt64)..<($0[1] as UInt64) })
    }

    func settledNumbers() async throws -> RangeSet<UInt64> { try await store.reading(Self.settledNumbers) }

    func jobs(_ query: ArchiveQuery, limit: Int) async throws -> [ArchivedJob] {
        try await store.reading { database in
            let (condition, arguments): (String, StatementArguments) =
                switch query {
                case .id(let id): ("id = ?", [id.rawValue])
                case .name(let name): ("name = ? ORDER BY submitted DESC, number DESC", [name])
                // The identities of tasks begin with that of their array.
                case .idBeginning(let text):
                    ("id >= ? AND id < ? AND id NOT LIKE '%-%' ORDER BY id", [text, text + "~"])
                case .submission(let text): ("submission = ?", [text])
                case .numbers(let range): ("number >= ? AND number < ? ORDER BY number", Self.bounds(range))
                }
            let statement = try database.cachedStatement(sql: "SELECT * FROM archive WHERE \(condition) LIMIT ?")
            return try Row.fetchAll(statement, arguments: arguments + [limit]).map { row in
                var job = ArchivedJob(number: row[0], id: JobID(rawValue: row[1]))
                job.name = row[2]
                job.array = (row[3] as String?).map(JobID.init(rawValue:))
                job.submission = row[4]
                job.state = JobState(rawValue: row[5]) ?? .failed
                job.submitted = Timestamp(rawValue: row[6])
                job.ended = Timestamp(rawValue: row[7])
                job.summary = row[8]
                job.record = row[9]
                return job
            }
        }
    }

    func summaries(
        after mark: JobMark?,
        in states: Set<JobState>,
        of array: JobID?,
        limit: Int
    ) async throws -> [(mark: JobMark, summary: Data)] {
        let sql = """
            SELECT submitted, id, summary FROM archive
            WHERE array IS ? AND (submitted, id) > (?, ?) AND instr(?, state) ORDER BY submitted, id LIMIT ?
            """
        let (time, id) = (mark?.time.rawValue ?? .min, mark?.id.rawValue ?? "")
        let names = states.map(\.rawValue).joined(separator: " ")
        return try await store.reading { database in
            let rows = try Row.fetchCursor(database, sql: sql, arguments: [array?.rawValue, time, id, names, limit])
            var found: [(mark: JobMark, summary: Data)] = []
            while let row = try rows.next() {
                found.append((JobMark(time: Timestamp(rawValue: row[0]), id: JobID(rawValue: row[1])), row[2]))
            }
            return found
        }
    }

    func unknown(among jobs: [JobID]) async throws -> [JobID] {
        try await store.reading { database in
            let statement = try database.cachedStatement(sql: "SELECT 1 FROM archive WHERE id = ?")
            return try jobs.filter { try Int.fetchOne(statement, arguments: [$0.rawValue]) == nil }
        }
    }

    func expired(endedBy time: Timestamp, orBelow number: UInt64, limit: Int) async throws -> [JobID] {
        let sql = """
            SELECT id FROM archive WHERE number < ?2 UNION ALL
            SELECT id FROM archive WHERE ended <= ?1 AND +number >= ?2 LIMIT ?3
            """
        return try await store.reading {
            try String.fetchAll($0, sql: sql, arguments: [time.rawValue, Int64(clamping: number), limit])
        }.map(JobID.init(rawValue:))
    }
}
