internal import Glibc
internal import LinuxSystem

/// Executes a ``RollbackPlan``.
///
/// Its changes are journaled like the job's own, so a later rollback can finish or repeat them.
struct RollbackRun {
    private static let sharedCopyLimit: Int64 = 256 << 20

    let mount: TrackedMount
    let history: FileHistory
    let survey: MountScan
    let plan: RollbackPlan
    let writer: SegmentWriter
    let aside: RollbackBackup
    private(set) var changed: Set<MountPath> = []
    private(set) var failed: Set<MountPath> = []
    /// The reason for the first failed step.
    private(set) var failure: String?

    private var tree: MountTree { mount.tree }

    mutating func run() {
        each(plan.removals.sorted(), remove)
        each(plan.missingFolders.sorted(), createFolder)
        // Rename in two steps, because files may have swapped names.
        each(plan.moves.keys.sorted(), beginMove)
        each(plan.newFolders.sorted(by: >), removeFolder)
        each(plan.moves.keys.sorted(), finishMove)
        each(plan.missingLinks.sorted(), createLink)
        each(plan.modes.sorted(), putBackMode)
        each(plan.contents.keys.sorted(), putBackContent)
        // Restore the modes of folders last, because a mode may forbid writing.
        each(plan.missingFolders.sorted(by: >), putBackMode)
        changed.formUnion(plan.moves.filter { !failed.contains($0.key) }.values)
        keepSharedFiles()
    }

    /// Backs up files that may have other writers, because the resumed job may overwrite their changes.
    private func keepSharedFiles() {
        var left = aside.isInMount ? 0 : min(Self.sharedCopyLimit, storageBudget(in: mount.journal.path))
        for path in plan.uncertainPaths.subtracting(changed).sorted() {
            guard let entry = survey.entries[path], history.isUsedByJob(entry.id), entry.size <= left else { continue }
            left -= entry.size
            // The job gets a warning about the file even if the backup fails.
            bestEffort("set a shared file aside", of: mount.journals.job) {
                try aside.copy(tree.open(path, id: entry.id), at: path, from: 0)
            }
        }
    }

    /// Runs a step for each path that has not failed; the step returns whether it changed anything.
    private mutating func each(_ paths: [MountPath], _ step: (MountPath) throws -> Bool) {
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
        try requireUnchanged(entry, since: survey.entries[path])
        if entry.kind == .file { try aside.move(path, entry) } else { try tree.remove(path) }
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
        guard let old = history.before[path], try tree.entry(path)?.kind != .folder else { return false }
        try tree.createFolder(path)
        try tree.setOwner(of: path, like: old)
        return true
    }

    private func createLink(_ path: MountPath) throws -> Bool {
        guard let old = history.before[path] else { return false }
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

    private func putBackMode(_ path: MountPath) throws -> Bool {
        guard let old = history.before[path] else { return false }
        try tree.setMode(of: path, to: old.mode)
        return true
    }

    private func putBackContent(_ path: MountPath) throws -> Bool {
        guard let old = history.before[path], let content = plan.contents[path] else { return false }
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
            return try putBackMode(path)
        }
    }

    /// Restores a file's content in place, because programs such as SQLite reject a changed inode.
    private func overwrite(_ path: MountPath, _ old: FileEntry, from copy: FileHistory.Copy?) throws -> Bool {
        let reading = try tree.open(path)
        let present = try reading.entry()
        let hasOnlyGrown = try copy.map { try reading.begins(with: old.size, of: data(of: $0), at: $0.offset) } ?? true
        if hasOnlyGrown, present.version.hasSameSizeAndTime(old.version) { return false }
        try requireUnchanged(present, since: survey.entries[plan.moves[path] ?? path])
        let file = try tree.open(path, O_RDWR, id: present.id)
        try aside.copy(file, at: path, from: hasOnlyGrown ? old.size : 0)
        try recordWrite(path, present.version, hasOnlyGrown ? .extends : .rewrites)
        try requireUnchanged(file.entry(), since: present)
        if let copy, !hasOnlyGrown { try data(of: copy).copy(old.size, from: copy.offset, to: file) }
        try tree.finish(file, as: old.version)
        return true
    }

    /// Opens a segment's data file, and creates it because a checkpoint omits an empty one.
    private func data(of copy: FileHistory.Copy) throws -> OpenFile {
        try mount.journal.open(copy.segment.dataName, O_RDONLY | O_CREAT)
    }

    private func recordWrite(_ path: MountPath, _ version: FileVersion, _ access: WriteAccess) throws {
        writer.add(.writes(path, version, access))
        writer.flush()
        if let failure = writer.failure { throw failure }
    }

    /// Throws if a file has changed.
    ///
    /// The job is not running, so a change means that the file has another writer.
    private func requireUnchanged(_ entry: FileEntry, since earlier: FileEntry?) throws {
        guard entry.version == earlier?.version else { throw SystemError("put back a file", "", code: EBUSY) }
    }
}
