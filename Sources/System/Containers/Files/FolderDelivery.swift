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
    /// The modification time to give the copies; nil for those of the originals.
    var modified: Timestamp?
    var permit: WritePermit?
    /// What to append to the name of a copy whose place is taken; nil replaces the file.
    var suffixIfTaken: String?
    /// Is called with the path of a file or link just before a copy replaces it.
    var willReplace: ((String) throws -> Void)?

    /// Copies a file or folder to the path that consists of `root` followed by the components in `names`.
    ///
    /// - Returns: how many copies have got ``suffixIfTaken``.
    func deliver(_ source: String, to root: String, below names: [String]) throws -> Int {
        var folders = [root]
        for name in names.dropLast() {
            folders.append(folders[folders.count - 1] + "/" + name)
            try copy(source, .folder, mode: 0o755, to: folders[folders.count - 1])
        }
        let target = ([root] + names).joined(separator: "/")
        var renamedCount = 0
        if let file = FileSystem.status(source), file.kind == .file {
            if !names.isEmpty, try copy(source, .file, mode: file.mode, to: target) { renamedCount = 1 }
        } else {
            if !names.isEmpty { try copy(source, .folder, mode: 0o755, to: target) }
            renamedCount = try merge(source, into: target)
        }
        try synchronize(folders)
        return renamedCount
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

    /// Copies the content of a folder, and returns how many copies have got ``suffixIfTaken``.
    func merge(_ source: String, into target: String) throws -> Int {
        let entries = try FileSystem.tree(at: source)
        let renamedCount = try entries.dropFirst().count { entry in
            try copy(source + entry.path, entry.status.kind, mode: entry.status.mode, to: target + entry.path)
        }
        try synchronize(entries.filter { $0.status.kind == .folder }.map { target + $0.path })
        return renamedCount
    }

    /// A temporary path that is stable across restarts of the agent, so that leftovers can be removed.
    private func temporaryPath(of source: String, nextTo path: String) -> String {
        FileSystem.parent(of: path) + "/.godwit-\(stableHash(source + (permit?.name ?? "")))"
    }

    /// Flushes the folders, because the agent deletes its own copy next.
    func synchronize(_ folders: [String]) throws {
        try unixUser.withCredentials { for folder in folders { try FileSystem.synchronizeFolder(of: folder + "/x") } }
    }

    /// Copies one entry atomically; a symbolic link at the destination is replaced, not followed.
    ///
    /// - Returns: whether the copy has got ``suffixIfTaken``.
    @discardableResult
    func copy(_ source: String, _ kind: FileSystem.Status.Kind, mode: UInt32, to place: String) throws -> Bool {
        let existing = try unixUser.withCredentials { FileSystem.status(place) }
        if kind == .other || kind == .folder && existing?.kind == .folder { return false }
        if kind == .folder {
            try permit?.requireBlocking()
            if existing?.kind == .symbolicLink { try unixUser.withCredentials { _ = unsafe unlink(place) } }
            try makeFolder(place, mode: mode & 0o755 | 0o700)
            return false
        }
        let suffix = existing == nil ? nil : suffixIfTaken
        let path = place + (suffix ?? "")
        let temporary = temporaryPath(of: source, nextTo: path)
        try unixUser.withCredentials { _ = unsafe unlink(temporary) }
        do {
            if kind == .file {
                try write(source, to: temporary, mode: mode, named: path)
            } else {
                let target = FileSystem.linkTarget(source) ?? ""
                try unixUser.withCredentials { try FileSystem.link(temporary, to: target) }
            }
            try permit?.requireBlocking()
            if let existing, existing.kind != .folder, suffix == nil { try willReplace?(path) }
            try unixUser.withCredentials {
                guard unsafe rename(temporary, path) == 0 else { throw SystemError.last("replace", path) }
            }
        } catch {
            try unixUser.withCredentials { _ = unsafe unlink(temporary) }
            throw error
        }
        return suffix != nil
    }

    private func write(_ source: String, to temporary: String, mode: UInt32, named path: String) throws {
        let file = try OwnedDescriptor(opening: source, O_RDONLY | O_NOFOLLOW)
        let modified = modified ?? FileSystem.status(source)?.modified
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
