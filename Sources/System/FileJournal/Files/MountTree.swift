internal import CFanotify
internal import Glibc
internal import LinuxSystem

/// Accesses the files of a mount from the host, with the job's permissions.
///
/// Symbolic links are never followed, so no path can escape the mount.
struct MountTree: Sendable {
    /// `O_PATH`, which Glibc's module hides.
    static let pathOnly: Int32 = 0o10_000_000

    let top: OpenFile
    var user: FileCredentials?
    /// The paths that are hidden in the container, because other mounts of the job are mounted over them.
    var hidden: Set<MountPath> = []

    /// Whether the mount is on a network file system, where other machines write without causing local events.
    var isNetwork: Bool {
        (try? asUser { try OpenFolder(PathDescriptor("/proc/self/fd/\(top.descriptor)")).isOnNetwork }) ?? true
    }

    /// Whether root may be refused here, also by a file system that is not known as a network file system.
    var mayRefuseRoot: Bool { unsafe access("/proc/self/fd/\(top.descriptor)", R_OK) != 0 || isNetwork }

    /// Runs `body` with the job's credentials; calls must not be nested.
    func asUser<Result>(_ body: () throws -> Result) throws -> Result { try user.withCredentials(body) }

    /// The metadata of a path; nil if it does not exist.
    func entry(_ path: MountPath) throws -> FileEntry? {
        do { return try inParent(of: path) { folder, _ in try folder.entry(path.name) } } catch let error as SystemError
            where [ENOENT, ENOTDIR, ELOOP].contains(error.code)
        {
            return nil
        }
    }

    /// Lists a folder; throws before examining any entry if there are more than `limit`.
    func list(
        _ path: MountPath,
        limit: Int,
        skippingFiles: Bool = false
    ) throws -> [(path: MountPath, entry: FileEntry)] {
        try asUser {
            let folder = try openBeneath(path, Self.pathOnly | O_DIRECTORY)
            return try folder.names(limit: limit, skippingFiles: skippingFiles).compactMap { name in
                let child = path.appending(name)
                if hidden.contains(child) || name.starts(with: ReplicaStore.namePrefix.utf8) { return nil }
                do { return (child, try folder.entry(name)) } catch let error as SystemError where error.isAbsent {
                    return nil
                }
            }
        }
    }

    /// Opens a regular file; with `id`, it throws if the path now names another file.
    func open(_ path: MountPath, _ flags: Int32 = O_RDONLY, id: FileID? = nil) throws -> OpenFile {
        try asUser {
            // Check the type first, because opening a device or a pipe has side effects.
            let found = try openBeneath(path, Self.pathOnly)
            let entry = try found.entry()
            guard entry.kind == .file, id ?? entry.id == entry.id else {
                throw SystemError("open a file", "", code: ESTALE)
            }
            return try MountTree(top: found).openBeneath(.top, flags)
        }
    }

    /// Whether the job's user may read a file.
    ///
    /// The job may have opened it with only write or execute permission.
    func mayRead(_ entry: FileEntry, at path: MountPath) -> Bool {
        guard let user, user.user != entry.user else { return true }
        return (try? open(path, id: entry.id)) != nil
    }

    func subtree(_ path: MountPath) throws -> MountTree {
        MountTree(top: try asUser { try openBeneath(path, Self.pathOnly | O_DIRECTORY) }, user: user)
    }

    func createFile(_ path: MountPath) throws -> OpenFile {
        try asUser { try openBeneath(path, O_RDWR | O_CREAT | O_EXCL) }
    }

    func createFolder(_ path: MountPath) throws {
        _ = try inParent(of: path) { try checked("make a folder", unsafe mkdirat($0.descriptor, $1, 0o700)) }
    }

    func createLink(_ path: MountPath, like entry: FileEntry) throws {
        _ = try inParent(of: path) {
            try checked("make a link", unsafe symlinkat(entry.target + [0], $0.descriptor, $1))
        }
    }

    /// Gives an open file a further name.
    func link(_ file: OpenFile, at path: MountPath) throws {
        defer { withExtendedLifetime(file) {} }
        let source = "/proc/self/fd/\(file.descriptor)"
        _ = try inParent(of: path) {
            try checked("link a file", unsafe linkat(AT_FDCWD, source, $0.descriptor, $1, AT_SYMLINK_FOLLOW))
        }
    }

    func remove(_ path: MountPath, isFolder: Bool = false) throws {
        let flags = isFolder ? AT_REMOVEDIR : 0
        _ = try inParent(of: path) { try checked("remove a file", unsafe unlinkat($0.descriptor, $1, flags)) }
    }

    /// Renames an entry, and throws if the target exists.
    ///
    /// The check is a separate step, because NFS has no `RENAME_NOREPLACE`.
    func move(_ path: MountPath, to target: MountPath, in tree: MountTree) throws {
        guard try tree.entry(target) == nil else { throw SystemError("rename a file", "", code: EEXIST) }
        let (folder, name) = try tree.inParent(of: target) { ($0, $1) }
        _ = try inParent(of: path) {
            try checked("rename a file", unsafe renameat($0.descriptor, $1, folder.descriptor, name))
        }
    }

    /// Restores the owner of a recreated entry, if the job's user may.
    func setOwner(of path: MountPath, like entry: FileEntry) throws {
        _ = try inParent(of: path) { unsafe fchownat($0.descriptor, $1, entry.user, entry.group, AT_SYMLINK_NOFOLLOW) }
    }

    /// Sets the mode, but never a file's set-ID bits, which a forged checkpoint could ask for.
    func setMode(of path: MountPath, to mode: UInt32) throws {
        try asUser {
            let file = try openBeneath(path, Self.pathOnly)
            defer { withExtendedLifetime(file) {} }
            let allowed = try file.entry().kind == .folder ? mode : mode & 0o777
            try checked("change a mode", unsafe chmod("/proc/self/fd/\(file.descriptor)", allowed))
        }
    }

    /// Restores a file's size, flushes it, and restores its modification time if the job's user owns it.
    func finish(_ file: OpenFile, as version: FileVersion) throws {
        try asUser {
            try checked("truncate a file", ftruncate(file.descriptor, Int(version.size)))
            try file.synchronize()
            let (seconds, rest) = Int(version.modified).quotientAndRemainder(dividingBy: 1_000_000_000)
            let time = timespec(tv_sec: seconds, tv_nsec: rest)
            _ = unsafe futimens(file.descriptor, [time, time])
        }
    }

    /// Calls `body` with the path's parent folder, and its name as a C string.
    private func inParent<Result>(of path: MountPath, _ body: (OpenFile, [UInt8]) throws -> Result) throws -> Result {
        try asUser {
            let folder = try path.parent.map { try openBeneath($0, Self.pathOnly | O_DIRECTORY) } ?? top
            return try withExtendedLifetime(folder) { try body(folder, path.name + [0]) }
        }
    }

    private func openBeneath(_ path: MountPath, _ flags: Int32) throws -> OpenFile {
        let name = path.relativeBytes + [0]
        return OpenFile(
            owning: try checked("open a file", unsafe godwit_open_beneath(top.descriptor, name, flags, 0o600))
        )
    }
}

/// The Unix user that a job runs as.
package struct FileCredentials: Sendable, Codable, Hashable {
    let user: UInt32
    let group: UInt32
    let groups: [UInt32]

    package init(user: UInt32, group: UInt32, groups: [UInt32]) {
        self.user = user
        self.group = group
        self.groups = groups
    }
}

extension FileCredentials? {
    /// Runs `body` with these credentials, or with the agent's for nil.
    func withCredentials<Result>(_ body: () throws -> Result) throws -> Result {
        guard let self else { return try body() }
        return try FileSystem.withCredentials(user: self.user, group: self.group, groups: self.groups, body)
    }
}
