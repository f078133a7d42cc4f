internal import Glibc
internal import LinuxSystem

/// Executes a ``RollbackPlan``.
///
/// Its changes are journaled like the job's own, so a later rollback can finish or repeat them.
struct RollbackRun {
    private static let sharedCopyLimit: Int64 = 256 << 20
    private static let changedMeanwhile = SystemError("restore a file", "", code: EBUSY)

    let mount: TrackedMount
    let history: FileHistory
    let scanResult: MountScan
    let plan: RollbackPlan
    let writer: SegmentWriter
    let backup: RollbackBackup
    private(set) var changed: Set<EntryName> = []
    private(set) var failed: Set<EntryName> = []
    /// The reason for the first failed step.
    private(set) var failure: String?
    /// The name that each folder has at this moment.
    private(set) var folders: [FileID: EntryName] = [:]
    /// The new ID of each recreated folder.
    private(set) var newIDs: [FileID: FileID] = [:]

    private var tree: MountTree { mount.tree }

    mutating func run() {
        folders = scanResult.folders
        for (subject, name, step) in plan.steps(to: history.tree, from: scanResult) where !failed.contains(subject) {
            do {
                if try carryOut(step, on: name) { changed.insert(subject) }
            } catch {
                failed.insert(subject)
                failure = failure ?? (error as? SystemError)?.reason ?? "\(error)"
            }
        }
        changed.formUnion(plan.moves.filter { !failed.contains($0.key) }.values)
        backUpSharedFiles()
    }

    /// Backs up files that may have other writers, because the resumed job may overwrite their changes.
    private func backUpSharedFiles() {
        var remainingBytes = backup.isInMount ? 0 : min(Self.sharedCopyLimit, storageBudget(in: mount.journal.path))
        for name in plan.uncertainNames.subtracting(changed) {
            guard let entry = scanResult.entries[name], history.isUsedByJob(entry.id), entry.size <= remainingBytes
            else { continue }
            remainingBytes -= entry.size
            // The file is reported even if the backup fails.
            bestEffort("back up a shared file", of: mount.journals.job) {
                try backup.copy(tree.open(path(of: name), id: entry.id), at: path(of: name), from: 0)
            }
        }
    }

    /// Returns whether the step has changed anything.
    private mutating func carryOut(_ step: RollbackPlan.Step, on name: EntryName) throws -> Bool {
        let path = try path(of: name)
        switch step {
        case .remove(let entry): return try remove(entry, at: name, path)
        case .move(let entry, let source): try move(entry, from: source, to: name)
        case .create(let old): try create(old, at: name, path)
        case .setMode(let mode):
            guard let entry = try tree.entry(path) else { throw Self.changedMeanwhile }
            try record(.mode(entry.id, mode, by: .job))
            try tree.setMode(of: path, to: mode)
        case .restore(let old, .truncated, let current): return try overwrite(current, at: path, with: old, from: nil)
        case .restore(let old, .rewritten(let copy), let current):
            return try overwrite(current, at: path, with: old, from: copy)
        case .restore(let old, .recreated(let copy), _): try recreate(old, from: copy, at: name, path)
        }
        return true
    }

    private func path(of name: EntryName) throws -> MountPath {
        guard let path = name.path(in: folders) else { throw SystemError("find a folder", "", code: ENOENT) }
        return path
    }

    private func remove(_ scanned: FileEntry, at name: EntryName, _ path: MountPath) throws -> Bool {
        guard let entry = try tree.entry(path) else { return false }
        if scanned.kind != .folder { try requireUnchanged(entry, since: scanned) }
        try recordName(name, .changed, 0)
        do {
            // A further name of an older file is only removed, since it would stay a second link in the backup.
            if entry.kind == .file, history.tree.names[entry.id] == nil {
                try backup.move(path, entry)
            } else {
                try tree.remove(path, isFolder: scanned.kind == .folder)
            }
        } catch let error as SystemError where scanned.kind == .folder && error.code == ENOTEMPTY {
            // Somebody else has put a file there since the scan.
            try recordName(name, .made, scanned.id)
            return false
        }
        return true
    }

    private mutating func move(_ scanned: FileEntry, from source: EntryName, to name: EntryName) throws {
        guard let entry = try tree.entry(path(of: source)), history.tree.resolved(entry.id) == scanned.id else {
            throw Self.changedMeanwhile
        }
        try recordName(source, .changed, 0)
        try recordName(name, .movedIn, scanned.id)
        try tree.move(path(of: source), to: path(of: name), in: tree)
        if scanned.kind == .folder { folders[scanned.id] = name }
    }

    private mutating func create(_ old: FileEntry, at name: EntryName, _ path: MountPath) throws {
        try recordName(name, .movedIn, 0)
        if old.kind == .folder { try tree.createFolder(path) } else { try tree.createLink(path, like: old) }
        let id = try tree.entry(path)?.id ?? 0
        try recordName(name, .made, id)
        if old.kind == .folder {
            folders[old.id] = name
            newIDs[old.id] = id
        }
        try tree.setOwner(of: path, like: old)
    }

    private func recreate(_ old: FileEntry, from copy: FileHistory.Copy?, at name: EntryName, _ path: MountPath) throws
    {
        if scanResult.linkedFiles.contains(old.version) {
            guard let file = InputLinks(of: mount.journal)?.open(old.version) else { throw Self.changedMeanwhile }
            try recordName(name, .movedIn, old.id)
            return try tree.link(file, at: path)
        }
        try recordName(name, .movedIn, 0)
        let file = try tree.createFile(path)
        let version = try file.entry().version
        try recordName(name, .made, version.id)
        try record(.created(path, version.id))
        try record(.writes(path, version, .rewrites))
        if let copy { try data(of: copy).copy(old.size, from: copy.offset, to: file) }
        try tree.finish(file, as: old.version)
        try tree.setOwner(of: path, like: old)
        try tree.setMode(of: path, to: old.mode)
    }

    /// Restores a file's content in place, because programs such as SQLite reject a changed inode.
    private func overwrite(
        _ scanned: FileEntry?,
        at path: MountPath,
        with old: FileEntry,
        from copy: FileHistory.Copy?
    ) throws -> Bool {
        let readOnlyFile = try tree.open(path)
        let current = try readOnlyFile.entry()
        let hasOnlyGrown =
            try copy.map { try readOnlyFile.begins(with: old.size, of: data(of: $0), at: $0.offset) } ?? true
        if hasOnlyGrown, current.version.hasSameSizeAndTime(old.version) { return false }
        try requireUnchanged(current, since: scanned)
        let file = try tree.open(path, O_RDWR, id: current.id)
        try backup.copy(file, at: path, from: hasOnlyGrown ? old.size : 0)
        try record(.writes(path, current.version, hasOnlyGrown ? .extends : .rewrites))
        try requireUnchanged(file.entry(), since: current)
        if let copy, !hasOnlyGrown { try data(of: copy).copy(old.size, from: copy.offset, to: file) }
        try tree.finish(file, as: old.version)
        return true
    }

    private func data(of copy: FileHistory.Copy) throws -> OpenFile { try mount.journal.data(of: copy.segment) }

    /// Journals a change before it is made, so that an interrupted rollback is not taken for somebody else's work.
    private func record(_ record: JournalRecord) throws {
        writer.add(record)
        writer.flush()
        if let failure = writer.failure { throw failure }
    }

    private func recordName(_ name: EntryName, _ change: NameChange, _ id: FileID) throws {
        let folder = newIDs[name.folder] ?? name.folder
        try record(.named(EntryName(folder: folder, leaf: name.leaf), change, id, by: .job))
    }

    /// Throws if a file has changed.
    ///
    /// The job is not running, so a change means that the file has another writer.
    private func requireUnchanged(_ entry: FileEntry, since earlier: FileEntry?) throws {
        guard entry.version == earlier?.version else { throw Self.changedMeanwhile }
    }
}
