internal import CLinux
package import ClusterModel
internal import Glibc
package import ResourceSamples

/// The parent cgroup of all containers' cgroups.
///
/// The default is a top-level cgroup (`/godwit`), as in container engines with the cgroupfs driver. It survives a
/// restart of the agent's service, and does not conflict with the kernel's "no internal processes" rule. If the agent
/// may use only a delegated subtree, ``delegated(in:memberships:)`` puts containers beside the agent.
package struct CgroupSlice: Sendable, Equatable {
    package let hierarchy: CgroupHierarchy
    /// The absolute path of the slice, which is the same in every hierarchy.
    package let path: String

    /// Validates the path, without creating the slice.
    ///
    /// `path` begins with `/` and holds no `..`.
    package init(in hierarchy: CgroupHierarchy, path: String = "/godwit") throws(SystemError) {
        let parts = path.split(separator: "/", omittingEmptySubsequences: true)
        guard path.hasPrefix("/"), !parts.isEmpty, parts.allSatisfy({ $0 != "." && $0 != ".." }) else {
            throw SystemError(
                "use cgroup",
                path,
                code: EINVAL,
                remedy: "Give a path from the root of the hierarchy, such as /godwit."
            )
        }
        self.hierarchy = hierarchy
        self.path = "/" + parts.joined(separator: "/")
    }

    /// Uses the agent's own v2 cgroup as the slice, after moving the agent into a child cgroup named `agent`.
    ///
    /// This is for agents that own only a delegated subtree (`Delegate=yes`, or a container). Repeated calls return the
    /// same slice, even after a restart that left the agent in the leaf.
    ///
    /// - Parameters:
    ///   - hierarchy: version 2, or hybrid with useful controllers in the unified hierarchy.
    ///   - memberships: the agent's /proc/self/cgroup; nil reads it.
    /// - Returns: the slice, whose cgroup holds no process any more.
    /// - Throws: ``SystemError`` when a process cannot be moved or there is no unified hierarchy.
    package static func delegated(
        in hierarchy: CgroupHierarchy,
        memberships: [CgroupMembership]? = nil
    ) throws -> CgroupSlice {
        let own: [CgroupMembership]
        if let memberships {
            own = memberships
        } else {
            let bytes = try FileSystem.read("/proc/self/cgroup")
            own = try CgroupMembership.parse(bytes.span)
        }
        guard let mountPoint = hierarchy.unifiedMountPoint, let membership = own.first(where: \.isUnified) else {
            throw SystemError(
                "find the agent's own cgroup",
                "",
                code: ENOENT,
                remedy: "Delegation needs cgroup v2: configure a slice such as /godwit instead."
            )
        }
        let isInLeaf = membership.path.hasSuffix("/agent")
        let delegatedPath = isInLeaf ? String(membership.path.dropLast("/agent".count)) : membership.path
        guard delegatedPath.count > 1 else {
            throw SystemError(
                "use as a slice",
                "/",
                code: EBUSY,
                remedy: "The agent runs in the root cgroup: configure a slice such as /godwit instead."
            )
        }
        let folder = mountPoint + delegatedPath
        try FileSystem.createFolder("\(folder)/agent")
        // Repeat, because a process that forks during the move leaves a child behind.
        for _ in 0..<10 {
            let bytes = try FileSystem.read("\(folder)/cgroup.procs", limit: 16 << 20)
            let remainingPIDs = try CgroupValue.processes(parsing: bytes.span)
            if remainingPIDs.isEmpty { return try CgroupSlice(in: hierarchy, path: delegatedPath) }
            for pid in remainingPIDs {
                try move(pid, to: "\(folder)/agent")
            }
        }
        throw SystemError(
            "move all processes out of",
            folder,
            code: EBUSY,
            remedy: "Something keeps starting processes there: give the agent a cgroup of its own."
        )
    }

    /// Creates the slice in every hierarchy and, on v2, enables the controllers for it and its children.
    package func setUp() throws {
        for mount in hierarchy.managedMounts {
            let folder = mount.mountPoint + path
            // In a hybrid layout the unified hierarchy only adds pressure readings, so it is optional.
            if mount.isUnified && hierarchy.mode != .v2 {
                try? FileSystem.createFolder(folder)
            } else {
                try FileSystem.createFolder(folder)
            }
            Self.makeTraversable(of: path, below: mount.mountPoint)
            if mount.isUnified { try enableControllers(mountPoint: mount.mountPoint) }
            // Before Linux 5.11, hierarchical memory accounting on v1 must be enabled before the cgroup has children.
            let accountingFile = folder + "/memory.use_hierarchy"
            if !mount.isUnified, let value = try? FileSystem.readLine(accountingFile), value == "0" {
                try FileSystem.writeValue("1", to: accountingFile)
            }
        }
    }

    /// Makes each level of the path traversable for all users, regardless of the agent's umask.
    ///
    /// A container with a user namespace could otherwise not mount its own cgroup.
    private static func makeTraversable(of path: String, below mountPoint: String) {
        var folder = mountPoint
        for component in path.split(separator: "/") {
            folder += "/" + component
            guard let mode = FileSystem.status(folder)?.mode, mode & 0o011 != 0o011 else { continue }
            _ = unsafe chmod(folder, mode | 0o011)
        }
    }

    /// Enables the wanted controllers from the root of the hierarchy down to this slice.
    ///
    /// A cgroup can enable only the controllers that its parent has enabled (Documentation/admin-guide/cgroup-v2.rst,
    /// "Top-down Constraint").
    private func enableControllers(mountPoint: String) throws {
        let wanted = hierarchy.controllers.filter {
            $0.isUnified && CgroupHierarchy.managedControllers.contains($0.name)
        }.map(
            \.name
        )
        guard !wanted.isEmpty else { return }
        var folder = mountPoint
        for component in [""] + path.split(separator: "/").map(String.init) {
            if !component.isEmpty { folder += "/" + component }
            let available = try words(in: "\(folder)/cgroup.controllers")
            let enabled = try words(in: "\(folder)/cgroup.subtree_control")
            for name in wanted where !enabled.contains(name) {
                guard available.contains(name) else {
                    throw SystemError(
                        "enable the controller \(name) in",
                        folder,
                        code: ENOENT,
                        remedy:
                            "The parent cgroup does not enable it: delegate it (Delegate=yes) or choose another slice."
                    )
                }
                try Self.enable(name, in: folder)
            }
        }
    }

    private static func enable(_ controller: String, in folder: String) throws(SystemError) {
        do throws(SystemError) {
            try FileSystem.writeValue("+\(controller)", to: "\(folder)/cgroup.subtree_control")
        } catch  where error.code == EBUSY {
            throw SystemError(
                "enable the controller \(controller) in",
                folder,
                code: EBUSY,
                remedy: "Processes run directly in this group (the \"no internal processes\" rule of cgroup v2): "
                    + "move them into a group below it or choose another slice."
            )
        }
    }

    /// Moves a process into a cgroup, and does nothing if the process has exited.
    static func move(_ pid: Int32, to folder: String) throws(SystemError) {
        do throws(SystemError) {
            try FileSystem.writeValue("\(pid)\n", to: "\(folder)/cgroup.procs")
        } catch  where error.code == ESRCH {
            return
        }
    }

    private func words(in file: String) throws(SystemError) -> [String] {
        let bytes = try FileSystem.read(file)
        return CgroupValue.words(parsing: bytes.span)
    }

    /// Gives the slice the CPU weight of the node's allocatable vCPUs, relative to the machine's other cgroups.
    package func setCPUWeight(capacity: VCPUCount) throws(SystemError) {
        try Cgroup(hierarchy: hierarchy, path: path).setCPUWeight(capacity)
    }

    /// The memory limit that an administrator has set for all containers together.
    package var memoryLimit: ByteCount? { try? Cgroup(hierarchy: hierarchy, path: path).memoryLimit() }

    /// Whether memory limits cover swap too, which requires swap accounting in the kernel.
    package var limitsSwap: Bool {
        let own = Cgroup(hierarchy: hierarchy, path: path)
        let file = try? own.file("memory", v1: "memory.memsw.limit_in_bytes", v2: "memory.swap.max")
        return file.map { FileSystem.exists($0.path) } ?? false
    }

    /// Makes the cgroup of one container, or opens it if it is there already.
    ///
    /// `name` is one path component: letters, digits, `.`, `_`, `-`.
    package func create(_ name: String) throws(SystemError) -> Cgroup {
        let cgroup = try self.cgroup(name)
        for mount in hierarchy.managedMounts {
            if mount.isUnified && hierarchy.mode != .v2 {
                try? FileSystem.createFolder(mount.mountPoint + cgroup.path)
            } else {
                try FileSystem.createFolder(mount.mountPoint + cgroup.path)
            }
        }
        return cgroup
    }

    /// Opens the cgroup of one container; nil when no hierarchy has it.
    package func open(_ name: String) throws(SystemError) -> Cgroup? {
        let cgroup = try self.cgroup(name)
        return cgroup.exists ? cgroup : nil
    }

    /// The names of the cgroups below the slice, sorted; those of the agent and its helpers are not among them.
    package func names() throws(SystemError) -> [String] {
        var names: Set<String> = []
        for mount in hierarchy.managedMounts {
            let folder = mount.mountPoint + path
            guard FileSystem.exists(folder) else { continue }
            for name in try FileSystem.list(folder) where FileSystem.status("\(folder)/\(name)")?.kind == .folder {
                names.insert(name)
            }
        }
        names.subtract(["agent", Self.helpers])
        return names.sorted()
    }

    /// Removes the slice itself, which must have no cgroup below it any more.
    package func remove() async throws { try await Cgroup(hierarchy: hierarchy, path: path).remove() }

    /// The cgroup with this name, whether it exists or not.
    package func cgroup(_ name: String) throws(SystemError) -> Cgroup {
        let allowed = name.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"):
                true
            default: false
            }
        }
        guard allowed, (1...200).contains(name.utf8.count), name != ".", name != "..", name != "agent" else {
            throw SystemError("name a cgroup", name, code: EINVAL, remedy: "Use letters, digits, '.', '_' and '-'.")
        }
        return Cgroup(hierarchy: hierarchy, path: "\(path)/\(name)")
    }
}
