import Dispatch
import Synchronization

/// The connections to an SQLite file in WAL mode: one writer and two concurrent readers.
///
/// Each connection has its own dispatch queue, because a flush on Swift's cooperative pool would stall other tasks.
final class DatabasePool: Sendable {
    /// A connection and its serial work queue.
    private final class Connection: Sendable {
        let queue = DispatchQueue(label: "godwit.state")
        let waitingCount = Atomic(0)
        /// The connection, which is opened at its first use.
        private let state = Mutex<(database: Database?, isClosed: Bool)>((nil, false))
        private let open: @Sendable () throws -> sending Database

        init(open: @escaping @Sendable () throws -> sending Database) { self.open = open }

        func use<Value: Sendable>(_ body: @Sendable (Database) throws -> Value) throws -> Value {
            try state.withLock { state in
                guard !state.isClosed else { throw StorageError(.closed, "The store is closed.") }
                if let database = state.database { return try body(database) }
                let database = try open()
                state.database = database
                return try body(database)
            }
        }

        func run<Value: Sendable>(_ body: @escaping @Sendable (Database) throws -> Value) async throws -> Value {
            waitingCount.add(1, ordering: .relaxed)
            defer { waitingCount.subtract(1, ordering: .relaxed) }
            return try await withCheckedThrowingContinuation { continuation in
                queue.async { continuation.resume(with: Result { try self.use(body) }) }
            }
        }

        func close() async {
            await withCheckedContinuation { continuation in
                queue.async {
                    self.state.withLock { $0 = (nil, true) }
                    continuation.resume()
                }
            }
        }
    }

    private let writer: Connection
    private let readers: (Connection, Connection)

    /// The path of a database without a file, which has one connection for everything.
    static let inMemory = ":memory:"

    /// Creates the pool.
    ///
    /// The first operation must use the writer, which creates the file and runs the SQL in `schema`.
    init(path: String, schema: String = "") {
        // A cache of 2 MiB is enough, because the Raft log is rarely read.
        let commonPragmas = "PRAGMA cache_size = -2048; PRAGMA temp_store = MEMORY"
        let writer = Connection {
            let database = try Database(path: path)
            // FULL: each commit is flushed, not only each WAL checkpoint.
            try database.run(
                script:
                    "\(commonPragmas); PRAGMA synchronous = FULL; PRAGMA journal_size_limit = \(WALReserve.byteLimit)"
            )
            guard
                try path == Self.inMemory || database.rows("PRAGMA journal_mode = WAL", [], { $0.text(0) }) == ["wal"],
                try database.integer("PRAGMA synchronous") == 2
            else {
                throw StorageError(
                    .failed,
                    "SQLite cannot keep a WAL for \(path) and flush each commit. Use a local disk and the SQLite of your distribution."
                )
            }
            try database.run(script: schema)
            return database
        }
        func reader() -> Connection {
            Connection {
                let database = try Database(path: path, isReadOnly: true)
                try database.run(script: commonPragmas)
                return database
            }
        }
        self.writer = writer
        readers = path == Self.inMemory ? (writer, writer) : (reader(), reader())
    }

    /// Runs `body` in a read transaction, on the less busy reader.
    func read<Value: Sendable>(_ body: @escaping @Sendable (Database) throws -> Value) async throws -> Value {
        let (first, second) = readers
        let isFirst = first.waitingCount.load(ordering: .relaxed) <= second.waitingCount.load(ordering: .relaxed)
        return try await (isFirst ? first : second).run { database in
            try database.transaction(writes: false) { try body(database) }
        }
    }

    func write<Value: Sendable>(_ body: @escaping @Sendable (Database) throws -> Value) async throws -> Value {
        try await writer.run { database in try database.transaction { try body(database) } }
    }

    func writeWithoutTransaction<Value: Sendable>(
        _ body: @escaping @Sendable (Database) throws -> Value
    ) async throws -> Value {
        try await writer.run(body)
    }

    /// Queues work for the writer without waiting; it is dropped if the pool closes first.
    func enqueue(_ body: @escaping @Sendable (Database) -> Void) { writer.queue.async { try? self.writer.use(body) } }

    /// Closes the connections after their queued work; the writer closes last, which removes the WAL.
    func close() async { for connection in [readers.0, readers.1, writer] { await connection.close() } }
}
