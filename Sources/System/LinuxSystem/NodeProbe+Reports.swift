internal import CLinux
package import ClusterModel
internal import Glibc
internal import ResourceSamples

extension NodeProbe {
    func kernel(_ facts: MachineFacts) -> PrerequisiteReport {
        // Volatile overlay mounts are the newest kernel feature that every container needs.
        facts.kernel >= VersionNumber(5, 10)
            ? .present("kernel", facts.kernelRelease, isRequired: true)
            : .absent(
                "kernel",
                facts.kernelRelease,
                cost: "No container can run: this kernel's overlayfs lacks volatile layers.",
                remedy: "Boot Linux 5.10 or newer.",
                isRequired: true
            )
    }

    // MARK: Cgroups

    func cgroups(_ hierarchy: CgroupHierarchy?) -> [PrerequisiteReport] {
        guard let hierarchy else {
            return [
                .absent(
                    "cgroup",
                    "nothing mounted at \(configuration.cgroupRoot)",
                    cost: "No container can run: CPU time cannot be measured or allocated.",
                    remedy: "Mount cgroup v2 at \(configuration.cgroupRoot), as systemd does.",
                    isRequired: true
                )
            ]
        }
        let requirements: [(controller: String, isRequired: Bool, cost: String)] = [
            ("cpu", true, "The CPU cannot be allocated by deadline."),
            ("cpuacct", true, "The CPU time of jobs cannot be read, so no deadline can be kept."),
            ("memory", false, "Memory limits of jobs are not enforced, and one job can exhaust the machine."),
            ("freezer", true, "Containers cannot be frozen, so checkpoints are not possible."),
            ("pids", false, "A job can start processes without limit."),
        ]
        let controllers = requirements.map { requirement -> PrerequisiteReport in
            let name = "cgroup.\(requirement.controller)"
            guard hierarchy.has(requirement.controller) else {
                return .absent(
                    name,
                    "controller \(requirement.controller) not offered",
                    cost: requirement.cost,
                    remedy: hierarchy.mode == .v2
                        ? "Enable it in cgroup.subtree_control above the agent (systemd: Delegate=yes), or remove "
                            + "cgroup_disable=\(requirement.controller) from the kernel command line."
                        : "Mount it: mount -t cgroup -o \(requirement.controller) none \(configuration.cgroupRoot)/\(requirement.controller).",
                    isRequired: requirement.isRequired
                )
            }
            let controller = hierarchy.controller(requirement.controller)
            return .present(
                name,
                controller.map { "\($0.isUnified ? "v2" : "v1") at \($0.mountPoint)" } ?? "v2, built in",
                isRequired: requirement.isRequired
            )
        }
        return [.present("cgroup", "mode \(hierarchy.mode.rawValue)", isRequired: true), writable(hierarchy)]
            + controllers + [swap(hierarchy)]
    }

    private func writable(_ hierarchy: CgroupHierarchy) -> PrerequisiteReport {
        let readOnlyMount = hierarchy.managedMounts.first { unsafe access($0.mountPoint, W_OK) != 0 }
        guard let readOnlyMount else { return .present("cgroup.write", "cgroups can be created", isRequired: true) }
        return .absent(
            "cgroup.write",
            "\(readOnlyMount.mountPoint) is read-only for the agent",
            cost: "No container can run.",
            remedy: "Run the agent as root on the machine itself, or remount \(readOnlyMount.mountPoint) read-write.",
            isRequired: true
        )
    }

    private func swap(_ hierarchy: CgroupHierarchy) -> PrerequisiteReport {
        let hasSwap = (try? Machine.memory().swapTotal).map { $0 > .zero } ?? false
        guard hasSwap, let memory = hierarchy.controller("memory"), !memory.isUnified,
            !FileSystem.exists(memory.mountPoint + "/memory.memsw.limit_in_bytes")
        else { return .present("cgroup.swap", hasSwap ? "swap is accounted" : "machine has no swap") }
        return .absent(
            "cgroup.swap",
            "swap is not accounted",
            cost: "A job over its memory limit slows the machine down by swapping instead of being killed.",
            remedy: "Boot with swapaccount=1, or switch swap off."
        )
    }

    func pressure() -> PrerequisiteReport {
        Machine.pressure(on: "cpu") != nil
            ? .present("psi", "/proc/pressure")
            : .absent(
                "psi",
                "/proc/pressure does not exist",
                cost: "Waiting for CPU is not shown, and is estimated from throttling alone.",
                remedy: "Boot with psi=1."
            )
    }

    // MARK: Programs

    func runtime(_ facts: MachineFacts) -> [PrerequisiteReport] {
        func report(
            _ name: String,
            _ tool: ToolFacts?,
            cost: String,
            remedy: String,
            isRequired: Bool = false
        ) -> PrerequisiteReport {
            guard let tool else {
                return .absent(name, "not found", cost: cost, remedy: remedy, isRequired: isRequired)
            }
            return .present(
                name,
                "\(tool.version?.description ?? tool.banner) at \(tool.path)",
                isRequired: isRequired
            )
        }
        return [
            report(
                "runc",
                facts.runc,
                cost: "No container can run.",
                remedy: "Install it (apt install runc), or give its path in the configuration.",
                isRequired: true
            ),
            report(
                "umoci",
                facts.umoci,
                cost: "OCI images cannot be unpacked; root file systems as folder or tar still work.",
                remedy: "Install it (apt install umoci)."
            ),
            report(
                "skopeo",
                facts.skopeo,
                cost:
                    "Images cannot be fetched from registries, and local ones with Docker manifests or zstd layers do not run.",
                remedy: "Install it (apt install skopeo)."
            ),
            tar(facts.tar),
            landlock(),
        ]
    }

    private func landlock() -> PrerequisiteReport {
        guard !WriteSandbox.isSupported else { return .present("landlock", "confines the unpacking of archives") }
        return .absent(
            "landlock",
            "not enabled, or too old",
            cost: "Only the checks of tar, unzip, umoci and unsquashfs keep a user's archive inside its folder.",
            remedy: "Boot Linux 5.19 or newer, with landlock in the kernel parameter lsm=."
        )
    }

    private func tar(_ tool: ToolFacts?) -> PrerequisiteReport {
        if let tool, tool.banner.contains("GNU tar") {
            return .present("tar", "\(tool.version?.description ?? tool.banner) at \(tool.path)", isRequired: true)
        }
        if let tool, tool.hasTimedOut { return .present("tar", "\(tool.banner) at \(tool.path)", isRequired: true) }
        return .absent(
            "tar",
            tool.map { "\($0.banner) at \($0.path)" } ?? "not found",
            cost: "The files that a container wrote cannot be included in its checkpoints.",
            remedy: "Install GNU tar (apt install tar).",
            isRequired: true
        )
    }

    private static let overloadRemedy =
        "The machine is overloaded or its disk hangs. Restart the agent when that is over."

    func checkpointing(_ facts: MachineFacts) -> [PrerequisiteReport] {
        let install = "CRIU 4.2 or newer is needed. \(BundledPrograms.remedy())."
        guard let criu = facts.criu else {
            return [
                .absent(
                    "criu",
                    "not found",
                    cost: "No checkpoints: jobs restart from the beginning after a failure and cannot migrate.",
                    remedy: install
                )
            ]
        }
        let version = "\(criu.tool.version?.description ?? criu.tool.banner) at \(criu.tool.path)"
        guard criu.works else {
            return [
                .absent(
                    "criu",
                    "\(version): \(criu.errorMessage)",
                    cost: "No checkpoints: jobs restart from the beginning after a failure and cannot migrate.",
                    remedy: criu.tool.hasTimedOut ? Self.overloadRemedy : install
                )
            ]
        }
        return [.present("criu", version), lazyPages(criu, install: install), pipeSize()]
    }

    func lazyPages(_ criu: CRIUFacts, install: String) -> PrerequisiteReport {
        let problem = criu.pageServerProblem
        if criu.hasLazyPages, problem == nil { return .present("criu.lazyPages", "userfaultfd") }
        return .absent(
            "criu.lazyPages",
            problem ?? "CRIU cannot use userfaultfd",
            cost: "A restored container resumes only after all of its memory has arrived.",
            remedy: problem == nil ? "Boot a kernel with CONFIG_USERFAULTFD=y and let the agent use it." : install
        )
    }

    private func pipeSize() -> PrerequisiteReport {
        let size = (try? FileSystem.readLine("/proc/sys/fs/pipe-max-size")).flatMap { Int64($0) } ?? 0
        let text = "fs.pipe-max-size is \(ByteCount.bytes(size))"
        return size >= 4 << 20
            ? .present("pipeSize", text)
            : .absent(
                "pipeSize",
                text,
                cost: "Lazy restore sends pages in small portions, and CRIU may refuse it.",
                remedy: "Set it to 4 MiB: sysctl -w fs.pipe-max-size=4194304."
            )
    }

    // MARK: Storage and devices

    /// Describes how overlayfs is available; nil if it is neither built in nor a loadable module.
    func overlayfs() async -> String? {
        let fileSystems = (try? FileSystem.readText(configuration.fileSystemList)) ?? ""
        if fileSystems.split(separator: "\n").contains(where: { $0.hasSuffix("\toverlay") }) { return "in the kernel" }
        let command = ProgramCommand.tool(configuration.modprobe, ["--dry-run", "overlay"])
        let result = try? await ProcessRunner.run(command, timeout: configuration.timeLimit)
        return result?.isSuccess == true ? "a module that is loaded on first use" : nil
    }

    func storage(_ facts: MachineFacts, overlayfs: String?) -> [PrerequisiteReport] {
        let overlay: PrerequisiteReport =
            overlayfs.map { .present("overlayfs", $0, isRequired: true) }
            ?? .absent(
                "overlayfs",
                "neither in the kernel nor among its modules",
                cost: "Containers cannot share images.",
                remedy: "Install the modules of the running kernel, or boot one with CONFIG_OVERLAY_FS.",
                isRequired: true
            )
        return [overlay, tmpfsSpace(facts.memory), Self.stateSpace(in: configuration.stateFolder)]
    }

    private func tmpfsSpace(_ memory: ByteCount) -> PrerequisiteReport {
        let folder = configuration.tmpfsFolder
        guard let space = try? FileSystem.space(at: Self.nearestExistingFolder(folder)), space.isMemory else {
            return .absent(
                "tmpfs",
                "\(folder) is not in memory",
                cost:
                    "Checkpoints are written to disk while the container is frozen, which takes several times as long.",
                remedy: "Mount a tmpfs there, or name a folder that is on one."
            )
        }
        let text = "\(space.available) free of \(space.total) at \(folder)"
        // A checkpoint writes a container's whole memory to the tmpfs. That is unlikely to fit if the free space is
        // less than an eighth of the machine's memory.
        guard space.available.rawValue >= memory.rawValue / 8 else {
            return .absent(
                "tmpfs",
                text,
                cost: "Checkpoints of large containers do not fit and go to disk, which takes several times as long.",
                remedy: "Remove files there or enlarge it: mount -o remount,size=50% \(folder)."
            )
        }
        return .present("tmpfs", text)
    }

    /// Whether the disk of the state folder has enough free space.
    package static func stateSpace(in folder: String) -> PrerequisiteReport {
        guard let space = try? FileSystem.space(at: nearestExistingFolder(folder)) else {
            return .absent(
                "stateSpace",
                "\(folder) cannot be inspected",
                cost: "Jobs and checkpoints cannot be kept.",
                remedy: "Make the folder, or name another in the configuration.",
                isRequired: true
            )
        }
        let text = "\(space.available) free of \(space.total) at \(folder)"
        return space.available >= .gibibytes(1)
            ? .present("stateSpace", text, isRequired: true)
            : .absent(
                "stateSpace",
                text,
                cost: "Checkpoints and images will soon not fit.",
                remedy: "Free space on the disk of \(folder), or move the state folder.",
                isRequired: true
            )
    }

    /// The folder itself, or the closest one above it that exists.
    private static func nearestExistingFolder(_ folder: String) -> String {
        var folder = folder
        while folder.count > 1, !FileSystem.exists(folder) { folder = FileSystem.parent(of: folder) }
        return folder
    }

    /// Whether this process can create a userfaultfd.
    package static var hasUserfaultfd: Bool {
        let descriptor = godwit_userfaultfd()
        if descriptor >= 0 { close(descriptor) }
        return descriptor >= 0
    }

    func devices() -> [PrerequisiteReport] {
        let tun: PrerequisiteReport =
            unsafe access("/dev/net/tun", R_OK | W_OK) == 0
            ? .present("tun", "/dev/net/tun")
            : .absent(
                "tun",
                SystemError.last("open", "/dev/net/tun").reason,
                cost: "This node cannot be a gateway that routes packets; forwarding of named services still works.",
                remedy: "Load it (modprobe tun) or give the agent's container /dev/net/tun."
            )
        if Self.hasUserfaultfd {
            return [tun, .present("userfaultfd", "supported by the kernel")]
        }
        let reason = SystemError.last("open", "userfaultfd").reason
        return [
            tun,
            .absent(
                "userfaultfd",
                reason,
                cost: "Migration must copy all memory before the container resumes.",
                remedy:
                    "Boot a kernel with CONFIG_USERFAULTFD=y, and allow the system call in the agent's seccomp profile."
            ),
        ]
    }

    // MARK: Service and privileges

    func service() -> [PrerequisiteReport] {
        let systemd: PrerequisiteReport =
            FileSystem.exists("/run/systemd/system")
            ? .present("systemd", "running")
            : .absent(
                "systemd",
                "not the init of this machine",
                cost: "Nothing starts the agent again after a crash or a reboot.",
                remedy: "Have your own supervisor run godwitd run --config FILE."
            )
        let clock: PrerequisiteReport =
            godwit_clock_is_synchronized() == 1
            ? .present("clock", "synchronized")
            : .absent(
                "clock",
                "not known to be synchronized",
                cost: "Deadlines are off by this clock's error, and the logs of different nodes do not line up.",
                remedy: "Run an NTP client (apt install chrony)."
            )
        return [systemd, clock, openFiles()]
    }

    private func openFiles() -> PrerequisiteReport {
        var limit = rlimit()
        _ = unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        let text = "\(limit.rlim_max) open files"
        return limit.rlim_max >= 4096
            ? .present("openFiles", text)
            : .absent(
                "openFiles",
                text,
                cost: "The agent can run only a few containers, because each needs about ten descriptors.",
                remedy: "Set LimitNOFILE=65536 in the service."
            )
    }

    func privileges() -> [PrerequisiteReport] {
        let effectiveCapabilities = (try? Machine.capabilities()) ?? 0
        // Numbers from capability.h.
        let requirements: [(name: String, bit: UInt64, isRequired: Bool, cost: String)] = [
            ("sysAdmin", 21, true, "Nothing can be mounted and no container can run."),
            ("kill", 5, true, "Containers that run as other users cannot be stopped."),
            ("dacOverride", 1, true, "Files of containers cannot be read or removed."),
            ("sysPtrace", 19, false, "Checkpoints are not possible."),
            ("netAdmin", 12, false, "Networks of containers and the overlay cannot be set up."),
            (
                "sysResource", 24, false,
                "Jobs that do not run as root cannot be checkpointed, and a container's ulimits cannot exceed the agent's."
            ),
        ]
        return requirements.map { requirement in
            let name = "capability.\(requirement.name)"
            return effectiveCapabilities & 1 << requirement.bit != 0
                ? .present(name, "held", isRequired: requirement.isRequired)
                : .absent(
                    name,
                    "not held",
                    cost: requirement.cost,
                    remedy: "Run the agent as root, or add the capability to its service or container.",
                    isRequired: requirement.isRequired
                )
        }
    }
}
