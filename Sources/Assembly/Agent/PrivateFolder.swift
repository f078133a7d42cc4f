import Glibc
import LinuxSystem

/// A folder that only this process's user can look into.
enum PrivateFolder {
    /// Refuses a folder that another user owns or can access, or that is a symbolic link.
    ///
    /// The parent may be world-writable, as /dev/shm is, so another user could have created the path first.
    static func require(_ path: String, setting: String, because reason: String) throws(AgentProgram.Failure) {
        // Remove trailing slashes, which would cause a symbolic link to be followed.
        var path = path[...]
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        let status = FileSystem.status(String(path))
        let user = geteuid()
        let problem: String? =
            switch status {
            case .none: "is not there"
            case .some(let status) where status.kind == .symbolicLink: "is a link"
            case .some(let status) where status.kind != .folder: "is not a folder"
            case .some(let status) where status.user != user: "belongs to user \(status.user) instead of \(user)"
            case .some(let status) where status.mode & 0o077 != 0:
                "can be entered by others (mode \(String(status.mode, radix: 8)))"
            default: nil
            }
        guard let problem else { return }
        throw AgentProgram.Failure(
            "\(path) \(problem), but \(reason); find out who made it, remove it, and start the agent again, or name another "
                + "folder (\(setting))",
            exitCode: 78
        )
    }
}
