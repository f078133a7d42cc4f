import Glibc

/// Small secret files that only their owner can read, and that are replaced atomically.
package enum SecretStore {
    /// Atomically writes the file with mode 0600.
    ///
    /// The bytes are on disk when the call returns; after a crash the file holds the old bytes or the new ones.
    /// - Throws: `TLSError` with code `file`, which says what to do.
    package static func replace(_ path: String, with bytes: [UInt8]) throws {
        let temporary = path + ".new"
        // Remove a temporary file left by a process that died before the rename.
        unsafe unlink(temporary)
        try SecretFile.create(
            temporary,
            mode: 0o600,
            bytes,
            replaceHint: "another process writes it at this moment; try again"
        )
        guard unsafe rename(temporary, path) == 0 else {
            let reason = unsafe String(cString: strerror(errno))
            unsafe unlink(temporary)
            throw TLSError(
                .file,
                "cannot replace \(path): \(reason); check that it is a file in a folder that you may write to"
            )
        }
        let folder = path.lastIndex(of: "/").map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
        let descriptor = unsafe open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        // Sync the folder, or a crash could undo the rename. Errors are ignored, because some file systems cannot sync
        // folders.
        fsync(descriptor)
        close(descriptor)
    }

    /// Creates an empty file with mode 0600, and fails if the path exists.
    package static func reserve(_ path: String) throws {
        try SecretFile.create(path, mode: 0o600, [], replaceHint: "remove it, or choose another name")
    }

    /// Reads the file, and refuses it if other users can access it.
    /// - Throws: `TLSError` with code `file`; if the file is missing, its message ends with `missingHint`.
    package static func read(_ path: String, missingHint: String) throws -> [UInt8] {
        try SecretFile.read(path, isSecret: true, missingHint: missingHint)
    }
}
