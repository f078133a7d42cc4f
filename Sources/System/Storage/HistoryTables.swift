import ClusterModel

/// The history of each job: decisions and their reasons.
enum DecisionTable {
    /// Adds the `reason` column, which older releases leave NULL.
    ///
    /// It is not a migration, because older releases refuse a file with an unknown migration.
    static func addReasonColumn(to database: Database) throws {
        let sql = "SELECT count(*) FROM pragma_table_info('decision') WHERE name = 'reason'"
        guard try database.integer(sql) == 0 else { return }
        try database.run(script: "ALTER TABLE decision ADD COLUMN reason TEXT")
    }

    static func write(_ numbered: NumberedDecision, to database: Database) throws {
        let decision = numbered.decision
        // JSON cannot hold infinities or NaN.
        let numbers = decision.numbers.filter(\.value.isFinite)
        var reason = decision.reason
        reason?.numbers = decision.reason?.numbers.filter(\.value.isFinite) ?? [:]
        try database.execute(
            """
            INSERT OR REPLACE INTO decision (sequence, job, time, kind, sentence, numbers, reason)
            VALUES (?, ?, ?, ?, ?, ?, ?)
            """,
            .integer(Int64(numbered.sequence)),
            .text(decision.job.rawValue),
            .integer(decision.time.rawValue),
            .text(decision.kind.rawValue),
            .text(decision.sentence),
            .text(String(decoding: try StateCoding.encode(numbers), as: UTF8.self)),
            .text(try reason.map { String(decoding: try StateCoding.encode($0), as: UTF8.self) })
        )
    }

    static func read(
        _ database: Database,
        of job: JobID?,
        after sequence: UInt64,
        limit: Int
    ) throws -> [NumberedDecision] {
        let condition = job == nil ? "sequence > ?" : "sequence > ? AND job = ?"
        let sql = """
            SELECT sequence, job, time, kind, sentence, numbers, coalesce(reason, 'null') FROM decision
            WHERE \(condition) ORDER BY sequence DESC LIMIT ?
            """
        var values: [Database.Value] = [.integer(Int64(clamping: sequence))]
        if let job { values.append(.text(job.rawValue)) }
        let newestFirst = try database.rows(sql, values + [bounded(limit)]) { row in
            var decision = Decision(
                time: Timestamp(rawValue: row.integer(2)),
                job: JobID(rawValue: row.text(1)),
                // A kind that only a newer release knows is read as a warning, so that its message is still shown.
                kind: Decision.Kind(rawValue: row.text(3)) ?? .warned,
                sentence: row.text(4),
                numbers: try StateCoding.decode([Decision.Number].self, from: row.bytes(5))
            )
            decision.reason = try StateCoding.decode(Reason?.self, from: row.bytes(6))
            return NumberedDecision(sequence: UInt64(row.integer(0)), decision: decision)
        }
        return newestFirst.reversed()
    }

    static func jobs(_ database: Database) throws -> [JobID] { try distinctJobs(database, table: "decision") }

    static func count(_ database: Database, of job: JobID) throws -> Int {
        Int(try database.integer("SELECT count(*) FROM decision WHERE job = ?", .text(job.rawValue)) ?? 0)
    }

    /// Deletes all but the newest decisions of a job.
    static func trim(_ database: Database, of job: JobID, to count: Int) throws {
        try database.execute(
            """
            DELETE FROM decision WHERE job = ?1 AND sequence <=
                (SELECT sequence FROM decision WHERE job = ?1 ORDER BY sequence DESC LIMIT 1 OFFSET ?2)
            """,
            .text(job.rawValue),
            .integer(Int64(count))
        )
    }
}

/// The resource samples of jobs, which are downsampled as they age.
enum SampleTable {
    static func write(_ sample: JobSample, to database: Database) throws {
        try database.execute(
            "INSERT OR REPLACE INTO sample (job, time, consumed, desired, allocation, usage, memory) VALUES (?, ?, ?, ?, ?, ?, ?)",
            .text(sample.job.rawValue),
            .integer(sample.time.rawValue),
            .integer(sample.consumed.nanoseconds),
            .integer(sample.desired.nanoseconds),
            .real(sample.allocation.rawValue),
            .real(sample.usage.rawValue),
            .integer(sample.memory.rawValue)
        )
    }

    static func read(_ database: Database, of job: JobID, from: Timestamp, limit: Int) throws -> [JobSample] {
        let sql = """
            SELECT time, consumed, desired, allocation, usage, memory FROM sample
            WHERE job = ? AND time >= ? ORDER BY time DESC LIMIT ?
            """
        let newestFirst = try database.rows(sql, [.text(job.rawValue), .integer(from.rawValue), bounded(limit)]) {
            row in
            JobSample(
                job: job,
                time: Timestamp(rawValue: row.integer(0)),
                consumed: .nanoseconds(row.integer(1)),
                desired: .nanoseconds(row.integer(2)),
                allocation: VCPUCount(row.real(3)),
                usage: VCPUCount(row.real(4)),
                memory: ByteCount(rawValue: row.integer(5))
            )
        }
        return newestFirst.reversed()
    }

    static func jobs(_ database: Database) throws -> [JobID] { try distinctJobs(database, table: "sample") }

    /// Downsamples a job's history between two times, keeping the first sample in each interval of length `spacing`.
    static func downsample(
        _ database: Database,
        of job: JobID,
        from: Timestamp,
        to: Timestamp,
        spacing: Duration
    ) throws {
        // The subquery is not bounded by `from`, because the interval that contains `from` may start earlier.
        try database.execute(
            """
            DELETE FROM sample WHERE job = ?1 AND time >= ?2 AND time < ?3 AND EXISTS (
                SELECT 1 FROM sample AS earlier
                WHERE earlier.job = ?1 AND earlier.time < sample.time AND earlier.time >= sample.time - sample.time % ?4)
            """,
            .text(job.rawValue),
            .integer(from.rawValue),
            .integer(to.rawValue),
            .integer(spacing.nanoseconds)
        )
    }
}

private func bounded(_ limit: Int) -> Database.Value { .integer(Int64(min(max(0, limit), HistoryBounds.rowsPerQuery))) }

/// The sorted, distinct job IDs of a table with an index that begins with `job`.
///
/// It does one index seek per job instead of a full scan.
private func distinctJobs(_ database: Database, table: String) throws -> [JobID] {
    try database.rows(
        """
        WITH RECURSIVE found (job) AS (
            SELECT min(job) FROM \(table)
            UNION ALL
            SELECT (SELECT min(job) FROM \(table) WHERE job > found.job) FROM found WHERE found.job IS NOT NULL)
        SELECT job FROM found WHERE job IS NOT NULL
        """
    ) { JobID(rawValue: $0.text(0)) }
}
