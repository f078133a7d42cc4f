internal import CFanotify
internal import Glibc
internal import LinuxSystem

/// The files of a mount, reached from the node with the job's rights.
///
/// No link is followed, so no path leads out.
struct MountTree: Sendable {
    /// `O_PATH`, which Glibc's module hides.
    static let pathOnly: Int32 = 0o10_000_000

    let top: OpenFile
    var user: FileCredentials?
    /// Paths that the job's other mounts cover.
    var hidden: Set<MountPath> = []

    /// Whether other machines can write it without events here.
    var isNetwork: Bool {
        (try? asUser { try OpenFolder(HeldFile("/proc/self/fd/\(top.descriptor)")).isShared }) ?? true
    }

    /// Calls must not be nested.
    func asUser<Result>(_ body: () throws -> Result) throws -> Result { try user.withRights(body) }

    /// Nil if there is none.
    func entry(_ path: MountPath) throws -> FileEntry? {
        do { return try inParent(of: path) { folder, _ in try folder.entry(path.name) } } catch let error as SystemError
            where [ENOENT, ENOTDIR, ELOOP].contains(error.code)
        {
            return nil
        }
    }

    /// Throws if the folder has more than `limit` entries, before it has examined any.
    func list(
        _ path: MountPath,
        limit: Int,
        skippingFiles: Bool = false
    ) throws -> [(path: MountPath, entry: FileEntry)] {
        try asUser {
            let folder = try reach(path, Self.pathOnly | O_DIRECTORY)
            return try folder.names(limit: limit, skippingFiles: skippingFiles).compactMap { name in
                let child = path.appending(name)
                if hidden.contains(child) { return nil }
                do { return (child, try folder.entry(name)) } catch let error as SystemError where error.isAbsent {
                    return nil
                }
            }
        }
    }

    /// Opens a regular file; with an identity, only that one.
    func open(_ path: MountPath, _ flags: Int32 = O_RDONLY, id: FileID? = nil) throws -> OpenFile {
        try asUser {
            // Examined first, because opening a device or a pipe has effects.
            let found = try reach(path, Self.pathOnly)
            let entry = try found.entry()
            guard entry.kind == .file, id ?? entry.id == entry.id else {
                throw SystemError("open a file", "", code: ESTALE)
            }
            return try MountTree(top: found).reach(.top, flags)
        }
    }

    /// Whether the job's user may know the content of a file, which the job may have opened only to write or run it.
    func mayRead(_ entry: FileEntry, at path: MountPath) -> Bool {
        guard let user, user.user != entry.user else { return true }
        return (try? open(path, id: entry.id)) != nil
    }

    func subtree(_ path: MountPath) throws -> MountTree {
        MountTree(top: try asUser { try reach(path, Self.pathOnly | O_DIRECTORY) }, user: user)
    }

    func createFile(_ path: MountPath) throws -> OpenFile { try asUser { try reach(path, O_RDWR | O_CREAT | O_EXCL) } }

    func createFolder(_ path: MountPath) throws {
        _ = try inParent(of: path) { try checked("make a folder", unsafe mkdirat($0.descriptor, $1, 0o700)) }
    }

    func createLink(_ path: MountPath, like entry: FileEntry) throws {
        _ = try inParent(of: path) {
            try checked("make a link", unsafe symlinkat(entry.target + [0], $0.descriptor, $1))
        }
    }

    func remove(_ path: MountPath, isFolder: Bool = false) throws {
        let flags = isFolder ? AT_REMOVEDIR : 0
        _ = try inParent(of: path) { try checked("remove a file", unsafe unlinkat($0.descriptor, $1, flags)) }
    }

    /// Refuses to replace anything.
    ///
    /// That is checked beforehand, because NFS has no `RENAME_NOREPLACE`.
    func move(_ path: MountPath, to target: MountPath, in tree: MountTree) throws {
        guard try tree.entry(target) == nil else { throw SystemError("rename a file", "", code: EEXIST) }
        let (folder, name) = try tree.inParent(of: target) { ($0, $1) }
        _ = try inParent(of: path) {
            try checked("rename a file", unsafe renameat($0.descriptor, $1, folder.descriptor, name))
        }
    }

    /// Gives something that was just made its former owner, as far as the job's user may.
    func setOwner(of path: MountPath, like entry: FileEntry) throws {
        _ = try inParent(of: path) { unsafe fchownat($0.descriptor, $1, entry.user, entry.group, AT_SYMLINK_NOFOLLOW) }
    }

    /// A file never gets a set-ID bit, since an imported checkpoint could ask for that.
    func setMode(of path: MountPath, to mode: UInt32) throws {
        try asUser {
            let file = try reach(path, Self.pathOnly)
            defer { withExtendedLifetime(file) {} }
            let allowed = try file.entry().kind == .folder ? mode : mode & 0o777
            try checked("change a mode", unsafe chmod("/proc/self/fd/\(file.descriptor)", allowed))
        }
    }

    /// Sets the size, and the time by which programs such as make decide; only the file's owner may set that.
    func finish(_ file: OpenFile, as version: FileVersion) throws {
        try asUser {
            try checked("truncate a file", ftruncate(file.descriptor, Int(version.size)))
            try file.synchronize()
            let (seconds, rest) = Int(version.modified).quotientAndRemainder(dividingBy: 1_000_000_000)
            let time = timespec(tv_sec: seconds, tv_nsec: rest)
            _ = unsafe futimens(file.descriptor, [time, time])
        }
    }

    /// `body` gets the folder, and the name as a C string.
    private func inParent<Result>(of path: MountPath, _ body: (OpenFile, [UInt8]) throws -> Result) throws -> Result {
        try asUser {
            let folder = try path.parent.map { try reach($0, Self.pathOnly | O_DIRECTORY) } ?? top
            return try withExtendedLifetime(folder) { try body(folder, path.name + [0]) }
        }
    }

    private func reach(_ path: MountPath, _ flags: Int32) throws -> OpenFile {
        let name = path.relativeBytes + [0]
        return OpenFile(
            owning: try checked("open a file", unsafe godwit_open_beneath(top.descriptor, name, flags, 0o600))
        )
    }
}

/// The Unix user that a job runs as.
package struct FileCredentials: Sendable, Codable {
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
    /// Uses files as this user, or else as the agent.
    func withRights<Result>(_ body: () throws -> Result) throws -> Result {
        guard let self else { return try body() }
        return try FileSystem.withRights(user: self.user, group: self.group, groups: self.groups, body)
    }
}
