internal import CLinux
internal import Glibc
package import ResourceSamples

/// How this machine has its cgroups mounted: version 1, version 2, or both at once.
package struct CgroupHierarchy: Sendable, Equatable {
    /// Which versions are mounted (cgroups(7)).
    package enum Mode: String, Sendable, Codable {
        /// Each controller has a hierarchy of its own.
        case v1
        /// All controllers share one hierarchy.
        case v2
        /// Controllers are spread: some in version 1 hierarchies, others in the unified one.
        case hybrid
    }

    /// A controller and the hierarchy that it is mounted in.
    package struct Controller: Sendable, Equatable {
        /// The kernel's name for the controller, such as `cpu` or `memory`.
        package var name: String
        /// Where its hierarchy is mounted, an absolute path.
        package var mountPoint: String
        /// Whether the controller is in the v2 hierarchy, which determines the names and units of its files.
        package var isUnified: Bool
    }

    package let mode: Mode
    /// The available controllers, sorted by name.
    package let controllers: [Controller]
    /// Where version 2 is mounted, with or without useful controllers.
    package let unifiedMountPoint: String?

    /// The mount points of all hierarchies, including named ones and those that Godwit does not use.
    ///
    /// runc creates cgroups in all of them, so cleanup must cover all of them.
    package let mountPoints: [String]

    /// The controllers that Godwit manages.
    ///
    /// The others are left to the container runtime.
    package static let managedControllers = ["cpu", "cpuacct", "freezer", "memory", "pids"]

    /// Detects the cgroup hierarchies that are mounted at or below a folder.
    ///
    /// - Parameters:
    ///   - root: where cgroups are mounted; tests pass a different folder.
    ///   - mounts: the mounts to look through; nil reads /proc/self/mountinfo.
    /// - Returns: the hierarchy.
    /// - Throws: ``SystemError`` with ENOENT and the remedy when no cgroup file system is mounted there.
    package static func detect(root: String = "/sys/fs/cgroup", mounts: [MountEntry]? = nil) throws -> CgroupHierarchy {
        let entries = try mounts ?? Machine.mounts()
        let mountsBelowRoot = entries.filter { $0.mountPoint == root || $0.mountPoint.hasPrefix(root + "/") }
        var found: [String: Controller] = [:]
        // A later mount hides an earlier one at the same mount point.
        let unified = mountsBelowRoot.last { $0.fileSystem == "cgroup2" }?.mountPoint
        let version1 = mountsBelowRoot.filter { $0.fileSystem == "cgroup" }
        for entry in version1 {
            for option in entry.superOptions where Self.isControllerName(option) {
                found[option] = Controller(name: option, mountPoint: entry.mountPoint, isUnified: false)
            }
        }
        if let unified {
            let bytes = try FileSystem.read("\(unified)/cgroup.controllers")
            for name in CgroupValue.words(parsing: bytes.span) where found[name] == nil {
                found[name] = Controller(name: name, mountPoint: unified, isUnified: true)
            }
        }
        guard unified != nil || !found.isEmpty else {
            throw SystemError(
                "find cgroups at",
                root,
                code: ENOENT,
                remedy:
                    "Mount them (mount -t cgroup2 none /sys/fs/cgroup), or run the agent with the host's /sys/fs/cgroup."
            )
        }
        return CgroupHierarchy(
            mode: unified == nil ? .v1 : found.values.contains { !$0.isUnified } ? .hybrid : .v2,
            controllers: found.values.sorted { $0.name < $1.name },
            unifiedMountPoint: unified,
            mountPoints: Set(version1.map(\.mountPoint) + (unified.map { [$0] } ?? [])).sorted()
        )
    }

    /// The controller with this name, or nil where this machine has none.
    package func controller(_ name: String) -> Controller? { controllers.first { $0.name == name } }

    /// Whether a controller's function is available; on v2, freezing and CPU accounting are built in.
    package func has(_ name: String) -> Bool {
        if controller(name) != nil { return true }
        return mode == .v2 && (name == "freezer" || name == "cpuacct")
    }

    /// The distinct hierarchies in which Godwit creates a cgroup; the unified one comes last.
    package var managedMounts: [(mountPoint: String, isUnified: Bool)] {
        var mountPoints: [String] = []
        for controller in controllers
        where !controller.isUnified && Self.managedControllers.contains(controller.name)
            && !mountPoints.contains(controller.mountPoint)
        {
            mountPoints.append(controller.mountPoint)
        }
        return mountPoints.map { ($0, false) } + (unifiedMountPoint.map { [($0, true)] } ?? [])
    }

    /// Whether an option of a v1 mount names a controller.
    private static func isControllerName(_ option: String) -> Bool {
        let mountOptions: Set = [
            "rw", "ro", "noprefix", "clone_children", "xattr", "cpuset_v2_mode", "all", "none", "favordynmods",
        ]
        return !mountOptions.contains(option) && !option.contains("=")
    }
}
