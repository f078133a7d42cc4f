// Secure erasure: deleted data otherwise remains in free pages and in the WAL.
extension StateStore {
    /// Rewrites the database file without its deleted data, and records this erasure's sequence number in the header.
    ///
    /// It temporarily needs as much extra disk space and memory as the file's size, and blocks writes meanwhile.
    package func erase(recording number: Int) async throws {
        do {
            try await pool.writeWithoutTransaction { [file] database in
                try database.run(script: "VACUUM")
                try database.emptyWAL()
                try database.run(script: "PRAGMA application_id = \(Int32(clamping: number))")
                WALReserve.fill(database: file)
            }
        } catch {
            throw StorageError.from(error, doing: "rewrite", file: file)
        }
    }

    /// The number of the last erasure that was finished.
    package func lastErasure() async throws -> Int {
        try await reading { Int(try $0.integer("PRAGMA application_id") ?? 0) }
    }
}
