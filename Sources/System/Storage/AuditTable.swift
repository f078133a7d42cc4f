package import ClusterModel
import StateCore

/// A search of the audit log.
///
/// An entry must match every filter that is set.
package struct AuditQuery: Sendable {
    /// The user or node that made the request.
    package var by: String?
    /// Words that must occur in the entry's message, or among the names of its job and nodes.
    package var searchText = ""
    /// The reason codes and actions to match; empty matches all.
    package var kinds: [String] = []
    package var period = Timestamp(rawValue: .min)..<Timestamp(rawValue: .max)
    /// The order of the entries; by default the newest comes first.
    package var isOldestFirst = false
    /// The sequence number after which the page starts, in the chosen order.
    package var cursor: UInt64?
    /// The maximum number of entries per page.
    ///
    /// A page has fewer if they are very long.
    package var limit = 100

    /// Matches everything.
    package init() {}

    /// Whether `searchText` has something to search for.
    package var hasSearchTerms: Bool { !AuditTable.words(in: searchText).isEmpty }
}

/// Audit entries on disk.
///
/// The searchable columns are in a separate, narrow table, so that even a million entries can be scanned without an
/// index.
enum AuditTable {
    static let schema = """
        CREATE TABLE IF NOT EXISTS audit (number INTEGER PRIMARY KEY, entry BLOB NOT NULL);
        CREATE TABLE IF NOT EXISTS auditSearch (
            number INTEGER PRIMARY KEY,
            time INTEGER NOT NULL,
            actor TEXT NOT NULL,
            kind TEXT NOT NULL,
            words TEXT NOT NULL
        );
        CREATE TABLE IF NOT EXISTS auditKind (kind TEXT PRIMARY KEY) WITHOUT ROWID;
        """

    /// The maximum number of search words; any further words are ignored.
    private static let wordLimit = 8
    /// The size limit of a page, which must fit into one RPC frame.
    private static let pageByteLimit = 700 << 10

    static func write(_ entries: [AuditEntry], to database: Database) throws {
        for entry in entries {
            try database.execute(
                "INSERT OR REPLACE INTO audit VALUES (?, ?)",
                .number(entry.sequence),
                .bytes(StateCoding.encode(entry))
            )
            try database.execute(
                "INSERT OR REPLACE INTO auditSearch VALUES (?, ?, ?, ?, ?)",
                .number(entry.sequence),
                .integer(entry.time.rawValue),
                .text(entry.by),
                .text(entry.kind.rawValue),
                .text(" " + words(of: entry).joined(separator: " ") + " ")
            )
            try ActivityTable.write(entry, to: database)
        }
        for kind in Set(entries.map(\.kind.rawValue) + entries.compactMap(\.activity?.action.rawValue)) {
            try database.execute("INSERT OR IGNORE INTO auditKind VALUES (?)", .text(kind))
        }
    }

    static func kinds(in database: Database) throws -> [String] {
        try database.rows("SELECT kind FROM auditKind ORDER BY kind") { $0.text(0) }
    }

    static func read(_ range: Range<UInt64>, from database: Database) throws -> [AuditEntry] {
        let sql = "SELECT entry FROM audit WHERE number >= ? AND number < ? ORDER BY number LIMIT 1000"
        return try decoded(database.rows(sql, [.number(range.lowerBound), .number(range.upperBound)]) { $0.bytes(0) })
    }

    static func search(_ query: AuditQuery, in database: Database) throws -> (entries: [AuditEntry], next: UInt64?) {
        var conditions = [query.isOldestFirst ? "number > ?" : "number < ?", "time >= ?", "time < ?"]
        var values: [Database.Value] = [
            .number(query.cursor ?? (query.isOldestFirst ? 0 : .max)), .integer(query.period.lowerBound.rawValue),
            .integer(query.period.upperBound.rawValue),
        ]
        if let by = query.by {
            conditions.append("actor = ?")
            values.append(.text(by))
        }
        if !query.kinds.isEmpty {
            let list = Database.Value.text(" " + query.kinds.joined(separator: " ") + " ")
            let hasKind = "instr(?, ' ' || kind || ' ')"
            let hasAction = "number IN (SELECT number FROM activity WHERE instr(?, ' ' || action || ' '))"
            let namesAction = query.kinds.contains { Activity.Action(rawValue: $0) != nil }
            conditions.append(namesAction ? "(\(hasKind) OR \(hasAction))" : hasKind)
            values += namesAction ? [list, list] : [list]
        }
        for word in words(in: query.searchText).prefix(wordLimit) {
            conditions.append("instr(words, ?)")
            values.append(.text(" \(word) "))
        }
        let sql = """
            SELECT (SELECT entry FROM audit WHERE audit.number = auditSearch.number) FROM auditSearch
            WHERE \(conditions.joined(separator: " AND ")) ORDER BY number \(query.isOldestFirst ? "" : "DESC") LIMIT ?
            """
        let found = try database.rows(sql, values + [.number(query.limit + 1)]) { $0.bytes(0) }
        let entries = try decoded(found.prefix(query.limit))
        return (entries, entries.count < found.count ? entries.last?.sequence : nil)
    }

    /// Deletes a batch of the entries older than `time`, and returns their number.
    static func expire(before time: Timestamp, in database: Database) throws -> Int {
        let expiredNumbers =
            "SELECT number FROM (SELECT number, time FROM auditSearch ORDER BY number LIMIT 2000) WHERE time < ?"
        for table in ["audit", "activity", "auditSearch"] {
            try database.execute("DELETE FROM \(table) WHERE number IN (\(expiredNumbers))", .integer(time.rawValue))
        }
        return database.changedRowCount
    }

    /// Decodes at least one entry, and as many as fit a page.
    private static func decoded(_ rows: some Sequence<[UInt8]>) throws -> [AuditEntry] {
        var entries = [AuditEntry]()
        var byteCount = 0
        for bytes in rows {
            byteCount += bytes.count
            guard entries.isEmpty || byteCount <= pageByteLimit else { break }
            entries.append(try StateCoding.decode(AuditEntry.self, from: bytes))
        }
        return entries
    }

    private static func words(of entry: AuditEntry) -> [String] {
        var names = [entry.what, entry.reason?.node?.rawValue, entry.reason?.job?.rawValue]
        // Index the dataset's bare name too, because the message has only `NAME@VERSION`.
        names.append(entry.reason?.names["dataset"])
        // A personal account is left out, or a search for a user's name would find all of that user's jobs.
        if let activity = entry.activity, activity.account != entry.by { names.append(activity.account) }
        switch entry.subject {
        case .job(let id, let name, let node): names += [id.rawValue, name, node?.rawValue]
        case .node(let node), .address(let node): names.append(node.rawValue)
        case nil: break
        }
        var seen = Set<String>()
        return words(in: names.compactMap(\.self).joined(separator: " ")).filter { seen.insert($0).inserted }
    }

    /// Splits text into search words.
    ///
    /// Names, paths and addresses stay whole, so that `web` does not match `web-2`.
    static func words(in text: String) -> [String] {
        text.lowercased().utf8.split { $0 <= 0x20 || "'\"`()[]{},;:=".utf8.contains($0) }.compactMap { bytes in
            let word = bytes.last == UInt8(ascii: ".") ? bytes.dropLast() : bytes
            return word.isEmpty ? nil : String(decoding: word, as: UTF8.self)
        }
    }
}
