internal import AccessRules
internal import JobModel
package import LinuxSystem

/// The layout of a container with `checkpoint.portable`, which is the same under root and rootless agents.
///
/// CRIU runs inside the container, and dumps only the process tree under a second, inner init process. Namespaces and
/// mounts are not dumped. A restore starts a new container from the job's own specification, so a forged checkpoint
/// gains no more privileges than the job has.
package enum PortableContainer {
    /// The container path of CRIU and its libraries.
    static let criuFolder = "/.godwit-criu"
    /// The PID of the second init in the container; godwit-init has the same constant.
    static let rootProcess = 100

    /// The folder of the bundled, self-contained CRIU; nil if the node uses the system's CRIU.
    package static func folder(of criu: CRIUFacts?) -> String? {
        guard let criu, criu.works else { return nil }
        let home = FileSystem.parent(of: FileSystem.parent(of: criu.tool.path))
        return ["\(home)/lib", "\(home)/current/lib"].first {
            FileSystem.isExecutable($0 + "/ld.so") && FileSystem.isExecutable($0 + "/criu")
        }
    }

    /// The host GID for the container's root group: an otherwise unused ID for each Unix user.
    ///
    /// Users must not share this GID, because the group can access the container's files, and a job could leave a
    /// setgid program in a mount.
    static func hostGroup(of hostUser: UInt32) -> UInt32 {
        [0, UserNamespace.firstID].contains(hostUser)
            ? hostUser : UserNamespace.firstID + UserNamespace.idCount + hostUser
    }

    /// The host UID for the container's root: the user that the job would otherwise run as, but never the host's root.
    static func hostUser(of request: StartRequest, unixUser: UnixUser?) -> UInt32 {
        guard Privileges.current.isRoot else { return 0 }
        let named = request.isolation == nil ? request.user.flatMap { UInt32($0.prefix { $0 != ":" }) } : nil
        return (unixUser?.uid ?? named).flatMap { (1..<UserNamespace.firstID).contains($0) ? $0 : nil }
            ?? UserNamespace.firstID
    }
}
