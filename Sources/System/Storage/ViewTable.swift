/// A change of the stored view, which is a list of parts in the caller's encoding.
package enum ViewWrite: Sendable, Equatable {
    case append([UInt8])
    case replace([[UInt8]])
    /// Replaces the view, and deletes the log, the snapshot, the decisions and the archive.
    case replaceErasingLog([[UInt8]])

    var erasesLog: Bool { if case .replaceErasingLog = self { true } else { false } }

    var isAppend: Bool { if case .append = self { true } else { false } }

    var parts: [[UInt8]] {
        switch self {
        case .append(let part): [part]
        case .replace(let parts), .replaceErasingLog(let parts): parts
        }
    }
}

/// The table in which a node outside the Raft group keeps its view of the state.
enum ViewTable {
    /// The schema, which is not a migration because an older release refuses an unknown migration.
    static let schema = """
        CREATE TABLE IF NOT EXISTS viewPart (
            position INTEGER PRIMARY KEY,
            checksum INTEGER NOT NULL,
            bytes BLOB NOT NULL
        );
        """

    /// The tables that a node keeps when it erases its log; its samples are of its own jobs.
    private static let keptTables: Set = ["grdb_migrations", "member", "hardState", "sample"]

    static func write(_ change: ViewWrite, to database: Database) throws {
        if change.erasesLog { try database.emptyTables(except: keptTables) }
        if !change.isAppend { try database.execute("DELETE FROM viewPart") }
        for part in change.parts {
            try database.execute(
                "INSERT INTO viewPart (checksum, bytes) VALUES (?, ?)",
                .integer(Int64(Checksum.crc32c(part))),
                .bytes(part)
            )
        }
    }

    static func load(_ database: Database, file: String) throws -> [[UInt8]] {
        var parts: [[UInt8]] = []
        try database.forEachRow("SELECT checksum, bytes FROM viewPart ORDER BY position") { row in
            let bytes = row.bytes(1)
            guard Int64(Checksum.crc32c(bytes)) == row.integer(0) else {
                throw StorageError.damaged(file: file, detail: "the view does not match its checksum")
            }
            parts.append(bytes)
        }
        return parts
    }
}

extension Database {
    /// Deletes the rows of all tables but the given ones.
    func emptyTables(except kept: Set<String> = []) throws {
        let tables = try rows("SELECT name FROM sqlite_master WHERE type = 'table'") { $0.text(0) }
        for table in tables where !kept.contains(table) { try run(script: "DELETE FROM \(table)") }
    }
}
