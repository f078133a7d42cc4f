internal import AccessRules
internal import Glibc

/// Lets a job create user and mount namespaces and FUSE mounts, as Apptainer does without root.
///
/// Such a job decides what every path means for each of its processes, including the first, and can change that at any
/// moment. No check could therefore make it safe for runc or CRIU to enter the container as root, and they never do.
enum NestedContainers {
    static let annotation = "godwit.nestedContainers"
    /// Apptainer mounts SIF images through this device, and fails without it.
    private static let fuse = RuntimeSpecification.Device(
        path: "/dev/fuse",
        type: "c",
        major: 10,
        minor: 229,
        fileMode: 0o666
    )
    private static let calls: Set = ["mount", "pivot_root", "setns", "umount", "umount2", "unshare", "clone"]
    private static let newMountFlag: UInt64 = 0x2_0000  // CLONE_NEWNS
    private static let newCgroupFlag: UInt64 = 0x200_0000  // CLONE_NEWCGROUP
    private static let newNetworkFlag: UInt64 = 0x4000_0000  // CLONE_NEWNET

    /// Changes a specification accordingly, or throws unless the container runs as an ordinary Unix user.
    static func allow(in specification: inout RuntimeSpecification, as unixUser: UnixUser?) throws {
        guard let unixUser, !unixUser.isRoot, !specification.hasUserNamespace else {
            throw ContainerError(
                .settingInvalid,
                "A job with `nestedContainers` must run as its owner's Unix user, and not as root.",
                remedy: "Use the node's programs (`image: {rootfs: /}`), or run Apptainer's image as the job's image."
            )
        }
        specification.annotations?[annotation] = "true"
        specification.linux.seccomp = profile
        // The kernel mounts a new /proc only if nothing covers the existing one. The file modes there protect the node
        // from a user who is not root.
        specification.linux.maskedPaths.removeAll { $0.hasPrefix("/proc/") }
        specification.linux.readonlyPaths.removeAll { $0.hasPrefix("/proc/") }
        specification.linux.devices = (specification.linux.devices ?? []) + [fuse]
        specification.linux.resources.devices.append(
            .init(allow: true, type: fuse.type, major: fuse.major, minor: fuse.minor, access: "rw")
        )
    }

    /// A filter that keeps every process in the job's network and cgroup namespaces.
    ///
    /// The agent enters the network namespace of a job's processes to forward ports.
    private static var profile: SeccompProfile {
        var profile = SeccompProfile.standard
        for index in profile.syscalls.indices { profile.syscalls[index].names.removeAll(where: calls.contains) }
        profile.syscalls.removeAll(where: \.names.isEmpty)
        for flag in [newCgroupFlag, newNetworkFlag] {
            let hasFlag = SeccompProfile.Argument(index: 0, value: flag, valueTwo: flag, op: "SCMP_CMP_MASKED_EQ")
            profile.syscalls.append(.init(names: ["clone", "unshare"], errnoRet: UInt32(EPERM), args: [hasFlag]))
        }
        let isOtherKind = SeccompProfile.Argument(index: 1, value: newMountFlag, valueTwo: 0, op: "SCMP_CMP_NE")
        profile.syscalls.append(.init(names: ["setns"], errnoRet: UInt32(EPERM), args: [isOtherKind]))
        return profile
    }
}

extension RuntimeSpecification {
    var nestsContainers: Bool { annotations?[NestedContainers.annotation] != nil }

    /// Throws if root must not enter the container; see ``NestedContainers``.
    func requireEnterable(else code: ContainerError.Code) throws {
        guard nestsContainers else { return }
        throw ContainerError(
            code,
            "The job starts containers of its own, so the agent can neither run a command in it nor checkpoint it.",
            remedy: hasUserNamespace
                ? "Follow the build with `godwit job logs`." : "Run Apptainer's image as the job's image instead."
        )
    }
}
