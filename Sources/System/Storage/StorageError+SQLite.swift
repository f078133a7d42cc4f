import CSQLite

extension StorageError {
    /// The error for a corrupt file.
    static func damaged(file: String, detail: String) -> StorageError {
        StorageError(
            .damaged,
            "\(file) is damaged: \(detail). Containers keep running. Move the folder aside. Then start the agent with "
                + "--join if other nodes have the cluster, or run `godwitd restore` with a backup; check the disk (`dmesg`, `smartctl`)."
        )
    }

    /// Converts an SQLite error into one with advice for the operator.
    static func from(_ error: any Error, doing verb: String, file: String) -> StorageError {
        if let error = error as? StorageError { return error }
        guard let error = error as? DatabaseError else {
            return StorageError(.failed, "Cannot \(verb) \(file): \(error)")
        }
        let cause = error.message
        switch error.code & 0xFF {
        case SQLITE_FULL:
            return StorageError(
                .full,
                "Cannot \(verb) \(file): \(cause). Nothing of it was kept. Free some space on its disk, then try again."
            )
        case SQLITE_CORRUPT, SQLITE_NOTADB:
            return .damaged(file: file, detail: cause)
        case SQLITE_CANTOPEN, SQLITE_PERM, SQLITE_READONLY, SQLITE_AUTH:
            return StorageError(
                .folder,
                "Cannot \(verb) \(file): \(cause). Check the permissions of the folder and the file."
            )
        case SQLITE_BUSY, SQLITE_LOCKED:
            return StorageError(
                .inUse,
                "Cannot \(verb) \(file): \(cause). Another program has it locked; close it (`fuser \(file)` names it)."
            )
        default:
            return StorageError(
                .failed,
                "Cannot \(verb) \(file): \(cause) (SQLite code \(error.code)). Check the disk."
            )
        }
    }
}
