internal import CLinux
package import ClusterModel
internal import Glibc

/// The kernel's quotas that all containers of a node share, and the part of them that one container gets.
///
/// Isolated containers have the same host IDs, and root owns their user namespaces, so the kernel counts them all as
/// one user. Its defaults are meant for one person.
package enum KernelQuotas {
    /// One container gets this fraction of a quota.
    private static let shareDivisor = 4

    /// A sysctl whose value must grow with the number of containers.
    package struct Setting: Sendable, Equatable {
        /// The name as sysctl(8) takes it.
        package let name: String
        /// The value that is needed.
        package let value: Int

        fileprivate var path: String { "/" + name.replacing(".", with: "/") }
    }

    /// What each container needs of each sysctl, and the largest value that is useful.
    private static let needs: [(name: String, each: Int, most: Int)] = [
        ("fs.aio-max-nr", 16384, 1 << 24),
        ("fs.fanotify.max_user_groups", 8, 1 << 20),
        ("fs.inotify.max_user_instances", 128, 1 << 24),
        ("fs.inotify.max_user_watches", 65536, 1 << 26),
        ("fs.pipe-user-pages-soft", 16384, 1 << 30),
        ("kernel.keys.maxbytes", 256, 1 << 25),
        ("kernel.keys.maxkeys", 4, 1 << 20),
        ("kernel.pid_max", 4096, 1 << 22),
        ("kernel.pty.max", 64, 1 << 20),
        ("net.ipv4.neigh.default.gc_thresh3", 32, 1 << 20),
        ("net.ipv4.neigh.default.gc_thresh2", 16, 1 << 19),
        ("net.ipv6.neigh.default.gc_thresh3", 32, 1 << 20),
        ("net.ipv6.neigh.default.gc_thresh2", 16, 1 << 19),
        ("net.netfilter.nf_conntrack_max", 1024, 1 << 20),
    ]

    /// The sysctls below `root` that are too low for this many containers, with the values that they need.
    ///
    /// A value of 0 is left alone: it means either "no limit" or that the administrator has switched the feature off.
    package static func tooLow(for containers: Int, in root: String = "/proc/sys") -> [Setting] {
        needs.map { Setting(name: $0.name, value: min($0.each * containers, $0.most)) }.filter { setting in
            number(in: root + setting.path).map { (1..<setting.value).contains($0) } ?? false
        }
    }

    /// Sets a sysctl.
    package static func apply(_ setting: Setting, in root: String = "/proc/sys") throws(SystemError) {
        try FileSystem.writeValue("\(setting.value)", to: root + setting.path)
    }

    /// Checks for `godwitd doctor` whether the quotas suffice for this many containers.
    package static func prerequisiteReport(for containers: Int) -> PrerequisiteReport {
        let names = tooLow(for: containers).map(\.name)
        guard !names.isEmpty else { return .present("kernelLimits", "enough for \(containers) containers") }
        return .absent(
            "kernelLimits",
            "too low for \(containers) containers: \(names.joined(separator: ", "))",
            cost: "Programs can fail or slow down when many containers run together.",
            remedy: "The agent's service raises them at its start. Without the service, run `godwitd raise-limits`."
        )
    }

    // MARK: One container's part

    /// Limits the user namespace of a process to its part of each quota in `/proc/sys/user`, such as inotify watches.
    ///
    /// Does nothing if the process has exited, or has no user namespace of its own.
    package static func limitUserNamespace(of process: ProcessIdentity) throws(SystemError) {
        let path = "/proc/\(process.pid)/ns/user"
        guard FileSystem.linkTarget(path) != FileSystem.linkTarget("/proc/self/ns/user"),
            let namespace = try? OwnedDescriptor(opening: path, O_RDONLY), process.isAlive
        else { return }
        let folder = "/proc/sys/user"
        let lines = try FileSystem.list(folder).compactMap { name in
            number(in: "\(folder)/\(name)").map { "\(folder)/\(name)\0\(($0 + shareDivisor - 1) / shareDivisor)\0" }
        }
        let descriptor = namespace.rawValue
        _ = try retrying("limit", path) { unsafe godwit_write_in_user_namespace(descriptor, lines.joined()) }
        _ = consume namespace
    }

    /// A container's part of a resource limit that the kernel counts for each user, but at most `most`.
    ///
    /// The kernel limits all user namespaces of an owner together to the limit of the process that created them.
    package static func share(ofResource number: Int, most: UInt64) -> UInt64 {
        var own = rlimit()
        _ = unsafe getrlimit(__rlimit_resource_t(number), &own)
        return min(most, UInt64(own.rlim_cur) / UInt64(shareDivisor))
    }

    /// The number of processes and threads that the machine can have.
    package static var processCapacity: Int {
        ["pid_max", "threads-max"].compactMap { number(in: "/proc/sys/kernel/\($0)") }.min() ?? 1 << 22
    }

    /// Whether nine tenths of ``processCapacity`` are in use.
    package static var isShortOfProcesses: Bool {
        // The fourth field is RUNNABLE/ALL.
        let field = (try? FileSystem.readLine("/proc/loadavg"))?.split(separator: " ").dropFirst(3).first
        return field?.split(separator: "/").last.flatMap { Int($0) } ?? 0 >= processCapacity / 10 * 9
    }

    private static func number(in path: String) -> Int? { (try? FileSystem.readLine(path)).flatMap { Int($0) } }
}
