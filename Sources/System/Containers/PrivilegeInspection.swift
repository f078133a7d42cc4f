internal import AccessRules
internal import Glibc
internal import LinuxSystem

/// Checks, before a process runs, that it has no IDs or open files that its Unix user could not have obtained.
///
/// runc and CRIU prepare the process as root, using names that the job's user controls: they enter its working
/// directory, look up its groups in the image, and reopen its files.
struct PrivilegeInspection {
    private let unixUser: UnixUser
    private let procFolder: String
    private let root: PathDescriptor
    private let mounts: Set<UInt64>

    init(of pid: Int32, as unixUser: UnixUser) throws {
        self.unixUser = unixUser
        procFolder = "/proc/\(pid)"
        root = try PathDescriptor("\(procFolder)/root")
        let lines = try FileSystem.readText("\(procFolder)/mountinfo").split(separator: "\n")
        mounts = Set(lines.compactMap { UInt64($0.prefix { $0 != " " }) })
    }

    /// Throws unless the process has the requested user and group IDs.
    ///
    /// They can differ because runc resolves GID 44 to a group named "44" if the image has one.
    func requireIdentity(_ user: RuntimeSpecification.Process.User) throws {
        let lines = try FileSystem.readText("\(procFolder)/status").split(separator: "\n")
        func ids(_ key: String) -> Set<UInt32>? {
            lines.first { $0.hasPrefix(key) }.map {
                Set($0.split(whereSeparator: \.isWhitespace).compactMap { UInt32($0) })
            }
        }
        guard ids("Uid:") == [user.uid], ids("Gid:") == [user.gid],
            ids("Groups:")?.isSubset(of: [user.gid] + (user.additionalGids ?? [])) == true
        else {
            throw ContainerError(
                .pathRefused,
                "The image would run the job with a uid or gid other than those of Unix user \(unixUser).",
                remedy: "Remove numeric names from its /etc/passwd and /etc/group."
            )
        }
    }

    /// Throws if the Unix user cannot reach the working directory.
    func requireDirectory() throws { try require("\(procFolder)/cwd", F_OK) }

    /// Throws if the Unix user could not open each open or mapped file in the same mode.
    ///
    /// The process still holds two descriptors of CRIU, which it closes before it resumes: its log file and a /proc
    /// folder. Only one descriptor of each kind is exempt, because a second descriptor would belong to the job.
    func requireFiles(except log: String) throws {
        var criuFiles = [FileSystem.status(log), FileSystem.status("/proc")].compactMap(\.self)
        func belongsToCRIU(_ link: String) -> Bool {
            guard let file = try? PathDescriptor(link), let mount = file.mount, !mounts.contains(mount),
                let status = file.status
            else { return false }
            // Every mount of /proc has a different device number.
            let index = criuFiles.firstIndex {
                $0.inode == status.inode && $0.kind == status.kind && ($0.kind == .folder || $0.device == status.device)
            }
            return index.map { criuFiles.remove(at: $0) } != nil
        }
        try require("\(procFolder)/exe", F_OK)
        for folder in ["\(procFolder)/fd", "\(procFolder)/map_files"] {
            for link in try FileSystem.list(folder).map({ "\(folder)/\($0)" }) where !belongsToCRIU(link) {
                // The mode of the link says how the file was opened (proc(5)).
                let mode = FileSystem.status(link)?.mode ?? 0o600
                try require(link, (mode & 0o400 == 0 ? 0 : R_OK) | (mode & 0o200 == 0 ? 0 : W_OK))
            }
        }
    }

    private func require(_ link: String, _ accessMode: Int32) throws {
        let name = FileSystem.linkTarget(link) ?? link
        // Pipes, sockets and the like have no path.
        guard name.utf8.first == UInt8(ascii: "/"), try !isPermitted(PathDescriptor(link), named: name, accessMode)
        else {
            return
        }
        throw ContainerError(
            .pathRefused,
            "The job would have \(name) open, which Unix user \(unixUser) cannot open in its container.",
            remedy: "Its owner can allow that; if it replaced one of the job's files, restore the original."
        )
    }

    private func isPermitted(_ file: PathDescriptor, named name: String, _ accessMode: Int32) throws -> Bool {
        guard let status = file.status, let mount = file.mount else { return false }
        if status.kind == .file && file.isUnlinked || status.kind == .other && name == "/dev/null" { return true }
        guard mounts.contains(mount) else { return false }
        // The file's owner could grant itself any access with chmod.
        if status.user == unixUser.uid { return true }
        return try unixUser.withCredentials {
            guard let found = try? PathDescriptor(root.path + name), let foundStatus = found.status else {
                return false
            }
            return (foundStatus.device, foundStatus.inode) == (status.device, status.inode)
                && (try? found.require(accessMode)) != nil
        }
    }
}
