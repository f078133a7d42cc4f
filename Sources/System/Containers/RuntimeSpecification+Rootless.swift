internal import JobModel
internal import LinuxSystem

// What is different about a container that an ordinary user runs, and about a portable one on any node.
extension RuntimeSpecification {
    /// Whether CRIU checkpoints it from inside.
    var isPortable: Bool { mounts.contains { $0.destination == PortableContainer.criuFolder } }

    /// Whether its root is another user than the agent, and so cannot enter the agent's folders.
    var isShifted: Bool { linux.uidMappings?.first.map { $0.hostID != 0 } ?? false }

    /// Leaves out what the kernel refuses in a user namespace that does not own the network and the cgroups.
    mutating func fitUserNamespace(hasAllIDs: Bool) {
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

    /// Fits it to the user namespace of an agent without root.
    mutating func fitRootlessAgent() {
        // The kernel does not uncover what is mounted below a folder of the node.
        for index in mounts.indices { mounts[index].options.replace(["bind"], with: ["rbind"]) }
    }

    /// Gives it a user namespace with one user, CRIU, and a `/dev/shm` that the agent can reach.
    mutating func makePortable(as hostUser: UInt32, criu: String, in folder: ContainerFolder) {
        let hostGroup = PortableContainer.hostGroup(of: hostUser)
        linux.uidMappings = [IDMapping(containerID: 0, hostID: hostUser, size: 1)]
        linux.gidMappings = [IDMapping(containerID: 0, hostID: hostGroup, size: 1)]
        linux.namespaces.append(.init(type: "user"))
        // The kernel lets only the machine's root suspend a filter, as a dump must.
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
    /// The map for the layers of a container whose only user is this one of the node; nil for the agent's own.
    func layerMap(root hostUser: UInt32) throws -> IDMap? {
        guard hostUser != 0 else { return nil }
        let first = UserNamespace.firstID
        let count = UserNamespace.idCount
        let others = "1 \(first + 1) \(count - 1)\n\(count) 0 1\n"
        return try explaining("preparing the container's user namespace") { () throws(SystemError) in
            try IDMap(
                users: "0 \(hostUser) 1\n" + others,
                groups: "0 \(PortableContainer.hostGroup(of: hostUser)) 1\n" + others
            )
        }
    }
}
