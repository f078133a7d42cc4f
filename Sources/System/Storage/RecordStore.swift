package import ClusterModel
import Glibc
package import StateCore
import Synchronization

/// The audit log, the usage records and the provenance records of the cluster, in a SQLite file of their own.
///
/// The file is separate because it grows far larger than the Raft log's file, which is checked at every start and
/// rewritten to erase secrets. The records file is opened on first use, so the agent can start even if it is damaged.
package final class RecordStore: Sendable {
    private let pool: DatabasePool
    private let file: String
    private let dropsWrites = Atomic(false)

    private static let schema = """
        CREATE TABLE IF NOT EXISTS held (series TEXT NOT NULL, first INTEGER NOT NULL, beyond INTEGER NOT NULL);
        \(AuditTable.schema)
        \(ActivityTable.schema)
        \(UsageTable.schema)
        \(ProvenanceTable.schema)
        """

    /// Without a folder, the records are kept in memory.
    init(folder: String?) {
        file = folder.map { "\($0)/records.sqlite" } ?? DatabasePool.inMemory
        pool = DatabasePool(path: file, schema: Self.schema)
    }

    /// Stores the records whose numbers are new, and returns when they are durable.
    package func write(_ page: RecordPage) async throws {
        try await withPool("write") { pool in
            try await pool.write { [self] database in
                guard !dropsWrites.load(ordering: .sequentiallyConsistent) else { return }
                for series in RecordSeries.allCases where !page.numbers(of: series).isEmpty {
                    let covered = try Self.coveredRanges(series, in: database)
                    let new = page.numbers(of: series).subtracting(covered)
                    guard !new.isEmpty else { continue }
                    switch series {
                    case .audit: try AuditTable.write(page.audit.filter { new.contains($0.sequence) }, to: database)
                    case .usage: try UsageTable.write(page.usage.filter { new.contains($0.number) }, to: database)
                    case .provenance:
                        try ProvenanceTable.write(
                            page.provenance?.filter { new.contains($0.number) } ?? [],
                            to: database
                        )
                    }
                    try database.execute("DELETE FROM held WHERE series = ?", .text(series.rawValue))
                    for range in covered.union(new).ranges {
                        try database.execute(
                            "INSERT INTO held VALUES (?, ?, ?)",
                            .text(series.rawValue),
                            .number(range.lowerBound),
                            .number(range.upperBound)
                        )
                    }
                }
            }
        }
    }

    /// The numbers that need not be fetched from other agents, because their records are here, unused or expired.
    package func numbers(of series: RecordSeries) async throws -> RangeSet<UInt64> {
        try await reading { try Self.coveredRanges(series, in: $0) }
    }

    /// Returns the first stored records in `wanted` that fit into one message; nil if the store covers none of that
    /// range.
    package func page(of series: RecordSeries, in wanted: Range<UInt64>) async throws -> RecordPage? {
        try await reading { database in
            guard let range = try Self.coveredRanges(series, in: database).intersection(RangeSet(wanted)).ranges.first
            else {
                return nil
            }
            var page = RecordPage()
            let last: UInt64?
            switch series {
            case .audit:
                page.add(try AuditTable.read(range, from: database))
                last = page.audit.last?.sequence
            case .usage:
                page.usage = try UsageTable.read(range, from: database)
                last = page.usage.last?.number
            case .provenance:
                page.provenance = try ProvenanceTable.read(range, from: database)
                last = page.provenance?.last?.number
            }
            page.cover(range.lowerBound..<(last.map { $0 + 1 } ?? range.upperBound), of: series)
            return page
        }
    }

    /// The audit entries that match, and the cursor of the next page if there is one.
    package func search(_ query: AuditQuery) async throws -> (entries: [AuditEntry], next: UInt64?) {
        try await reading { try AuditTable.search(query, in: $0) }
    }

    /// The kinds and actions of the audit entries that were ever stored, sorted.
    package func auditKinds() async throws -> [String] { try await reading(AuditTable.kinds) }

    /// Adds the usage recorded up to the log entry `index` to a report.
    ///
    /// Usage that had no record yet at `index` is not added; the replicated state at that index holds it.
    package func adding(to report: UsageReport, throughIndex index: UInt64) async throws -> UsageReport {
        try await reading { try UsageTable.adding(to: report, below: RecordPage.usageNumber(at: index + 1), from: $0) }
    }

    /// Deletes the audit entries and usage records from before the day of `time`, in short transactions.
    package func expire(before time: Timestamp) async throws {
        let start = Timestamp(day: time.day)
        try await withPool("prune") { pool in
            while !Task.isCancelled,
                try await pool.write({
                    try AuditTable.expire(before: start, in: $0) + UsageTable.expire(before: start, in: $0) > 0
                })
            {}
        }
    }

    /// Deletes all records so that no trace of them remains, and drops later writes until ``resumeWrites()``.
    package func erase() async throws {
        dropsWrites.store(true, ordering: .sequentiallyConsistent)
        try await withPool("rewrite") { pool in
            try await pool.write { try $0.emptyTables() }
            try await pool.writeWithoutTransaction { database in
                try database.run(script: "VACUUM")
                try database.emptyWAL()
            }
        }
    }

    /// Accepts records again after an erasure.
    package func resumeWrites() { dropsWrites.store(false, ordering: .sequentiallyConsistent) }

    /// Renames an existing file by appending `.old`.
    ///
    /// Call this only before the store's first use.
    func renameToOld() throws {
        for suffix in ["-wal", "-shm", ""] where unsafe rename(file + suffix, file + ".old" + suffix) != 0 {
            guard errno == ENOENT else { throw StorageError(.folder, "Cannot rename \(file). Move it aside.") }
        }
    }

    func close() async { await pool.close() }

    private static func coveredRanges(_ series: RecordSeries, in database: Database) throws -> RangeSet<UInt64> {
        let sql = "SELECT first, beyond FROM held WHERE series = ? AND 0 <= first AND first < beyond"
        return RangeSet(
            try database.rows(sql, [.text(series.rawValue)]) { UInt64($0.integer(0))..<UInt64($0.integer(1)) }
        )
    }

    func reading<Value: Sendable>(
        _ body: @escaping @Sendable (Database) throws -> Value
    ) async throws -> Value {
        try await withPool("read") { pool in
            // Run an empty write first, because only the writer connection can create the file.
            try await pool.writeWithoutTransaction { _ in }
            return try await pool.read(body)
        }
    }

    private func withPool<Value>(_ verb: String, _ body: (DatabasePool) async throws -> Value) async throws -> Value {
        do { return try await body(pool) } catch {
            let failure = StorageError.from(error, doing: verb, file: file)
            guard failure.code == .damaged else { throw failure }
            throw StorageError(
                .damaged,
                "\(file) is damaged. Stop the agent, move the file aside and start the agent: it fetches the audit log "
                    + "and the usage records from the other voters. Check the disk (`dmesg`, `smartctl`)."
            )
        }
    }
}

extension Database.Value {
    static func number(_ number: some BinaryInteger) -> Self { .integer(Int64(clamping: number)) }
}
