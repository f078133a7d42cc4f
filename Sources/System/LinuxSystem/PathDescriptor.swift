internal import CLinux
internal import Glibc

/// An `O_PATH` descriptor, which keeps referring to the checked file even if its path is replaced.
package final class PathDescriptor: Sendable {
    /// `O_PATH`, which Swift's Glibc module lacks; it neither opens a device nor waits for a FIFO.
    private static let pathOnlyFlag: Int32 = 0o10_000_000

    let descriptor: OwnedDescriptor

    /// Opens a path, following symbolic links.
    package init(_ path: String) throws(SystemError) {
        // Try O_DIRECTORY first, because only that triggers the automounter.
        if let folder = try? OwnedDescriptor(opening: path, Self.pathOnlyFlag | O_DIRECTORY) {
            descriptor = folder
        } else {
            descriptor = try OwnedDescriptor(opening: path, Self.pathOnlyFlag)
        }
    }

    /// Opens one name in a folder; a symbolic link is not followed, but opened itself.
    package init(_ name: String, in folder: PathDescriptor) throws(SystemError) {
        descriptor = try OwnedDescriptor(opening: "\(folder.path)/\(name)", Self.pathOnlyFlag | O_NOFOLLOW)
    }

    /// A /proc path to the file that stays valid while this object exists.
    ///
    /// Other processes that run as root can use the path too.
    package var path: String { "/proc/\(getpid())/fd/\(descriptor.rawValue)" }

    /// The file's current path, with links resolved.
    package var realPath: String? { FileSystem.linkTarget(path) }

    /// The file's metadata.
    package var status: FileSystem.Status? { FileSystem.status(path, followingLinks: true) }

    /// Whether the file has no links: it was deleted, or is anonymous memory.
    package var isUnlinked: Bool {
        var raw = stat()
        return unsafe fstat(descriptor.rawValue, &raw) == 0 && raw.st_nlink == 0
    }

    /// The ID of the mount through which the file was opened, as in mountinfo.
    package var mount: UInt64? {
        let key = "mnt_id:\t".utf8
        let text = try? FileSystem.read("/proc/self/fdinfo/\(descriptor.rawValue)")
        let line = text?.split(separator: UInt8(ascii: "\n")).first { $0.starts(with: key) }
        return line.flatMap { UInt64(String(decoding: $0.dropFirst(key.count), as: UTF8.self)) }
    }

    /// Throws unless the calling thread has the given access(2) permissions.
    package func require(_ accessMode: Int32) throws(SystemError) {
        _ = try retrying("use", realPath ?? path) { unsafe faccessat(AT_FDCWD, path, accessMode, AT_EACCESS) }
    }
}

extension FileSystem {
    /// Runs `body` with another user's file system credentials on this thread.
    ///
    /// The closure must not start a thread or process, which would inherit the credentials.
    package static func withCredentials<Result>(
        user: UInt32,
        group: UInt32,
        groups: [UInt32],
        _ body: () throws -> Result
    ) throws -> Result {
        // A rootless agent and all its jobs run as the same user.
        guard Privileges.current.isRoot else { return try body() }
        var originalGroups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        _ = try retrying("read the process's groups", "") {
            unsafe getgroups(Int32(originalGroups.count), &originalGroups)
        }
        // Test that the credentials can be restored before changing them.
        let restoreCredentials = {
            unsafe godwit_set_file_rights(geteuid(), getegid(), originalGroups, originalGroups.count)
        }
        _ = try retrying("switch to the credentials of user", "\(user)", restoreCredentials)
        defer { if restoreCredentials() != 0 { fatalError("a thread was left with the credentials of user \(user)") } }
        _ = try retrying("switch to the credentials of user", "\(user)") {
            unsafe godwit_set_file_rights(user, group, groups, groups.count)
        }
        return try body()
    }
}
