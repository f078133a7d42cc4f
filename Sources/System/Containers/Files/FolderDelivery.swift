internal import AccessRules
internal import Glibc
internal import JobModel
internal import LinuxSystem

/// Copies the agent's files into a user's folder with that user's permissions, blocking the calling thread.
///
/// Each file is written under a hidden name, flushed, and then renamed if the ``WritePermit`` confirms that this node
/// still owns the job. Readers therefore never see a partial file, and an attempt that was replaced by a newer one
/// stops publishing files.
struct FolderDelivery {
    let unixUser: UnixUser
    /// The modification time to give the copies; a retry skips files that already have it.
    var modified: Timestamp?
    var permit: WritePermit?
    /// The number of existing files that were overwritten.
    var overwrittenCount = 0

    /// Copies a file or folder to the path that consists of `root` followed by the components in `names`.
    mutating func deliver(_ source: String, to root: String, below names: [String], replacesFolder: Bool) throws {
        var folders = [root]
        for name in names.dropLast() {
            folders.append(folders[folders.count - 1] + "/" + name)
            try copy(source, .folder, mode: 0o755, to: folders[folders.count - 1])
        }
        let target = ([root] + names).joined(separator: "/")
        if let file = FileSystem.status(source), file.kind == .file {
            if !names.isEmpty { try copy(source, .file, mode: file.mode, to: target) }
        } else if replacesFolder, !names.isEmpty,
            try unixUser.withCredentials({ FileSystem.status(target)?.kind }) != .file
        {
            try replace(target, with: source)
        } else {
            if !names.isEmpty { try copy(source, .folder, mode: 0o755, to: target) }
            try merge(source, into: target)
        }
        try synchronize(folders)
    }

    /// Creates a folder with exactly this mode, regardless of the umask; an existing folder is left unchanged.
    func makeFolder(_ path: String, mode: UInt32) throws {
        try unixUser.withCredentials {
            if FileSystem.status(path, followingLinks: true)?.kind == .folder { return }
            try FileSystem.createFolder(path)
            let folder = try OwnedDescriptor(opening: path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
            // Keep the set-group-ID bit that the folder has inherited.
            _ = fchmod(folder.rawValue, mode | (FileSystem.status(path)?.mode ?? 0) & 0o2000)
        }
    }

    private mutating func merge(_ source: String, into target: String) throws {
        let entries = try FileSystem.tree(at: source)
        for entry in entries.dropFirst() {
            try copy(source + entry.path, entry.status.kind, mode: entry.status.mode, to: target + entry.path)
        }
        try synchronize(entries.filter { $0.status.kind == .folder }.map { target + $0.path })
    }

    /// Fills a hidden folder, then swaps it with the target.
    private func replace(_ target: String, with source: String) throws {
        let temporary = temporaryPath(of: source, nextTo: target)
        func removeTemporary() throws { try unixUser.withCredentials { try FileSystem.removeAll(temporary) } }
        try removeTemporary()
        do {
            // Keep the old folder's mode, which its owner may have restricted.
            let earlier = try unixUser.withCredentials { FileSystem.status(target) }
            try makeFolder(temporary, mode: earlier.flatMap { $0.kind == .folder ? $0.mode | 0o700 : nil } ?? 0o755)
            // Keep its group too. This fails harmlessly if the user is not a member of that group.
            if let earlier { try unixUser.withCredentials { _ = unsafe lchown(temporary, .max, earlier.group) } }
            var hidden = FolderDelivery(unixUser: unixUser, modified: modified)
            try hidden.merge(source, into: temporary)
            try permit?.requireBlocking()
            try unixUser.withCredentials { try FileSystem.swap(temporary, with: target) }
        } catch {
            bestEffort("remove a partial output folder") { try removeTemporary() }
            throw error
        }
        try removeTemporary()
    }

    /// A temporary path that is stable across restarts of the agent, so that leftovers can be removed.
    private func temporaryPath(of source: String, nextTo path: String) -> String {
        FileSystem.parent(of: path) + "/.godwit-\(stableHash(source + (permit?.name ?? "")))"
    }

    /// Flushes the folders, because the agent deletes its own copy next.
    private func synchronize(_ folders: [String]) throws {
        try unixUser.withCredentials { for folder in folders { try FileSystem.synchronizeFolder(of: folder + "/x") } }
    }

    /// Copies one entry atomically; a symbolic link at the destination is replaced, not followed.
    private mutating func copy(_ source: String, _ kind: FileSystem.Status.Kind, mode: UInt32, to path: String) throws {
        let existing = try unixUser.withCredentials { FileSystem.status(path) }
        if kind == .other || kind == .folder && existing?.kind == .folder { return }
        if kind == .folder {
            try permit?.requireBlocking()
            if existing?.kind == .symbolicLink { try unixUser.withCredentials { _ = unsafe unlink(path) } }
            return try makeFolder(path, mode: mode & 0o755 | 0o700)
        }
        let temporary = temporaryPath(of: source, nextTo: path)
        try unixUser.withCredentials { _ = unsafe unlink(temporary) }
        if let existing, existing.kind == .file, existing.modified == modified,
            existing.size == FileSystem.status(source)?.size
        {
            return
        }
        do {
            if kind == .file {
                try write(source, to: temporary, mode: mode, named: path)
            } else {
                let target = FileSystem.linkTarget(source) ?? ""
                try unixUser.withCredentials { try FileSystem.link(temporary, to: target) }
            }
            try permit?.requireBlocking()
            let existed = try unixUser.withCredentials {
                let existed = FileSystem.status(path) != nil
                guard unsafe rename(temporary, path) == 0 else { throw SystemError.last("replace", path) }
                return existed
            }
            if existed { overwrittenCount += 1 }
        } catch {
            try unixUser.withCredentials { _ = unsafe unlink(temporary) }
            throw error
        }
    }

    private func write(_ source: String, to temporary: String, mode: UInt32, named path: String) throws {
        let file = try OwnedDescriptor(opening: source, O_RDONLY | O_NOFOLLOW)
        try unixUser.withCredentials {
            let copy = try FileSystem.create(temporary, mode: mode & 0o755 | 0o600)
            try file.copy(to: copy, path: path)
            if let (seconds, rest) = modified?.rawValue.quotientAndRemainder(dividingBy: 1_000_000_000) {
                let time = timespec(tv_sec: Int(seconds), tv_nsec: Int(rest))
                // Ignore errors, because some network file systems do not allow setting the time.
                _ = unsafe futimens(copy.rawValue, [time, time])
            }
            try copy.synchronize(path: path)
        }
    }
}
