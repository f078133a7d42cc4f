import FoundationEssentials

extension StateStore {
    /// Records that the store may now contain a newer state format, which older releases cannot read.
    ///
    /// With `keepsCopy`, the first call for a version makes an atomic backup beside the store's folder before it
    /// records the version. The backup is useful only in a single-agent cluster, because a member that reverted to it
    /// would forget its Raft votes.
    ///
    /// - Returns: the backup's folder, if this call made one.
    /// - Throws: `StorageError`, in which case the version is not recorded and the next call tries again.
    @concurrent
    package func upgrade(to version: Int, keepsCopy: @autoclosure @Sendable () throws -> Bool) async throws -> String? {
        do {
            // Use a header field that older releases ignore; a migration for a new table would make them refuse the
            // file.
            let storedVersion = try await pool.read { try $0.integer("PRAGMA user_version") } ?? 0
            guard storedVersion < version else { return nil }
            let backupFolder = try await keepsCopy() ? makeBackup(suffix: ".before-version-\(version)") : nil
            try await pool.write { try $0.run(script: "PRAGMA user_version = \(version)") }
            return backupFolder
        } catch {
            throw StorageError.from(error, doing: "upgrade", file: file)
        }
    }

    private func makeBackup(suffix: String) async throws -> String {
        let folder = URL(filePath: file).deletingLastPathComponent()
        let backupFolder = folder.path + suffix
        let partial = folder.path + suffix + ".partial"
        try? FileManager.default.removeItem(atPath: partial)
        defer { try? FileManager.default.removeItem(atPath: partial) }
        try await copy(to: partial)
        // An existing copy is from an upgrade that was rolled back, and is out of date.
        try? FileManager.default.removeItem(atPath: backupFolder)
        try FileManager.default.moveItem(atPath: partial, toPath: backupFolder)
        try Self.flush(folder.deletingLastPathComponent().path)
        return backupFolder
    }
}
