internal import CLinux
internal import Glibc
internal import JobModel
internal import LinuxSystem
internal import ResourceSamples

/// A file that a container's process has open, as `/proc` describes it.
struct ProcessFile: Sendable {
    /// Where the file is stored, which decides what a restore does with it.
    enum Backing: Sendable {
        /// In the writable layer or a tmpfs of the container; a restore recreates it.
        case layer, memory
        /// In a bind mount; a restore reopens it.
        case mount, readOnlyMount
    }

    /// Whether a file is an SQLite database that is open for writing.
    enum Database: Sendable {
        /// The file was opened with SQLite's flags but has no SQLite header, like a new or encrypted database.
        case possible
        case certain
    }

    let process: Int32
    let descriptor: Int32
    /// The path in the container.
    let path: String
    let backing: Backing
    let flags: Int32
    let locks: [FileLock]

    var link: String { "/proc/\(process)/fd/\(descriptor)" }
    var isWritable: Bool { flags & O_ACCMODE != O_RDONLY }

    /// Whether the file's locks could block the job's next container; shared locks count only in a writable mount.
    var hasExternalLock: Bool {
        backing == .mount ? !locks.isEmpty : backing == .readOnlyMount && locks.contains(where: \.isExclusive)
    }

    /// Lists the open files that are not deleted; it reads only /proc, so a hung file server cannot block it.
    static func all(of processes: [Int32], _ specification: RuntimeSpecification) -> [ProcessFile] {
        let privateMountPoints = Set(specification.mounts.filter { $0.type != "bind" }.map(\.destination))
        var places: [UInt64: Backing] = [:]
        for process in processes where places.isEmpty {
            guard let text = try? FileSystem.read("/proc/\(process)/mountinfo", limit: 64 << 20) else { continue }
            for mount in (try? MountEntry.parse(text.span)) ?? [] {
                if mount.mountPoint == "/" {
                    places[mount.id] = .layer
                } else if privateMountPoints.contains(mount.mountPoint)
                    || specification.isPortable && mount.mountPoint == "/dev/shm"
                {
                    if mount.fileSystem == "tmpfs" { places[mount.id] = .memory }
                } else {
                    places[mount.id] = mount.options.contains("ro") ? .readOnlyMount : .mount
                }
            }
        }
        return processes.flatMap { process in
            ((try? FileSystem.list("/proc/\(process)/fd")) ?? []).compactMap { find($0, of: process, places) }
        }
    }

    private static func find(_ name: String, of process: Int32, _ places: [UInt64: Backing]) -> ProcessFile? {
        guard let descriptor = Int32(name), let path = FileSystem.linkTarget("/proc/\(process)/fd/\(name)"),
            path.utf8.first == UInt8(ascii: "/"), !path.hasSuffix(" (deleted)"),
            let text = try? FileSystem.readText("/proc/\(process)/fdinfo/\(name)", limit: 16 << 20)
        else { return nil }
        let fields = text.prefix(200).split(whereSeparator: \.isWhitespace)
        func value(_ key: String) -> Substring { fields.drop { $0 != key }.dropFirst().first ?? "" }
        guard let flags = Int32(value("flags:"), radix: 8), let mount = UInt64(value("mnt_id:")),
            let place = places[mount]
        else { return nil }
        return ProcessFile(
            process: process,
            descriptor: descriptor,
            path: path,
            backing: place,
            flags: flags,
            locks: FileLock.parse(text)
        )
    }

    /// The file's metadata; nil unless it is a regular file.
    func status() -> FileSystem.Status? {
        FileSystem.status(link, followingLinks: true).flatMap { $0.kind == .file ? $0 : nil }
    }

    /// Whether this is probably a lock file that guards other files: a locked folder, or a locked file under 512 bytes.
    func isLockFile() -> Bool { hasExternalLock && status()?.size.rawValue ?? 0 < 512 }

    func hasSingleLink() -> Bool {
        var raw = stat()
        return unsafe stat(link, &raw) != 0 || raw.st_nlink <= 1
    }

    func database() -> Database? {
        guard flags & O_ACCMODE == O_RDWR, let status = status(), status.size.rawValue % 512 == 0 else { return nil }
        let magic = Array("SQLite format 3\0".utf8)
        var header = [UInt8](repeating: 0, count: magic.count)
        if let copy = duplicate() {
            _ = unsafe pread(copy, &header, magic.count, 0)
            close(copy)
        }
        if header == magic { return .certain }
        let isJournalFile = ["-wal", "-shm", "-journal"].contains { path.hasSuffix($0) }
        // Python opens its temporary files with the same flags as SQLite (O_RDWR and O_NOFOLLOW).
        let isTemporary = status.mode == 0o600 && status.size > .zero && locks.isEmpty
        return flags & O_NOFOLLOW != 0 && !isJournalFile && !isTemporary ? .possible : nil
    }

    /// Whether this is a database that was opened before a restore changed its device number.
    ///
    /// The mark is `O_NONBLOCK`. It has no effect on a regular file, SQLite never sets it, and it survives checkpoints.
    var isMovedDatabase: Bool { flags & O_NONBLOCK != 0 && database() == .certain }

    func markAsMovedDatabase() {
        guard let copy = duplicate() else { return }
        defer { close(copy) }
        _ = fcntl(copy, F_SETFL, flags | O_NONBLOCK)
    }

    /// Flushes the process's writes to the file server.
    func flush() throws(SystemError) {
        guard let copy = duplicate() else { return }
        defer { close(copy) }
        if fsync(copy) != 0, errno != EINVAL { throw .last("write back", path) }
    }

    /// Duplicates the process's descriptor, because root may not be allowed to reopen the file on NFS.
    private func duplicate() -> Int32? {
        let pidfd = godwit_pidfd_open(process)
        guard pidfd >= 0 else { return nil }
        defer { close(pidfd) }
        let copy = godwit_pidfd_getfd(pidfd, descriptor)
        return copy >= 0 ? copy : nil
    }
}
