internal import CLinux
internal import Glibc

/// Reads files as another process sees them, and with no more permissions than that process has.
package struct ProcessFiles: Sendable {
    private let root: PathDescriptor
    private let user: UInt32
    private let group: UInt32
    private let groups: [UInt32]

    /// Takes the root folder and the IDs of a process; the caller must check afterwards that the PID was not reused.
    package init(of pid: Int32) throws(SystemError) {
        let lines = try FileSystem.readText("/proc/\(pid)/status").split(separator: "\n")
        func ids(_ key: String) -> [UInt32] {
            lines.last { $0.hasPrefix(key) }?.split(whereSeparator: \.isWhitespace).compactMap { UInt32($0) } ?? []
        }
        // The last ID in each line is the file system ID (fsuid or fsgid), which decides file access.
        guard let user = ids("Uid:").last, let group = ids("Gid:").last else {
            throw SystemError("find the user of process", "\(pid)", code: ESRCH)
        }
        self.init(root: try PathDescriptor("/proc/\(pid)/root"), user: user, group: group, groups: ids("Groups:"))
    }

    /// Creates a reader that treats `root` as `/`, and reads with the given IDs and without capabilities.
    package init(root: PathDescriptor, user: UInt32, group: UInt32, groups: [UInt32]) {
        self.root = root
        self.user = user
        self.group = group
        self.groups = groups
    }

    /// The last `limit` bytes of a regular file; this blocks for as long as its file system hangs.
    ///
    /// Symbolic links are resolved inside the root folder. A FIFO or a device is never opened.
    package func tail(of path: String, limit: Int) throws -> [UInt8] {
        let isRoot = Privileges.current.isRoot
        return try SystemThread.runOnDisposable(name: "godwit-read") {
            // A rootless agent and all its jobs run as the same user.
            if isRoot {
                _ = try retrying("switch to the credentials of user", "\(user)") {
                    unsafe godwit_set_file_rights(user, group, groups, groups.count)
                }
            }
            _ = try retrying("drop capabilities", "") { godwit_clear_thread_capabilities() }
            return try read(path, limit: limit)
        }
    }

    private func read(_ path: String, limit: Int) throws -> [UInt8] {
        let found = try retrying("open", path) { unsafe godwit_find_in_root(root.descriptor.rawValue, path) }
        defer { close(found) }
        var status = stat()
        guard unsafe fstat(found, &status) == 0 else { throw SystemError.last("read", path) }
        guard status.st_mode & S_IFMT == S_IFREG else { throw SystemError("read", path, code: ESPIPE) }
        // Files in /proc report a size of 0, so this check also avoids reading them, which could block.
        guard status.st_size > 0 else { return [] }
        // Without O_NONBLOCK, the open would wait for the holder of a file lease (fcntl(2)).
        let file = try OwnedDescriptor(opening: "/proc/self/fd/\(found)", O_RDONLY | O_NONBLOCK)
        guard lseek(file.rawValue, max(0, status.st_size - limit), SEEK_SET) >= 0 else {
            throw SystemError.last("read", path)
        }
        return try file.read(upTo: limit)
    }
}
