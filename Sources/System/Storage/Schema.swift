/// The database schema and its migrations.
enum Schema {
    /// Checks the file's integrity, and applies missing migrations.
    static func migrate(_ pool: DatabasePool, file: String) async throws {
        let checkResult = try await pool.writeWithoutTransaction { database in
            try database.rows("PRAGMA quick_check(1)") { $0.text(0) }.first ?? "no answer"
        }
        guard checkResult == "ok" else { throw StorageError.damaged(file: file, detail: checkResult) }
        try await pool.write { database in
            // Do not rename this table: older releases look for the applied migrations under this name.
            try database.run(
                script: "CREATE TABLE IF NOT EXISTS grdb_migrations (identifier TEXT NOT NULL PRIMARY KEY)"
            )
            let appliedMigrations = Set(try database.rows("SELECT identifier FROM grdb_migrations") { $0.text(0) })
            guard appliedMigrations.isSubset(of: migrations.map(\.key)) else {
                throw StorageError(
                    .tooNew,
                    "\(file) was written by a newer version of godwitd than this one. Start that version, or restore a copy of the "
                        + "folder from before the upgrade."
                )
            }
            for (name, script) in migrations where !appliedMigrations.contains(name) {
                try database.run(script: script)
                try database.execute("INSERT INTO grdb_migrations VALUES (?)", .text(name))
            }
            try database.run(script: ArchiveTable.schema)
            try database.run(script: ViewTable.schema)
            try database.run(script: SnapshotPartTable.schema)
            try DecisionTable.addReasonColumn(to: database)
        }
    }

    /// The schema migrations, in order; never edit a released migration, but append a new one.
    private static let migrations: KeyValuePairs = [
        "1: log, snapshot, decisions, samples": """
        CREATE TABLE log (
            position INTEGER PRIMARY KEY,
            term INTEGER NOT NULL,
            checksum INTEGER NOT NULL,
            command BLOB NOT NULL
        );
        CREATE TABLE snapshot (
            position INTEGER PRIMARY KEY,
            term INTEGER NOT NULL,
            checksum INTEGER NOT NULL,
            state BLOB NOT NULL
        );
        CREATE TABLE decision (
            sequence INTEGER PRIMARY KEY,
            job TEXT NOT NULL,
            time INTEGER NOT NULL,
            kind TEXT NOT NULL,
            sentence TEXT NOT NULL,
            numbers TEXT NOT NULL
        );
        CREATE INDEX decision_of_job ON decision (job, sequence);
        CREATE TABLE sample (
            job TEXT NOT NULL,
            time INTEGER NOT NULL,
            consumed INTEGER NOT NULL,
            desired INTEGER NOT NULL,
            allocation REAL NOT NULL,
            usage REAL NOT NULL,
            memory INTEGER NOT NULL,
            PRIMARY KEY (job, time)
        ) WITHOUT ROWID;
        """,
        // The default checksum of 0 is that of empty metadata.
        "2: hard state, member, metadata of snapshots": """
        ALTER TABLE snapshot ADD COLUMN metadata BLOB NOT NULL DEFAULT x'';
        ALTER TABLE snapshot ADD COLUMN metadataChecksum INTEGER NOT NULL DEFAULT 0;
        CREATE TABLE hardState (
            only INTEGER PRIMARY KEY CHECK (only = 1),
            checksum INTEGER NOT NULL,
            bytes BLOB NOT NULL
        );
        CREATE TABLE member (
            only INTEGER PRIMARY KEY CHECK (only = 1),
            checksum INTEGER NOT NULL,
            number BLOB NOT NULL
        );
        """,
    ]
}
