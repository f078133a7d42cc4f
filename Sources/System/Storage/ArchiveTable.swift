import ClusterModel
import FoundationEssentials

/// The SQLite tables that archive ended jobs.
struct ArchiveTable: JobArchive {
    let store: StateStore

    /// The archive's schema.
    ///
    /// `archiveSettled` holds the ranges of archive numbers that need not be fetched from other agents, because their
    /// jobs are stored here or were purged. The schema is not a migration, because an older release refuses an unknown
    /// migration but ignores an unknown table.
    static let schema = """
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
        CREATE INDEX IF NOT EXISTS archive_for_search ON archive (array, submitted, id, state, ended, name, summary)
            WHERE array IS NULL;
        CREATE INDEX IF NOT EXISTS archive_by_end ON archive (ended);
        CREATE TABLE IF NOT EXISTS jobNumbers (jobNumber INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE);
        CREATE TABLE IF NOT EXISTS archiveSettled (first INTEGER PRIMARY KEY, beyond INTEGER NOT NULL);
        """

    /// The SQL expression for a job's owner.
    ///
    /// It is not a column, because a node can be rolled back to the last release, which cannot write a wider table.
    private static let owner = "json_extract(CAST(record AS TEXT), '$.submitter')"

    static func write(_ batch: StateBatch, to database: Database) throws {
        guard !batch.archived.isEmpty || !batch.syncedRanges.isEmpty else { return }
        for job in batch.archived {
            try database.execute(
                "INSERT OR REPLACE INTO archive VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
                value(job.number),
                .text(job.id.rawValue),
                .text(job.name),
                .text(job.array?.rawValue),
                .text(job.submission),
                .text(job.state.rawValue),
                .integer(job.submitted.rawValue),
                .integer(job.ended.rawValue),
                .bytes(Array(job.summary)),
                .bytes(Array(job.record))
            )
            guard let number = job.jobNumber else { continue }
            try database.execute(
                "INSERT OR REPLACE INTO jobNumbers VALUES (?, ?)",
                value(number),
                .text(job.id.rawValue)
            )
        }
        let synced = try syncedNumbers(database).union(batch.syncedNumbers)
        try database.execute("DELETE FROM archiveSettled")
        for range in synced.ranges {
            try database.execute(
                "INSERT INTO archiveSettled VALUES (?, ?)",
                value(range.lowerBound),
                value(range.upperBound)
            )
        }
    }

    private static func value(_ number: some BinaryInteger) -> Database.Value { .integer(Int64(clamping: number)) }

    private static func syncedNumbers(_ database: Database) throws -> RangeSet<UInt64> {
        let sql = "SELECT * FROM archiveSettled WHERE 0 < first AND first < beyond"
        return RangeSet(try database.rows(sql) { UInt64($0.integer(0))..<UInt64($0.integer(1)) })
    }

    func syncedNumbers() async throws -> RangeSet<UInt64> { try await store.reading(Self.syncedNumbers) }

    func jobs(_ query: ArchiveQuery, limit: Int) async throws -> [ArchivedJob] {
        try await store.reading { database in
            let (condition, values): (String, [Database.Value]) =
                switch query {
                case .id(let id): ("id = ?", [.text(id.rawValue)])
                case .name(let name, nil): ("name = ? ORDER BY submitted DESC, number DESC", [.text(name)])
                case .name(let name, let owner?):
                    (
                        "name = ? AND \(Self.owner) = ? ORDER BY submitted DESC, number DESC",
                        [.text(name), .text(owner.rawValue)]
                    )
                // Exclude tasks, whose IDs begin with that of their array.
                case .idPrefix(let text):
                    ("id >= ? AND id < ? AND id NOT LIKE '%-%' ORDER BY id", [.text(text), .text(text + "~")])
                case .submission(let text): ("submission = ?", [.text(text)])
                case .jobNumber(let limit): ("jobNumber <= ? ORDER BY jobNumber DESC", [Self.value(limit)])
                case .numbers(let range):
                    (
                        "number >= ? AND number < ? ORDER BY number",
                        [range.lowerBound, range.upperBound].map(Self.value)
                    )
                }
            let sql = "SELECT * FROM archive LEFT JOIN jobNumbers USING (id) WHERE \(condition) LIMIT ?"
            return try database.rows(sql, values + [Self.value(limit)]) { row in
                var job = ArchivedJob(number: UInt64(row.integer(0)), id: JobID(rawValue: row.text(1)))
                job.name = row.text(2)
                job.array = row.isNull(3) ? nil : JobID(rawValue: row.text(3))
                job.submission = row.isNull(4) ? nil : row.text(4)
                job.state = JobState(rawValue: row.text(5)) ?? .failed
                job.submitted = Timestamp(rawValue: row.integer(6))
                job.ended = Timestamp(rawValue: row.integer(7))
                job.summary = row.data(8)
                job.record = row.data(9)
                job.jobNumber = row.isNull(10) ? nil : Int(row.integer(10))
                return job
            }
        }
    }

    func summaries(_ search: ArchiveSearch, limit: Int) async throws -> [(key: JobOrder.Key, summary: Data)] {
        let order = search.order
        let columns = (order.field == .name ? ["name"] : []) + [order.field == .ended ? "ended" : "submitted", "id"]
        var conditions = [String]()
        var values = [Database.Value]()
        func require(_ condition: String, _ arguments: [Database.Value] = []) {
            conditions.append(condition)
            values += arguments
        }
        if let array = search.array { require("array = ?", [.text(array.rawValue)]) } else { require("array IS NULL") }
        if let key = search.after {
            let placeholders = columns.map { _ in "?" }.joined(separator: ", ")
            require(
                "(\(columns.joined(separator: ", "))) \(order.isDescending ? "<" : ">") (\(placeholders))",
                [.text(key.name), .integer(key.sortKey.time.rawValue), .text(key.sortKey.id.rawValue)].suffix(
                    columns.count
                )
            )
        }
        if search.omitsChildren { require("NOT instr(id, '-')") }
        if !search.name.isEmpty { require("instr(lower(name), ?)", [.text(search.name)]) }
        for choices in search.fragments {
            let tests = choices.map { _ in "instr(summary, ?)" } + ["ifnull(length(summary), 0) = 0"]
            require("(\(tests.joined(separator: " OR ")))", choices.map { .bytes(Array($0)) })
        }
        require("instr(?, state)", [.text(search.states.map(\.rawValue).sorted().joined(separator: " "))])
        // `archive_for_search` is a covering index, which avoids reading the large job records.
        let sql = """
            SELECT name, submitted, id, ended, summary FROM archive
            INDEXED BY \(search.array == nil ? "archive_for_search" : "archive_by_mark")
            WHERE \(conditions.joined(separator: " AND "))
            ORDER BY \(columns.map { order.isDescending ? "\($0) DESC" : $0 }.joined(separator: ", ")) LIMIT ?
            """
        return try await store.reading { [values] database in
            try database.rows(sql, values + [Self.value(limit)]) { row in
                let sortKey = JobSortKey(time: Timestamp(rawValue: row.integer(1)), id: JobID(rawValue: row.text(2)))
                return (
                    order.key(name: row.text(0), sortKey: sortKey, ended: Timestamp(rawValue: row.integer(3))),
                    row.data(4)
                )
            }
        }
    }

    func unknown(among jobs: [JobID]) async throws -> [JobID] {
        try await store.reading { database in
            try jobs.filter { try database.integer("SELECT 1 FROM archive WHERE id = ?", .text($0.rawValue)) == nil }
        }
    }

    func expired(endedBy time: Timestamp, orBelow number: UInt64, limit: Int) async throws -> [JobID] {
        let sql = """
            SELECT id FROM archive WHERE number < ?2 UNION ALL
            SELECT id FROM archive WHERE ended <= ?1 AND +number >= ?2 LIMIT ?3
            """
        return try await store.reading {
            try $0.rows(sql, [.integer(time.rawValue), Self.value(number), Self.value(limit)]) { $0.text(0) }
        }.map(JobID.init(rawValue:))
    }
}
