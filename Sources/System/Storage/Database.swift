import CSQLite
import FoundationEssentials

/// An error from SQLite.
struct DatabaseError: Error {
    /// The extended result code; its low byte is the primary result code.
    let code: Int32
    let message: String
}

/// One connection to SQLite, for one thread at a time.
@safe final class Database {
    /// A value that is bound to a `?` parameter.
    enum Value {
        case integer(Int64), real(Double), text(String?), bytes([UInt8])
    }

    /// The current row of a query; columns count from 0, and NULL reads as zero or empty.
    @safe struct Row: ~Copyable {
        fileprivate let statement: OpaquePointer

        func integer(_ column: Int32) -> Int64 { unsafe sqlite3_column_int64(statement, column) }
        func real(_ column: Int32) -> Double { unsafe sqlite3_column_double(statement, column) }
        func isNull(_ column: Int32) -> Bool { unsafe sqlite3_column_type(statement, column) == SQLITE_NULL }
        func text(_ column: Int32) -> String { unsafe String(decoding: content(column), as: UTF8.self) }
        func bytes(_ column: Int32) -> [UInt8] { unsafe Array(content(column)) }
        func data(_ column: Int32) -> Data { unsafe Data(content(column)) }

        private func content(_ column: Int32) -> UnsafeRawBufferPointer {
            let start = unsafe sqlite3_column_blob(statement, column)
            return unsafe UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(statement, column)))
        }
    }

    private var connection: OpaquePointer?
    /// The prepared statements by their SQL; values are bound, so the cache stays small.
    private var statements: [String: OpaquePointer] = unsafe [:]

    /// Opens a connection with a busy timeout of five seconds.
    init(path: String, isReadOnly: Bool = false) throws(DatabaseError) {
        let mode = isReadOnly ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
        try check(unsafe sqlite3_open_v2(path, &connection, mode | SQLITE_OPEN_NOMUTEX, nil))
        unsafe sqlite3_extended_result_codes(connection, 1)
        unsafe sqlite3_busy_timeout(connection, 5000)
    }

    deinit {
        while let entry = unsafe statements.popFirst() { unsafe sqlite3_finalize(entry.value) }
        unsafe sqlite3_close(connection)
    }

    /// Rows that the last statement has inserted, changed or deleted.
    var changedRowCount: Int { Int(unsafe sqlite3_changes(connection)) }

    /// Runs statements without caching them.
    func run(script: String) throws(DatabaseError) { try check(unsafe sqlite3_exec(connection, script, nil, nil, nil)) }

    func execute(_ sql: String, _ values: Value...) throws { try forEachRow(sql, values) { _ in } }

    /// The first column of the last row.
    func integer(_ sql: String, _ values: Value...) throws -> Int64? { try rows(sql, values) { $0.integer(0) }.last }

    func rows<Element>(
        _ sql: String,
        _ values: [Value] = [],
        _ read: (borrowing Row) throws -> Element
    ) throws -> [Element] {
        var elements: [Element] = []
        try forEachRow(sql, values) { elements.append(try read($0)) }
        return elements
    }

    /// Runs a query and calls `body` for each row; `body` must not run the same `sql`.
    func forEachRow(_ sql: String, _ values: [Value] = [], _ body: (borrowing Row) throws -> Void) throws {
        let statement = unsafe try prepared(sql)
        defer {
            unsafe sqlite3_reset(statement)
            unsafe sqlite3_clear_bindings(statement)
        }
        precondition(unsafe sqlite3_bind_parameter_count(statement) == values.count, sql)
        for (position, value) in zip(Int32(1)..., values) { try check(unsafe bind(value, to: statement, at: position)) }
        while case let code = unsafe sqlite3_step(statement), code != SQLITE_DONE {
            if code != SQLITE_ROW { try check(code) }
            try body(unsafe Row(statement: statement))
        }
    }

    /// Runs `body` in a transaction, and rolls back if it throws.
    func transaction<Result>(writes: Bool = true, _ body: () throws -> Result) throws -> Result {
        try execute(writes ? "BEGIN IMMEDIATE" : "BEGIN")
        do {
            let result = try body()
            try execute("COMMIT")
            return result
        } catch {
            // After some failures, such as a full disk, SQLite has already rolled back.
            if unsafe sqlite3_get_autocommit(connection) == 0 { try? execute("ROLLBACK") }
            throw error
        }
    }

    /// Checkpoints the whole WAL into the database file, and truncates the WAL.
    func emptyWAL() throws(DatabaseError) {
        try check(unsafe sqlite3_wal_checkpoint_v2(connection, nil, SQLITE_CHECKPOINT_TRUNCATE, nil, nil))
    }

    private func prepared(_ sql: String) throws(DatabaseError) -> OpaquePointer {
        if let statement = unsafe statements[sql] { return unsafe statement }
        var newStatement: OpaquePointer?
        try check(unsafe sqlite3_prepare_v2(connection, sql, -1, &newStatement, nil))
        guard let statement = unsafe newStatement else { preconditionFailure("no statement: \(sql)") }
        unsafe statements[sql] = statement
        return unsafe statement
    }

    private func bind(_ value: Value, to statement: OpaquePointer, at position: Int32) -> Int32 {
        let transientDestructor = unsafe godwit_sqlite_transient()
        return switch value {
        case .integer(let number): unsafe sqlite3_bind_int64(statement, position, number)
        case .real(let number): unsafe sqlite3_bind_double(statement, position, number)
        case .text(nil): unsafe sqlite3_bind_null(statement, position)
        case .text(let text?):
            unsafe sqlite3_bind_text64(
                statement,
                position,
                text,
                UInt64(text.utf8.count),
                transientDestructor,
                UInt8(SQLITE_UTF8)
            )
        // An empty array may be passed as a null pointer, which SQLite would store as NULL.
        case .bytes([]): unsafe sqlite3_bind_zeroblob(statement, position, 0)
        case .bytes(let bytes):
            unsafe sqlite3_bind_blob64(statement, position, bytes, UInt64(bytes.count), transientDestructor)
        }
    }

    private func check(_ code: Int32) throws(DatabaseError) {
        guard code != SQLITE_OK else { return }
        throw DatabaseError(code: code, message: unsafe String(cString: sqlite3_errmsg(connection)))
    }
}
