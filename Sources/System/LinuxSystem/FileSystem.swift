internal import CLinux
package import ClusterModel
internal import Glibc

/// Files and folders, without Foundation.
package enum FileSystem {
    /// A subset of the result of stat(2).
    package struct Status: Equatable, Sendable {
        /// The kind of a file.
        package enum Kind: Equatable, Sendable { case file, folder, symbolicLink, other }
        package var kind: Kind
        package var size: ByteCount
        /// Permission bits with setuid, setgid and sticky: `mode & 0o7777`.
        package var mode: UInt32
        /// The owner's UID.
        package var user: UInt32
        /// The owning group's GID.
        package var group: UInt32
        /// The file system's device number; `device` and `inode` identify a file while it exists.
        package var device: UInt64
        /// The inode number, which can be reused after the file is deleted.
        package var inode: UInt64
        /// When the content last changed.
        package var modified: Timestamp
    }

    /// Space of the file system that holds a path.
    package struct Space: Equatable, Sendable {
        package var total: ByteCount
        /// The space available to ordinary users, which excludes blocks reserved for root.
        package var available: ByteCount
        /// The number of inodes; very large on a file system without a limit.
        package var totalFiles: Int64
        /// The number of free inodes.
        package var freeFiles: Int64
        /// Whether the file system is in memory (tmpfs or ramfs).
        package var isMemory: Bool
    }

    // MARK: Reading

    /// Reads a whole file; refuses one longer than `limit` bytes with EFBIG.
    ///
    /// Works for /proc and cgroup files, whose size stat(2) gives as 0.
    package static func read(_ path: String, limit: Int = 1 << 20) throws(SystemError) -> [UInt8] {
        let descriptor = try OwnedDescriptor(opening: path, O_RDONLY)
        var bytes: [UInt8] = []
        while true {
            let part: [UInt8]
            // Most files have a few lines, and zeroing a 64 KiB buffer for them takes longer than reading them.
            let chunkBytes = bytes.count < 2 << 10 ? 4 << 10 : 64 << 10
            do throws(SystemError) { part = try descriptor.read(upTo: min(chunkBytes, limit + 1 - bytes.count)) } catch
            {
                throw SystemError("read", path, code: error.code)
            }
            if part.isEmpty { return bytes }
            bytes += part
            if bytes.count > limit {
                throw SystemError("read", path, code: EFBIG, remedy: "More than \(limit) bytes were not expected here.")
            }
        }
    }

    /// Reads a whole file as UTF-8; invalid bytes become U+FFFD.
    package static func readText(_ path: String, limit: Int = 1 << 20) throws(SystemError) -> String {
        String(decoding: try read(path, limit: limit), as: UTF8.self)
    }

    /// The first line of a file without white space around it.
    package static func readLine(_ path: String) throws(SystemError) -> String {
        let line = try read(path).prefix { $0 != UInt8(ascii: "\n") }
        return String(decoding: line, as: UTF8.self).trimmed
    }

    // MARK: Writing

    /// Writes into an existing file in one call: for kernel files, which take a value per write(2).
    package static func writeValue(_ value: String, to path: String) throws(SystemError) {
        let descriptor = try OwnedDescriptor(opening: path, O_WRONLY | O_TRUNC)
        var value = value
        let written = value.withUTF8 { text in
            unsafe write(descriptor.rawValue, text.baseAddress, text.count)
        }
        if written == -1 { throw SystemError.last("write \(value.trimmed) to", path) }
    }

    /// Replaces a file so that a crash at any moment leaves either the old content or the new, never a part.
    ///
    /// It writes and syncs a temporary file in the same folder, renames it, and syncs the folder.
    package static func writeAtomically(
        _ bytes: [UInt8],
        to path: String,
        mode: UInt32 = 0o644
    ) throws(SystemError) {
        let temporary = "\(path).\(getpid()).\(temporarySuffix()).tmp"
        do throws(SystemError) {
            let file = try OwnedDescriptor(opening: temporary, O_WRONLY | O_CREAT | O_EXCL, mode: mode)
            try file.write(bytes, path: temporary)
            let rawDescriptor = file.rawValue
            // open(2) applied the umask, so set the exact mode.
            _ = try retrying("change the mode of", temporary) { fchmod(rawDescriptor, mode) }
            try file.synchronize(path: temporary)
            if mode & 0o111 != 0 { try closeExecutable(file, path: temporary) }
            _ = try retrying("rename", temporary) { unsafe rename(temporary, path) }
        } catch {
            _ = unsafe unlink(temporary)
            throw error
        }
        try synchronizeFolder(of: path)
    }

    /// Closes a newly written executable, and waits up to 30 s until it can be run.
    ///
    /// A child that another thread spawns holds a copy of the descriptor until it calls exec, and a file that is open
    /// for writing cannot be run (ETXTBSY). So this function locks the file with flock(2), closes it, and waits until
    /// the lock is free, which happens when the last copy of the descriptor is closed.
    package static func closeExecutable(_ file: consuming OwnedDescriptor, path: String) throws(SystemError) {
        let watcher = try OwnedDescriptor(opening: path, O_RDONLY)
        // Skip the wait if the file system does not support locks.
        guard flock(file.rawValue, LOCK_EX | LOCK_NB) == 0 else { return }
        _ = consume file
        for _ in 0..<30_000 {
            if flock(watcher.rawValue, LOCK_SH | LOCK_NB) == 0 { return }
            usleep(1000)
        }
        throw SystemError("close", path, code: ETXTBSY)
    }

    /// Replaces a file with text; see `writeAtomically(_:to:mode:)`.
    package static func writeAtomically(_ text: String, to path: String, mode: UInt32 = 0o644) throws(SystemError) {
        try writeAtomically(Array(text.utf8), to: path, mode: mode)
    }

    /// Replaces a small file atomically, without fsync and without needing free space.
    ///
    /// The old file is kept as `PATH.new` and overwritten by the next call, which therefore works on a full disk. Use
    /// it for frequently updated data that need not survive a reboot, with one writer at a time.
    package static func replace(_ path: String, with text: String, mode: UInt32 = 0o600) throws(SystemError) {
        let spare = "\(path).new"
        do {
            let bytes = Array(text.utf8)
            let file = try OwnedDescriptor(opening: spare, O_WRONLY | O_CREAT, mode: mode)
            let rawDescriptor = file.rawValue
            _ = try retrying("change the mode of", spare) { fchmod(rawDescriptor, mode) }
            // Overwrite before truncating, because truncating first would free the blocks.
            try file.write(bytes, path: spare)
            _ = try retrying("truncate", spare) { ftruncate(rawDescriptor, off_t(bytes.count)) }
        }
        if unsafe godwit_exchange(spare, path) == 0 { return }
        // The exchange fails if `path` does not exist yet, or if its file system lacks `RENAME_EXCHANGE`.
        _ = try retrying("rename", spare) { unsafe rename(spare, path) }
    }

    /// Creates a file with exactly this mode, regardless of the umask; fails with EEXIST if the file exists.
    package static func create(_ path: String, mode: UInt32) throws(SystemError) -> OwnedDescriptor {
        let file = try OwnedDescriptor(opening: path, O_RDWR | O_CREAT | O_EXCL, mode: mode)
        let rawDescriptor = file.rawValue
        _ = try retrying("change the mode of", path) { fchmod(rawDescriptor, mode) }
        return file
    }

    /// Flushes the parent folder of `path`, so that its entries survive a power failure.
    package static func synchronizeFolder(of path: String) throws(SystemError) {
        let folder = parent(of: path)
        try OwnedDescriptor(opening: folder, O_RDONLY | O_DIRECTORY).synchronize(path: folder)
    }

    // MARK: Folders

    /// Creates a folder and any missing ancestors, like `mkdir -p`.
    package static func createFolder(_ path: String, mode: UInt32 = 0o755) throws(SystemError) {
        if unsafe mkdir(path, mode) == 0 { return }
        switch errno {
        case EEXIST:
            guard status(path, followingLinks: true)?.kind == .folder else {
                throw SystemError("create folder", path, code: ENOTDIR)
            }
        case ENOENT where path.count > 1:
            try createFolder(parent(of: path), mode: mode)
            if unsafe mkdir(path, mode) != 0, errno != EEXIST { throw SystemError.last("create folder", path) }
        default: throw SystemError.last("create folder", path)
        }
    }

    /// Returns at most `limit` names in a folder, sorted, without `.` and `..`; which ones are omitted is arbitrary.
    package static func list(_ folder: String, limit: Int = .max) throws(SystemError) -> [String] {
        guard let stream = unsafe opendir(folder) else { throw SystemError.last("list", folder) }
        defer { unsafe closedir(stream) }
        var names: [String] = []
        while names.count < limit, let entry = unsafe readdir(stream) {
            let name = unsafe withUnsafePointer(to: &entry.pointee.d_name) {
                unsafe $0.withMemoryRebound(to: CChar.self, capacity: 256) { unsafe String(cString: $0) }
            }
            if name != "." && name != ".." { names.append(name) }
        }
        return names.sorted()
    }

    /// Removes a file or a whole tree, without following links; a missing path is not an error.
    package static func removeAll(_ path: String) throws(SystemError) {
        guard let status = status(path) else { return }
        if status.kind == .folder {
            // Try rmdir first, because half of a container's folders are empty.
            if unsafe rmdir(path) == 0 { return }
            try removeContent(of: path)
            if unsafe rmdir(path) != 0, errno != ENOENT { throw SystemError.last("remove folder", path) }
        } else if unsafe unlink(path) != 0, errno != ENOENT {
            throw SystemError.last("remove", path)
        }
    }

    /// Renames within one file system; `durably` waits until the new name would survive a power failure.
    package static func move(_ path: String, to target: String, durably: Bool = true) throws(SystemError) {
        _ = try retrying("rename to \(target)", path) { unsafe rename(path, target) }
        if durably { try synchronizeFolder(of: target) }
    }

    // MARK: Queries

    /// Returns a path's metadata; nil if it is missing or inaccessible.
    package static func status(_ path: String, followingLinks: Bool = false) -> Status? {
        var raw = stat()
        let failed = unsafe followingLinks ? stat(path, &raw) : lstat(path, &raw)
        guard failed == 0 else { return nil }
        return .converting(raw)
    }

    /// The target of a symbolic link; nil if the path is not a link.
    package static func linkTarget(_ path: String) -> String? {
        var buffer = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let count = unsafe buffer.withUnsafeMutableBytes { bytes in
            guard let base = bytes.baseAddress else { return -1 }
            return unsafe readlink(path, base.assumingMemoryBound(to: CChar.self), bytes.count)
        }
        return count > 0 ? String(decoding: buffer[..<count], as: UTF8.self) : nil
    }

    /// Whether a path exists, following symbolic links.
    package static func exists(_ path: String) -> Bool { unsafe access(path, F_OK) == 0 }

    /// Whether a path can be run by this process.
    package static func isExecutable(_ path: String) -> Bool {
        unsafe access(path, X_OK) == 0 && status(path, followingLinks: true)?.kind == .file
    }

    /// Space of the file system that holds a path, which must exist.
    package static func space(at path: String) throws(SystemError) -> Space {
        var raw = godwit_file_system()
        _ = try retrying("read the free space of", path) { unsafe godwit_statfs(path, &raw) }
        let tmpfsMagic: Int64 = 0x0102_1994
        let ramfsMagic: Int64 = 0x8584_58f6
        func amount(_ blocks: UInt64) -> ByteCount {
            .bytes(Int64(clamping: blocks.multipliedReportingOverflow(by: raw.block_size).partialValue))
        }
        func files(_ count: UInt64) -> Int64 { Int64(raw.files == 0 ? 1 << 40 : min(count, 1 << 40)) }
        return Space(
            total: amount(raw.blocks),
            available: amount(raw.blocks_available),
            totalFiles: files(raw.files),
            freeFiles: files(raw.files_free),
            isMemory: raw.type == tmpfsMagic || raw.type == ramfsMagic
        )
    }

    /// The folder part of a path: `/a/b` gives `/a`, `b` gives `.`.
    package static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    private static func temporarySuffix() -> String {
        var time = timespec()
        _ = unsafe clock_gettime(CLOCK_MONOTONIC, &time)
        return String(UInt64(time.tv_sec) &* 1_000_000_000 &+ UInt64(time.tv_nsec), radix: 36)
    }
}

/// Accesses a file's extended attributes, without following symbolic links.
package enum ExtendedAttributes {
    /// A file's sorted attribute names; empty if the file system does not support attributes.
    package static func names(of path: String) throws(SystemError) -> [String] {
        let bytes: [UInt8]
        do throws(SystemError) {
            bytes = try unsafe readVariableLength("list attributes of", path) { buffer, size in
                unsafe godwit_list_attributes(path, buffer?.assumingMemoryBound(to: CChar.self), size)
            }
        } catch  where error.code == ENOTSUP {
            return []
        }
        return bytes.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }.sorted()
    }

    /// The value of one attribute; nil when the file does not have it.
    package static func value(of name: String, on path: String) throws(SystemError) -> [UInt8]? {
        do throws(SystemError) {
            return try unsafe readVariableLength("read attribute \(name) of", path) { buffer, size in
                unsafe godwit_get_attribute(path, name, buffer, size)
            }
        } catch  where error.code == ENODATA || error.code == ENOTSUP {
            return nil
        }
    }

    /// Sets or replaces one attribute.
    package static func set(_ name: String, to value: [UInt8], on path: String) throws(SystemError) {
        _ = try retrying("set attribute \(name) of", path) {
            unsafe value.withUnsafeBytes { unsafe godwit_set_attribute(path, name, $0.baseAddress, $0.count) }
        }
    }

    /// Removes one attribute; fails with ENODATA when there is none.
    package static func remove(_ name: String, from path: String) throws(SystemError) {
        _ = try retrying("remove attribute \(name) of", path) { unsafe godwit_remove_attribute(path, name) }
    }

    /// Queries a value's size and then reads it, retrying if the value grew in between.
    private static func readVariableLength(
        _ operation: String,
        _ path: String,
        _ call: (UnsafeMutableRawPointer?, Int) -> Int64
    ) throws(SystemError) -> [UInt8] {
        while true {
            let size = try retrying(operation, path) { call(nil, 0) }
            if size == 0 { return [] }
            var bytes = [UInt8](repeating: 0, count: Int(size))
            let count = unsafe bytes.withUnsafeMutableBytes { unsafe call($0.baseAddress, $0.count) }
            if count >= 0 {
                bytes.removeLast(bytes.count - Int(count))
                return bytes
            }
            if errno != ERANGE { throw SystemError.last(operation, path) }
        }
    }
}

extension String {
    /// The text without white space at its ends.
    var trimmed: String {
        var text = self[...]
        while let last = text.last, last.isWhitespace { text.removeLast() }
        while let first = text.first, first.isWhitespace { text.removeFirst() }
        return String(text)
    }
}

extension FileSystem.Status {
    /// Converts a `stat`; an initializer would expose CLinux's `stat` to every user of this type.
    static func converting(_ raw: stat) -> Self {
        let kind: Kind =
            switch raw.st_mode & S_IFMT {
            case S_IFREG: .file
            case S_IFDIR: .folder
            case S_IFLNK: .symbolicLink
            default: .other
            }
        return Self(
            kind: kind,
            size: .bytes(Int64(raw.st_size)),
            mode: raw.st_mode & 0o7777,
            user: raw.st_uid,
            group: raw.st_gid,
            device: UInt64(raw.st_dev),
            inode: UInt64(raw.st_ino),
            modified: Timestamp(fileSeconds: raw.st_mtim.tv_sec, nanoseconds: raw.st_mtim.tv_nsec)
        )
    }
}

extension Timestamp {
    /// Converts a file time with clamping, because users can set times that overflow 64-bit nanoseconds.
    init(fileSeconds: Int, nanoseconds: Int) {
        let seconds = min(max(Int64(fileSeconds), -9_000_000_000), 9_000_000_000)
        self.init(rawValue: seconds * 1_000_000_000 + Int64(nanoseconds))
    }
}
