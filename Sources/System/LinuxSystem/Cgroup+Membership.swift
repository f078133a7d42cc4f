internal import Glibc
internal import ResourceSamples

// Checking and changing which cgroup a process is in.
extension Cgroup {
    /// The path of a process's actual cgroup, if the process is outside this cgroup for any controller in use.
    ///
    /// Nil if the process is in this cgroup or a descendant, or is exiting: the kernel shows an exiting process in the
    /// root.
    package func otherCgroupPath(of process: ProcessIdentity) -> String? {
        guard let bytes = try? FileSystem.read("/proc/\(process.pid)/cgroup"),
            let memberships = try? CgroupMembership.parse(bytes.span)
        else { return nil }
        let other = memberships.first { membership in
            let isManaged =
                membership.isUnified
                ? hierarchy.mode == .v2
                : membership.controllers.contains {
                    CgroupHierarchy.managedControllers.contains($0) && hierarchy.has($0)
                }
            return isManaged && !(membership.path + "/").hasPrefix(path + "/")
        }
        guard let other, process.isAlive, !Self.isExiting(process.pid) else { return nil }
        return other.path
    }

    /// Whether the flags in field 9 of /proc/PID/stat include PF_EXITING (proc(5)).
    private static func isExiting(_ pid: Int32) -> Bool {
        guard let line = try? FileSystem.readText("/proc/\(pid)/stat"), let bracket = line.lastIndex(of: ")") else {
            return true
        }
        let flags = line[bracket...].split(separator: " ").dropFirst(7).first.flatMap { UInt64($0) }
        let exitingFlag: UInt64 = 4
        return (flags ?? 0) & exitingFlag != 0
    }

    /// Moves all processes of another cgroup into this one, apart from `excludedPID`.
    package func takeProcesses(of other: Cgroup, except excludedPID: Int32? = nil) throws {
        // Repeat, because a process that forks during the move leaves a child behind.
        for _ in 0..<10 {
            let remainingPIDs = try other.processes().filter { $0 != excludedPID }
            if remainingPIDs.isEmpty { return }
            for mount in hierarchy.managedMounts {
                for pid in remainingPIDs { try CgroupSlice.move(pid, to: mount.mountPoint + path) }
            }
        }
    }
}

extension CgroupSlice {
    /// The leaf cgroup for processes that outlive the agent: container supervisors, the DNS server, wireguard-go.
    static let helpers = "helpers"

    /// Moves the helper processes out of the agent's systemd service.
    ///
    /// Otherwise systemd would report them as left over from an unclean termination at the next start.
    package func moveHelpersOutOfService() throws {
        // An agent that another service has started must leave that service's processes alone.
        guard ProcessRunner.environmentVariable("SYSTEMD_EXEC_PID") == "\(getpid())" else { return }
        let bytes = try FileSystem.read("/proc/self/cgroup")
        guard hierarchy.mode == .v2, let own = try CgroupMembership.parse(bytes.span).first(where: \.isUnified),
            own.path.hasSuffix(".service"), !path.hasPrefix(own.path)
        else { return }
        try create(Self.helpers).takeProcesses(of: Cgroup(hierarchy: hierarchy, path: own.path), except: getpid())
    }
}
