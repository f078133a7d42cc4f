package import JobModel
internal import Glibc
internal import LinuxSystem

/// The privileges of a container in which buildah runs.
///
/// buildah mounts overlays, which needs `SYS_ADMIN`. The container gets it only in a user namespace, where it gives no
/// power over the node. A build's steps can take control of buildah, so the agent never enters such a container.
package enum BuildContainer {
    /// The name of the check that ``prerequisiteReport(isAllowed:hasUserNamespaces:)`` reports.
    package static let prerequisiteName = "builds"

    private static let capability = "CAP_SYS_ADMIN"
    private static let calls: Set = [
        "mount", "mount_setattr", "pivot_root", "umount", "umount2", "unshare",
        "fsconfig", "fsmount", "fsopen", "move_mount", "open_tree",
    ]
    /// `CLONE_NEWUSER`, `CLONE_NEWNET` and `CLONE_NEWCGROUP`, which would expose more of the kernel than mounts.
    private static let refusedNamespaces: [UInt64] = [0x1000_0000, 0x4000_0000, 0x200_0000]

    /// Checks whether this node can build images.
    package static func prerequisiteReport(isAllowed: Bool, hasUserNamespaces: Bool) -> PrerequisiteReport {
        func absent(_ detail: String, remedy: String) -> PrerequisiteReport {
            .absent(prerequisiteName, detail, cost: "No image is built on this node.", remedy: remedy)
        }
        guard isAllowed else { return absent("limits.builds is false", remedy: "Set it to true to build here.") }
        guard hasUserNamespaces else {
            return absent(
                "containers get no user namespace",
                remedy: "Builds need an agent that runs as root, and the check \(UserNamespace.prerequisiteName)."
            )
        }
        guard let path = NodeProgramsImage.find("buildah") else {
            return absent("buildah was not found", remedy: "Run `apt-get install buildah`, and restart the agent.")
        }
        return .present(prerequisiteName, path)
    }

    /// Changes a specification accordingly, or throws unless the container has a user namespace.
    static func allow(in specification: inout RuntimeSpecification, isShifted: Bool) throws {
        guard isShifted else {
            throw ContainerError(
                .settingInvalid,
                "A build runs only in a user namespace, and this container would have none.",
                remedy: "`godwitd doctor` on its node says why."
            )
        }
        specification.annotations?[NestedContainers.annotation] = "true"
        specification.process.capabilities.bounding.append(capability)
        specification.process.capabilities.effective.append(capability)
        specification.process.capabilities.permitted.append(capability)
        var profile = SeccompProfile.standard
        for index in profile.syscalls.indices { profile.syscalls[index].names.removeAll(where: calls.contains) }
        profile.syscalls.removeAll { $0.names == ["clone"] }
        for flag in refusedNamespaces {
            let hasFlag = SeccompProfile.Argument(index: 0, value: flag, valueTwo: flag, op: "SCMP_CMP_MASKED_EQ")
            profile.syscalls.append(.init(names: ["clone", "unshare"], errnoRet: UInt32(EPERM), args: [hasFlag]))
        }
        specification.linux.seccomp = profile
    }
}
