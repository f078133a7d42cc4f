internal import Glibc
internal import JobModel
internal import LinuxSystem

// CRIU opens a job's files as root, which NFS with root_squash refuses.
extension ContainerRuntime {
    /// The environment that tells Godwit's bundled CRIU which user to act as when NFS refuses root.
    ///
    /// It is empty unless the job has a Unix user.
    func jobUserVariables(of id: ContainerID) -> [String] {
        guard Privileges.current.isRoot, let specification = try? folder(of: id).readSpecification(),
            !specification.hasUserNamespace, case let user = specification.process.user, user.uid != 0
        else { return [] }
        let ids = [user.uid, user.gid] + (user.additionalGids ?? [])
        return ["GODWIT_JOB_USER=" + ids.map { "\($0)" }.joined(separator: " ")]
    }

    /// Throws if this node's CRIU could dump one of the files, but not open it again.
    func requireReopenable(_ files: [ProcessFile], of id: ContainerID) async throws {
        guard let program = criu?.tool.path, !jobUserVariables(of: id).isEmpty,
            !FileSystem.exists(FileSystem.parent(of: program) + "/../root-squash.so")
        else { return }
        let directories = try ownProcesses(of: id).map { "/proc/\($0)/cwd" }
        let denied = await onThread {
            files.first { $0.deniesRootAccess() }?.path
                ?? directories.first { FileSystem.deniesAgent($0 + "/.") }.flatMap(FileSystem.linkTarget)
        }
        guard let denied else { return }
        throw ContainerError(
            .checkpointObstructed,
            "The file server does not let root open \(denied), so this node's CRIU could not restore the job.",
            remedy: "Keep the file on a volume, or ask an administrator to use the CRIU of Godwit's Debian package."
        )
    }
}

extension RuntimeSpecification.Process.User {
    /// Runs `body` with this user's file system credentials.
    func withCredentials<Result>(_ body: () throws -> Result) throws -> Result {
        try FileSystem.withCredentials(user: uid, group: gid, groups: additionalGids ?? [], body)
    }
}

extension ProcessFile {
    fileprivate func deniesRootAccess() -> Bool {
        guard backing == .mount || backing == .readOnlyMount else { return false }
        return unsafe access("/proc/\(process)/root\(path)", isWritable ? W_OK : R_OK) != 0 && errno == EACCES
    }
}
