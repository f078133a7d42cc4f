/// The parts of a snapshot that is too large to be written at once.
///
/// Each attempt writes its parts under a random set number. The transaction that replaces the snapshot makes that set
/// the current one, so a crash leaves either snapshot complete. The next snapshot deletes all other sets.
enum SnapshotPartTable {
    /// The schema, which is not a migration because an older release refuses an unknown migration.
    static let schema = """
        CREATE TABLE IF NOT EXISTS snapshotPart (
            partSet INTEGER NOT NULL,
            number INTEGER NOT NULL,
            checksum INTEGER NOT NULL,
            bytes BLOB NOT NULL,
            PRIMARY KEY (partSet, number)
        );
        CREATE TABLE IF NOT EXISTS currentPartSet (partSet INTEGER NOT NULL, byteCount INTEGER NOT NULL);
        """

    /// Stands for the state in the snapshot's row; an older release would take empty bytes for an empty cluster.
    static let placeholder = Array("stored in parts".utf8)

    /// The number of a snapshot's parts; 0 if it fits into its row.
    static func partCount(of snapshot: StoredSnapshot) -> Int {
        snapshot.state.count > snapshot.partByteLimit ? (snapshot.state.count - 1) / snapshot.partByteLimit + 1 : 0
    }

    static func write(part number: Int, of snapshot: StoredSnapshot, set: Int64, to database: Database) throws {
        let bytes = Array(snapshot.state[(number * snapshot.partByteLimit)...].prefix(snapshot.partByteLimit))
        try database.execute(
            "INSERT INTO snapshotPart VALUES (?, ?, ?, ?)",
            .integer(set),
            .integer(Int64(number)),
            .integer(Int64(Checksum.crc32c(bytes))),
            .bytes(bytes)
        )
    }

    /// Makes a set the current one, and writes those of its parts that are missing; false if there are no parts.
    static func makeCurrent(_ set: Int64, for snapshot: StoredSnapshot, in database: Database) throws -> Bool {
        try database.execute("DELETE FROM currentPartSet")
        let count = partCount(of: snapshot)
        guard count > 0 else { return false }
        let query = "SELECT number FROM snapshotPart WHERE partSet = ?"
        let written = Set(try database.rows(query, [.integer(set)]) { Int($0.integer(0)) })
        for number in 0..<count where !written.contains(number) {
            try write(part: number, of: snapshot, set: set, to: database)
        }
        let byteCount = Int64(snapshot.state.count)
        try database.execute("INSERT INTO currentPartSet VALUES (?, ?)", .integer(set), .integer(byteCount))
        return true
    }

    /// Deletes one part that is not of the current set; false if there is none.
    static func deleteUnusedPart(in database: Database) throws -> Bool {
        let query = "SELECT rowid FROM snapshotPart WHERE partSet NOT IN (SELECT partSet FROM currentPartSet) LIMIT 1"
        guard let row = try database.integer(query) else { return false }
        try database.execute("DELETE FROM snapshotPart WHERE rowid = ?", .integer(row))
        return true
    }

    /// The state that the current set holds.
    static func load(_ database: Database, file: String) throws -> [UInt8] {
        var state: [UInt8] = []
        let query = "SELECT checksum, bytes FROM snapshotPart WHERE partSet = (SELECT partSet FROM currentPartSet)"
        try database.forEachRow(query + " ORDER BY number") { row in
            let bytes = row.bytes(1)
            guard Int64(Checksum.crc32c(bytes)) == row.integer(0) else {
                throw StorageError.damaged(file: file, detail: "a part of the snapshot does not match its checksum")
            }
            state += bytes
        }
        guard try database.integer("SELECT byteCount FROM currentPartSet") == Int64(state.count) else {
            throw StorageError.damaged(file: file, detail: "a part of the snapshot is missing")
        }
        return state
    }
}
