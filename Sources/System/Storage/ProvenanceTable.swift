package import ClusterModel
package import StateCore

/// Provenance records on disk, indexed by job and by the dataset versions that the job read.
///
/// They never expire.
enum ProvenanceTable {
    static let schema = """
        CREATE TABLE IF NOT EXISTS provenance (
            number INTEGER PRIMARY KEY, job TEXT NOT NULL, name TEXT NOT NULL, user TEXT NOT NULL, record BLOB NOT NULL
        );
        CREATE INDEX IF NOT EXISTS provenance_by_job ON provenance (job);
        CREATE INDEX IF NOT EXISTS provenance_by_name ON provenance (name);
        CREATE TABLE IF NOT EXISTS provenanceInput (
            version TEXT NOT NULL, number INTEGER NOT NULL, user TEXT NOT NULL, PRIMARY KEY (version, number)
        ) WITHOUT ROWID;
        CREATE INDEX IF NOT EXISTS provenance_by_reader ON provenanceInput (version, user, number);
        CREATE TABLE IF NOT EXISTS provenanceCount (
            version TEXT NOT NULL, user TEXT NOT NULL, jobs INTEGER NOT NULL, PRIMARY KEY (version, user)
        ) WITHOUT ROWID;
        CREATE TRIGGER IF NOT EXISTS provenance_count AFTER INSERT ON provenanceInput BEGIN
            INSERT INTO provenanceCount VALUES (new.version, new.user, 1)
            ON CONFLICT (version, user) DO UPDATE SET jobs = jobs + 1;
        END;
        """

    /// The size limit of a page, which must fit into one message.
    private static let pageByteLimit = 512 << 10

    static func write(_ all: [RecordPage.Provenance], to database: Database) throws {
        for numbered in all {
            let number = Database.Value.number(numbered.number)
            let record = numbered.record
            let user = Database.Value.text(record.user.rawValue)
            try database.execute(
                "INSERT INTO provenance VALUES (?, ?, ?, ?, ?)",
                number,
                .text(record.job.rawValue),
                .text(record.name),
                user,
                .bytes(StateCoding.encode(record))
            )
            for input in Set(record.inputs) {
                try database.execute("INSERT INTO provenanceInput VALUES (?, ?, ?)", .text("\(input)"), number, user)
            }
        }
    }

    static func read(_ range: Range<UInt64>, from database: Database) throws -> [RecordPage.Provenance] {
        let clause = "WHERE number >= ? AND number < ? ORDER BY number LIMIT 1000"
        return try select(clause, [.number(range.lowerBound), .number(range.upperBound)], from: database)
    }

    /// The highest record numbers below `end` of the jobs that read any of `versions`, in descending order.
    static func readerNumbers(
        of versions: [(id: DatasetVersionID, user: UserID?)],
        before end: UInt64,
        limit: Int,
        from database: Database
    ) throws -> [Int64] {
        var newest: [Int64] = []
        for (id, user) in versions {
            // Choose the user condition here: with `?2 IS NULL OR user = ?2`, SQLite would not use the index
            // `provenance_by_reader`.
            let sql = """
                SELECT number FROM provenanceInput WHERE version = ?1 AND \(user == nil ? "?2 IS NULL" : "user = ?2")
                AND number > ?3 AND number < ?4 ORDER BY number DESC LIMIT ?5
                """
            let floor: Int64 = newest.count < limit ? -1 : newest.last ?? -1
            let values: [Database.Value] = [
                .text("\(id)"), .text(user?.rawValue), .integer(floor), .number(end), .number(limit),
            ]
            let found = try database.rows(sql, values) { $0.integer(0) }
            guard !found.isEmpty else { continue }
            let known = Set(found)
            newest = Array((found + newest.filter { !known.contains($0) }).sorted(by: >).prefix(limit))
        }
        return newest
    }

    /// The first records that match: at least one, and as many as fit a page.
    static func select(
        _ clause: String,
        _ values: [Database.Value],
        from database: Database
    ) throws -> [RecordPage.Provenance] {
        try select(clause, each: [values], from: database)
    }

    /// Runs the query once for each list of values, until a page is full.
    static func select(
        _ clause: String,
        each lists: [[Database.Value]],
        from database: Database
    ) throws -> [RecordPage.Provenance] {
        var found = [RecordPage.Provenance]()
        var byteCount = 0
        for values in lists where byteCount < pageByteLimit {
            try database.forEachRow("SELECT number, record FROM provenance \(clause)", values) { row in
                guard byteCount < pageByteLimit else { return }
                let bytes = row.bytes(1)
                byteCount += bytes.count
                let record = try StateCoding.decode(ProvenanceRecord.self, from: bytes)
                found.append(RecordPage.Provenance(number: UInt64(row.integer(0)), record: record))
            }
        }
        return found
    }
}

// Provenance queries; in each, a non-nil `user` limits the search to that user's jobs.
extension RecordStore {
    /// The record of a job that has ended.
    package func provenance(of job: JobID) async throws -> ProvenanceRecord? {
        try await reading { try ProvenanceTable.select("WHERE job = ?", [.text(job.rawValue)], from: $0).last?.record }
    }

    /// The record of the newest ended job with a name.
    package func provenance(named name: String, user: UserID?) async throws -> ProvenanceRecord? {
        let clause = "WHERE name = ?1 AND (?2 IS NULL OR user = ?2) ORDER BY number DESC LIMIT 1"
        return try await reading {
            try ProvenanceTable.select(clause, [.text(name), .text(user?.rawValue)], from: $0).first?.record
        }
    }

    /// The ended jobs that read any of the given dataset versions, newest first and without duplicates.
    ///
    /// Fewer than `limit` are returned if the records are large.
    package func readers(
        of versions: [(id: DatasetVersionID, user: UserID?)],
        before number: UInt64,
        limit: Int
    ) async throws -> [RecordPage.Provenance] {
        try await reading { database in
            let numbers = try ProvenanceTable.readerNumbers(of: versions, before: number, limit: limit, from: database)
            return try ProvenanceTable.select("WHERE number = ?", each: numbers.map { [.integer($0)] }, from: database)
        }
    }

    /// How many ended jobs have read a version.
    package func readerCount(of version: DatasetVersionID, user: UserID?) async throws -> Int {
        let sql = "SELECT sum(jobs) FROM provenanceCount WHERE version = ?1 AND (?2 IS NULL OR user = ?2)"
        return try await reading { Int(try $0.integer(sql, .text("\(version)"), .text(user?.rawValue)) ?? 0) }
    }
}
