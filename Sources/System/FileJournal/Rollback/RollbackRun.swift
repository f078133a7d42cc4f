internal import Glibc
internal import LinuxSystem

/// Executes a ``RollbackPlan``.
///
/// Its changes are journaled like the job's own, so a later rollback can finish or repeat them.
struct RollbackRun {
    private static let sharedCopyLimit: Int64 = 256 << 20

    let mount: TrackedMount
    let history: FileHistory
    let scanResult: MountScan
    let plan: RollbackPlan
    let writer: SegmentWriter
    let backup: RollbackBackup
    private(set) var changed: Set<MountPath> = []
    private(set) var failed: Set<MountPath> = []
    /// The reason for the first failed step.
    private(set) var failure: String?

    private var tree: MountTree { mount.tree }

    mutating func run() {
        runStep(plan.removals.sorted(), remove)
        runStep(plan.missingFolders.sorted(), createFolder)
        // Rename in two steps, because files may have swapped names.
        runStep(plan.moves.keys.sorted(), beginMove)
        runStep(plan.newFolders.sorted(by: >), removeFolder)
        runStep(plan.moves.keys.sorted(), finishMove)
        runStep(plan.missingLinks.sorted(), createLink)
        runStep(plan.modes.sorted(), restoreMode)
        runStep(plan.contents.keys.sorted(), restoreContent)
        // Restore the modes of folders last, because a mode may forbid writing.
        runStep(plan.missingFolders.sorted(by: >), restoreMode)
        changed.formUnion(plan.moves.filter { !failed.contains($0.key) }.values)
        backUpSharedFiles()
    }

    /// Backs up files that may have other writers, because the resumed job may overwrite their changes.
    private func backUpSharedFiles() {
        var remainingBytes = backup.isInMount ? 0 : min(Self.sharedCopyLimit, storageBudget(in: mount.journal.path))
        for path in plan.uncertainPaths.subtracting(changed).sorted() {
            guard let entry = scanResult.entries[path], history.isUsedByJob(entry.id), entry.size <= remainingBytes
            else { continue }
            remainingBytes -= entry.size
            // The job gets a warning about the file even if the backup fails.
            bestEffort("back up a shared file", of: mount.journals.job) {
                try backup.copy(tree.open(path, id: entry.id), at: path, from: 0)
            }
        }
    }

    /// Runs a step for each path that has not failed; the step returns whether it changed anything.
    private mutating func runStep(_ paths: [MountPath], _ step: (MountPath) throws -> Bool) {
        for path in paths where !failed.contains(path) {
            do {
                if try step(path) { changed.insert(path) }
            } catch {
                failed.insert(path)
                failure = failure ?? (error as? SystemError)?.reason ?? "\(error)"
            }
        }
    }

    private func remove(_ path: MountPath) throws -> Bool {
        guard let entry = try tree.entry(path) else { return false }
        try requireUnchanged(entry, since: scanResult.entries[path])
        if entry.kind == .file { try backup.move(path, entry) } else { try tree.remove(path) }
        return true
    }

    /// Removes a folder, unless another member of the gang has already removed it or still has files in it.
    private func removeFolder(_ path: MountPath) throws -> Bool {
        do { try tree.remove(path, isFolder: true) } catch let error as SystemError
            where [ENOENT, ENOTEMPTY].contains(error.code)
        {
            return false
        }
        return true
    }

    private func createFolder(_ path: MountPath) throws -> Bool {
        guard let old = history.originalEntries[path], try tree.entry(path)?.kind != .folder else { return false }
        try tree.createFolder(path)
        try tree.setOwner(of: path, like: old)
        return true
    }

    private func createLink(_ path: MountPath) throws -> Bool {
        guard let old = history.originalEntries[path] else { return false }
        try tree.createLink(path, like: old)
        try tree.setOwner(of: path, like: old)
        return true
    }

    private func temporaryPath(for path: MountPath) -> MountPath {
        (path.parent ?? .top).appending(".godwit-moving-\(stableHash(path.text.utf8))".utf8)
    }

    private func beginMove(to path: MountPath) throws -> Bool {
        guard let source = plan.moves[path], source != temporaryPath(for: path) else { return false }
        try tree.move(source, to: temporaryPath(for: path), in: tree)
        return true
    }

    private func finishMove(to path: MountPath) throws -> Bool {
        try tree.move(temporaryPath(for: path), to: path, in: tree)
        return true
    }

    private func restoreMode(_ path: MountPath) throws -> Bool {
        guard let old = history.originalEntries[path] else { return false }
        try tree.setMode(of: path, to: old.mode)
        return true
    }

    private func restoreContent(_ path: MountPath) throws -> Bool {
        guard let old = history.originalEntries[path], let content = plan.contents[path] else { return false }
        switch content {
        case .truncated: return try overwrite(path, old, from: nil)
        case .rewritten(let copy): return try overwrite(path, old, from: copy)
        case .recreated(let copy):
            let file = try tree.createFile(path)
            let version = try file.entry().version
            writer.add(.created(path, version.id))
            try recordWrite(path, version, .rewrites)
            try data(of: copy).copy(old.size, from: copy.offset, to: file)
            try tree.finish(file, as: old.version)
            try tree.setOwner(of: path, like: old)
            return try restoreMode(path)
        }
    }

    /// Restores a file's content in place, because programs such as SQLite reject a changed inode.
    private func overwrite(_ path: MountPath, _ old: FileEntry, from copy: FileHistory.Copy?) throws -> Bool {
        let readOnlyFile = try tree.open(path)
        let current = try readOnlyFile.entry()
        let hasOnlyGrown =
            try copy.map { try readOnlyFile.begins(with: old.size, of: data(of: $0), at: $0.offset) } ?? true
        if hasOnlyGrown, current.version.hasSameSizeAndTime(old.version) { return false }
        try requireUnchanged(current, since: scanResult.entries[plan.moves[path] ?? path])
        let file = try tree.open(path, O_RDWR, id: current.id)
        try backup.copy(file, at: path, from: hasOnlyGrown ? old.size : 0)
        try recordWrite(path, current.version, hasOnlyGrown ? .extends : .rewrites)
        try requireUnchanged(file.entry(), since: current)
        if let copy, !hasOnlyGrown { try data(of: copy).copy(old.size, from: copy.offset, to: file) }
        try tree.finish(file, as: old.version)
        return true
    }

    private func data(of copy: FileHistory.Copy) throws -> OpenFile { try mount.journal.data(of: copy.segment) }

    private func recordWrite(_ path: MountPath, _ version: FileVersion, _ access: WriteAccess) throws {
        writer.add(.writes(path, version, access))
        writer.flush()
        if let failure = writer.failure { throw failure }
    }

    /// Throws if a file has changed.
    ///
    /// The job is not running, so a change means that the file has another writer.
    private func requireUnchanged(_ entry: FileEntry, since earlier: FileEntry?) throws {
        guard entry.version == earlier?.version else { throw SystemError("restore a file", "", code: EBUSY) }
    }
}
