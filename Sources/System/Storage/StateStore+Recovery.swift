import ClusterModel
import Glibc
import Synchronization

// Offline operations, for `godwitd recover` and before an upgrade.
extension StateStore {
    /// Copies the store durably into a new folder, which can be opened as a separate store.
    ///
    /// - Throws: `StorageError` if the folder already exists or cannot be written.
    @concurrent
    package func copy(to folder: String) async throws {
        guard unsafe mkdir(folder, 0o700) == 0 else {
            let errorCode = errno
            throw StorageError(
                errorCode == ENOSPC ? .full : .folder,
                "Cannot make \(folder): \(unsafe String(cString: strerror(errorCode))). Nothing was changed."
            )
        }
        let copy = "\(folder)/state.sqlite"
        do {
            try await pool.writeWithoutTransaction { database in
                try database.execute("VACUUM INTO ?", .text(copy))
            }
        } catch {
            throw StorageError.from(error, doing: "copy to \(folder)", file: file)
        }
        for path in [copy, folder, String(folder[..<(folder.lastIndex(of: "/") ?? folder.startIndex)])] {
            try Self.flush(path.isEmpty ? "/" : path)
        }
    }

    static func flush(_ path: String) throws {
        let descriptor = unsafe Glibc.open(path, O_RDONLY | O_CLOEXEC)
        defer { if descriptor >= 0 { Glibc.close(descriptor) } }
        guard descriptor >= 0, fsync(descriptor) == 0 else {
            let errorCode = errno
            throw StorageError(
                .failed,
                "Cannot flush \(path): \(unsafe String(cString: strerror(errorCode))). Check the disk."
            )
        }
    }

    /// Atomically replaces the log, snapshot, hard state and member ID, to start a new Raft history.
    ///
    /// Decisions and samples are kept. No agent may be using the store. The old member's votes and acknowledged entries
    /// are lost, which is safe only because its ID is never used again.
    ///
    /// - Parameter batch: must have a member, a hard state and a snapshot, and no entries.
    /// - Throws: `StorageError`, in which case nothing has changed.
    @concurrent
    package func resetHistory(_ batch: StateBatch) async throws {
        precondition(batch.member != nil && batch.hardState != nil && batch.snapshot != nil && batch.entries.isEmpty)
        do {
            try await pool.write { database in
                for table in ["member", "hardState", "snapshot", "log", "viewPart"] {
                    try database.execute("DELETE FROM \(table)")
                }
                try LogTable.write(batch, deleting: LogRange.Deletion(), to: database)
            }
        } catch {
            throw StorageError.from(error, doing: "write", file: file)
        }
        queue.withLock { queue in
            queue.range = LogRange(StoredState(member: batch.member, snapshot: batch.snapshot))
        }
    }
}
