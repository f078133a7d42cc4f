package import ClusterModel
import Synchronization

/// The agent's durable store: one SQLite file, to which each change is written before it takes effect.
///
/// It uses WAL mode with `synchronous=FULL`, so a commit returns only once it is on disk. A single writer combines all
/// waiting writes into one transaction (group commit) to share the cost of the flush. Readers never wait for the
/// writer.
package final class StateStore: StateStoring {
    let pool: DatabasePool
    let file: String
    let lock: FolderLock
    let queue: Mutex<WriteQueue>
    let maintenance = Mutex(MaintenanceState())
    package let records: RecordStore

    private init(pool: DatabasePool, file: String, lock: FolderLock, range: LogRange, records: RecordStore) {
        self.records = records
        self.pool = pool
        self.file = file
        self.lock = lock
        queue = Mutex(WriteQueue(range: range))
    }

    /// Opens and verifies the store in a folder, creating it if necessary, and returns it with its stored state.
    ///
    /// Throws a `StorageError` that says what to do when the folder is in use, unwritable, damaged or newer than this
    /// program.
    @concurrent
    package static func open(folder: String) async throws -> (store: StateStore, state: StoredState) {
        let lock = try FolderLock(folder: folder)
        let file = "\(folder)/state.sqlite"
        let pool = DatabasePool(path: file)
        do {
            try await Schema.migrate(pool, file: file)
            try await pool.writeWithoutTransaction { _ in WALReserve.fill(database: file) }
            let state = try await pool.read { try LogTable.load($0, file: file) }
            let records = RecordStore(folder: folder)
            // If the Raft state is empty, any existing audit, usage and provenance records belong to another cluster,
            // or to a restore that did not finish.
            if state == StoredState() { try records.renameToOld() }
            return (StateStore(pool: pool, file: file, lock: lock, range: LogRange(state), records: records), state)
        } catch {
            await pool.close()
            throw StorageError.from(error, doing: "open", file: file)
        }
    }
}

// MARK: Reading

extension StateStore {
    package var archive: any JobArchive { ArchiveTable(store: self) }

    package func load() async throws -> StoredState {
        try await reading { [file] in try LogTable.load($0, file: file) }
    }

    package func decisions(of job: JobID?, after sequence: UInt64, limit: Int) async throws -> [NumberedDecision] {
        try await reading { try DecisionTable.read($0, of: job, after: sequence, limit: limit) }
    }

    package func samples(of job: JobID, from: Timestamp, limit: Int) async throws -> [JobSample] {
        try await reading { try SampleTable.read($0, of: job, from: from, limit: limit) }
    }

    package func statistics() async throws -> StorageStatistics {
        var statistics = try await reading { database in
            var statistics = StorageStatistics()
            statistics.logEntryCount = Int(try database.integer("SELECT count(*) FROM log") ?? 0)
            statistics.decisionCount = Int(try database.integer("SELECT count(*) FROM decision") ?? 0)
            statistics.sampleCount = Int(try database.integer("SELECT count(*) FROM sample") ?? 0)
            let pages = try database.integer("PRAGMA page_count") ?? 0
            let pageBytes = try database.integer("PRAGMA page_size") ?? 0
            statistics.diskUse = .bytes(pages * pageBytes)
            return statistics
        }
        queue.withLock { queue in
            statistics.transactionCount = queue.transactions
            statistics.batchCount = queue.batches
            statistics.lastIndex = queue.range.lastIndex
        }
        return statistics
    }

    func reading<Value: Sendable>(_ body: @Sendable @escaping (Database) throws -> Value) async throws -> Value {
        do {
            return try await pool.read(body)
        } catch {
            throw StorageError.from(error, doing: "read", file: file)
        }
    }
}
