internal import CLinux
internal import Glibc

/// A file or folder that stays the same one whatever happens to its path: what is checked of it holds when it is used.
package final class HeldFile: Sendable {
    /// O_PATH of open(2), which Glibc's module hides: no device is opened, and no pipe waited for.
    private static let onlyPath: Int32 = 0o10_000_000

    let descriptor: OwnedDescriptor

    /// Follows all links.
    package init(_ path: String) throws(SystemError) {
        // Only who asks for a folder makes the automounter mount it.
        if let folder = try? OwnedDescriptor(opening: path, Self.onlyPath | O_DIRECTORY) {
            descriptor = folder
        } else {
            descriptor = try OwnedDescriptor(opening: path, Self.onlyPath)
        }
    }

    /// Leads to it while this value lives, also for other programs of root.
    package var path: String { "/proc/\(getpid())/fd/\(descriptor.rawValue)" }

    /// Where it is now, without links.
    package var realPath: String? { FileSystem.linkTarget(path) }

    /// What stat(2) says of it.
    package var status: FileSystem.Status? { FileSystem.status(path, followingLinks: true) }

    /// Whether no folder has it: it was deleted, or is memory.
    package var isNameless: Bool {
        var raw = stat()
        return unsafe fstat(descriptor.rawValue, &raw) == 0 && raw.st_nlink == 0
    }

    /// The number of the mount through which it was reached, as in mountinfo.
    package var mount: UInt64? {
        let key = "mnt_id:\t".utf8
        let text = try? FileSystem.read("/proc/self/fdinfo/\(descriptor.rawValue)")
        let line = text?.split(separator: UInt8(ascii: "\n")).first { $0.starts(with: key) }
        return line.flatMap { UInt64(String(decoding: $0.dropFirst(key.count), as: UTF8.self)) }
    }

    /// Throws unless this thread has the rights, which are those of access(2).
    package func require(_ rights: Int32) throws(SystemError) {
        _ = try retrying("use", realPath ?? path) { unsafe faccessat(AT_FDCWD, path, rights, AT_EACCESS) }
    }
}

extension FileSystem {
    /// Uses files with the rights of another user, on this thread alone; `body` must start no thread and no program.
    package static func withRights<Result>(
        user: UInt32,
        group: UInt32,
        groups: [UInt32],
        _ body: () throws -> Result
    ) throws -> Result {
        // An agent without root has only its own user's rights, and all its jobs have those.
        guard Privileges.current.isRoot else { return try body() }
        var own = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        _ = try retrying("ask for the own groups", "") { unsafe getgroups(Int32(own.count), &own) }
        // Tried first: who cannot come back must not leave.
        let comeBack = { unsafe godwit_set_file_rights(geteuid(), getegid(), own, own.count) }
        _ = try retrying("take the rights of user", "\(user)", comeBack)
        defer { if comeBack() != 0 { fatalError("a thread was left with the rights of user \(user)") } }
        _ = try retrying("take the rights of user", "\(user)") {
            unsafe godwit_set_file_rights(user, group, groups, groups.count)
        }
        return try body()
    }
}
