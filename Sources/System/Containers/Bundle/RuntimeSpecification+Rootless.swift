internal import JobModel
internal import LinuxSystem

// Adjustments for the containers of a rootless agent, and for portable containers on any node.
extension RuntimeSpecification {
    /// Whether this is a ``PortableContainer``, which CRIU checkpoints from inside.
    var isPortable: Bool { mounts.contains { $0.destination == PortableContainer.criuFolder } }

    /// Whether the container's root maps to a host user other than the agent's, who cannot enter the agent's folders.
    var isShifted: Bool { linux.uidMappings?.first.map { $0.hostID != 0 } ?? false }

    /// Removes the settings that the kernel rejects in a user namespace that owns neither the network nor the cgroups.
    mutating func adaptToUserNamespace(hasAllIDs: Bool) {
        linux.namespaces.removeAll { $0.type == "cgroup" }
        linux.maskedPaths.append("/sys/fs/cgroup")
        mounts.removeAll { $0.type == "cgroup" }
        for (index, mount) in mounts.enumerated() {
            if mount.type == "sysfs" {
                mounts[index] = Mount(
                    destination: "/sys",
                    type: "bind",
                    source: "/sys",
                    options: ["rbind"] + mount.options
                )
            }
            if !hasAllIDs { mounts[index].options.removeAll { $0 == "gid=5" } }
        }
        if linux.cgroupsPath.isEmpty { linux.resources = Resources(devices: linux.resources.devices) }
    }

    /// Adapts the mounts to a rootless agent's user namespace.
    mutating func adaptToRootlessAgent() {
        // In a user namespace the kernel rejects a non-recursive bind mount, which would reveal files that submounts
        // hide.
        for index in mounts.indices { mounts[index].options.replace(["bind"], with: ["rbind"]) }
    }

    /// Adds a user namespace that maps a single user, the mount of CRIU, and a `/dev/shm` that the agent can reach.
    mutating func makePortable(as hostUser: UInt32, criu: String, in folder: ContainerFolder) {
        let hostGroup = PortableContainer.hostGroup(of: hostUser)
        linux.uidMappings = [IDMapping(containerID: 0, hostID: hostUser, size: 1)]
        linux.gidMappings = [IDMapping(containerID: 0, hostID: hostGroup, size: 1)]
        linux.namespaces.append(.init(type: "user"))
        // Use no seccomp filter, because a dump would have to suspend it, which only the host's root may do.
        linux.seccomp = nil
        if linux.namespaces.contains(where: { $0.type == "network" }) { addNetworkNamespace() }
        let options = ["bind", "rprivate", "nosuid", "nodev"]
        for index in mounts.indices where mounts[index].destination == "/dev/shm" && mounts[index].type == "tmpfs" {
            mounts[index] = Mount(destination: "/dev/shm", type: "bind", source: folder.sharedMemory, options: options)
        }
        mounts.append(
            Mount(destination: PortableContainer.criuFolder, type: "bind", source: criu, options: options + ["ro"])
        )
    }
}

extension ContainerRuntime {
    /// The ID map for the layers of a container whose root is `hostUser`; nil if that is the agent's own user.
    func layerMap(root hostUser: UInt32) throws -> IDMap? {
        guard hostUser != 0 else { return nil }
        let first = UserNamespace.firstID
        let count = UserNamespace.idCount
        let others = "1 \(first + 1) \(count - 1)\n\(count) 0 1\n"
        return try withErrorContext("preparing the container's user namespace") { () throws(SystemError) in
            try IDMap(
                users: "0 \(hostUser) 1\n" + others,
                groups: "0 \(PortableContainer.hostGroup(of: hostUser)) 1\n" + others
            )
        }
    }
}
