import ClusterModel

/// The tables of the replicated state: member ID, hard state, snapshot and log.
///
/// Unsigned numbers from peers, such as terms, are stored by their bit pattern, so that the conversion to SQLite's
/// signed integers cannot trap.
enum LogTable {
    // MARK: Writing

    /// Writes one batch within a transaction, after the deletion that `LogRange` found necessary.
    static func write(_ batch: StateBatch, deleting deletion: LogRange.Deletion, to database: Database) throws {
        if let view = batch.view { try ViewTable.write(view, to: database) }
        if let member = batch.member {
            try writeSingleRow("member (only, checksum, number)", bytes(of: member), to: database)
        }
        if let hardState = batch.hardState {
            try writeSingleRow("hardState (only, checksum, bytes)", hardState, to: database)
        }
        if let snapshot = batch.snapshot {
            try database.execute("DELETE FROM snapshotPart")
            try write(snapshot, partSet: 0, to: database)
        }
        if let through = deletion.through { try delete("position <= ?", through, from: database) }
        if let from = deletion.from { try delete("position >= ?", from, from: database) }
        for entry in batch.entries {
            try database.execute(
                "INSERT INTO log (position, term, checksum, command) VALUES (?, ?, ?, ?)",
                .integer(Int64(entry.index)),
                .integer(Int64(bitPattern: entry.term.rawValue)),
                checksum(entry.command),
                .bytes(entry.command)
            )
        }
        for numbered in batch.decisions { try DecisionTable.write(numbered, to: database) }
        for sample in batch.samples { try SampleTable.write(sample, to: database) }
        try ArchiveTable.write(batch, to: database)
        for job in batch.purgedJobs {
            try database.execute("DELETE FROM archive WHERE id = ?", .text(job.rawValue))
            try database.execute("DELETE FROM jobNumbers WHERE id = ?", .text(job.rawValue))
            try database.execute("DELETE FROM decision WHERE job = ?", .text(job.rawValue))
            try database.execute("DELETE FROM sample WHERE job = ?", .text(job.rawValue))
        }
    }

    /// Writes a snapshot and begins to delete the log up to an index.
    static func save(
        _ snapshot: StoredSnapshot,
        partSet: Int64,
        deletingThrough through: UInt64,
        to database: Database
    ) throws {
        try write(snapshot, partSet: partSet, to: database)
        _ = try trim(through: through, in: database)
    }

    /// Deletes a batch of the oldest entries up to an index, and returns whether more may be left.
    ///
    /// Deleting tens of thousands at once would block log writes for longer than the leader's timeout.
    static func trim(through: UInt64, in database: Database) throws -> Bool {
        let limit = 2000
        try delete("position <= min(?, (SELECT min(position) FROM log) + \(limit - 1))", through, from: database)
        return database.changedRowCount == limit
    }

    private static func write(_ snapshot: StoredSnapshot, partSet: Int64, to database: Database) throws {
        let hasParts = try SnapshotPartTable.makeCurrent(partSet, for: snapshot, in: database)
        let state = hasParts ? SnapshotPartTable.placeholder : snapshot.state
        try database.execute("DELETE FROM snapshot")
        try database.execute(
            "INSERT INTO snapshot (position, term, checksum, state, metadataChecksum, metadata) VALUES (?, ?, ?, ?, ?, ?)",
            .integer(Int64(snapshot.index)),
            .integer(Int64(bitPattern: snapshot.term.rawValue)),
            checksum(state),
            .bytes(state),
            checksum(snapshot.metadata),
            .bytes(snapshot.metadata)
        )
    }

    private static func writeSingleRow(_ columns: String, _ bytes: [UInt8], to database: Database) throws {
        try database.execute("INSERT OR REPLACE INTO \(columns) VALUES (1, ?, ?)", checksum(bytes), .bytes(bytes))
    }

    private static func delete(_ condition: String, _ index: UInt64, from database: Database) throws {
        try database.execute("DELETE FROM log WHERE \(condition)", .integer(Int64(index)))
    }

    private static func checksum(_ bytes: [UInt8]) -> Database.Value { .integer(Int64(Checksum.crc32c(bytes))) }

    // MARK: Reading

    static func load(_ database: Database, file: String) throws -> StoredState {
        var stored = StoredState()
        stored.view = try ViewTable.load(database, file: file)
        try database.forEachRow("SELECT checksum, number FROM member") {
            stored.member = number(of: try checked($0, 0, 1, what: "the member number", file: file))
        }
        try database.forEachRow("SELECT checksum, bytes FROM hardState") {
            stored.hardState = try checked($0, 0, 1, what: "the hard state", file: file)
        }
        let newest = """
            SELECT position, term, checksum, state, metadataChecksum, metadata FROM snapshot ORDER BY position DESC LIMIT 1
            """
        try database.forEachRow(newest) { row in
            let position = row.integer(0)
            let what = "the snapshot of log index \(position)"
            stored.snapshot = StoredSnapshot(
                index: UInt64(position),
                term: term(row),
                metadata: try checked(row, 4, 5, what: "the metadata of \(what)", file: file),
                state: try checked(row, 2, 3, what: what, file: file)
            )
        }
        if stored.snapshot?.state == SnapshotPartTable.placeholder {
            stored.snapshot?.state = try SnapshotPartTable.load(database, file: file)
        }
        let snapshotIndex = stored.snapshot?.index ?? 0
        var expected: UInt64?
        try database.forEachRow("SELECT position, term, checksum, command FROM log ORDER BY position") { row in
            let index = UInt64(row.integer(0))
            // Entries that were retained from before the snapshot may start at any index.
            let isContiguous = index == expected ?? min(index, snapshotIndex + 1)
            guard isContiguous else {
                let missing = expected ?? snapshotIndex + 1
                throw StorageError.damaged(file: file, detail: "log entry \(missing) is missing before \(index)")
            }
            let command = try checked(row, 2, 3, what: "log entry \(index)", file: file)
            let entry = LogEntry(index: index, term: term(row), command: command)
            if index <= snapshotIndex { stored.retainedEntries.append(entry) } else { stored.entries.append(entry) }
            expected = index + 1
        }
        if let expected, expected <= snapshotIndex {
            let detail = "log entry \(expected) is missing before the snapshot of log index \(snapshotIndex)"
            throw StorageError.damaged(file: file, detail: detail)
        }
        return stored
    }

    /// The term of a stored entry; nil when there is none.
    static func term(of index: UInt64, in database: Database) throws -> Term? {
        try database.integer("SELECT term FROM log WHERE position = ?", .integer(Int64(index)))
            .map { Term(rawValue: UInt64(bitPattern: $0)) }
    }

    private static func term(_ row: borrowing Database.Row) -> Term {
        Term(rawValue: UInt64(bitPattern: row.integer(1)))
    }

    private static func checked(
        _ row: borrowing Database.Row,
        _ checksumColumn: Int32,
        _ bytesColumn: Int32,
        what: String,
        file: String
    ) throws -> [UInt8] {
        let bytes = row.bytes(bytesColumn)
        guard Int64(Checksum.crc32c(bytes)) == row.integer(checksumColumn) else {
            throw StorageError.damaged(file: file, detail: "\(what) does not match its checksum")
        }
        return bytes
    }

    private static func bytes(of number: UInt64) -> [UInt8] {
        stride(from: 56, through: 0, by: -8).map { UInt8(truncatingIfNeeded: number >> UInt64($0)) }
    }

    private static func number(of bytes: [UInt8]) -> UInt64 { bytes.reduce(0) { $0 << 8 | UInt64($1) } }
}
