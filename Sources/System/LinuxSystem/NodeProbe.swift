internal import CLinux
package import ClusterModel
internal import Glibc
internal import ResourceSamples

/// The path and version of an external program.
package struct ToolFacts: Sendable, Equatable {
    /// The configured path, or the result of searching `PATH`.
    package var path: String
    package var version: VersionNumber?
    /// The first line of the program's `--version` output.
    package var banner: String
    /// Whether the probe timed out, which does not mean that the program is broken.
    package var hasTimedOut = false
}

/// The CRIU installation, and its features on this kernel.
package struct CRIUFacts: Sendable, Equatable {
    package var tool: ToolFacts
    /// Whether `criu check` passes and the version is new enough for this kernel.
    package var works: Bool
    /// Whether the kernel supports lazy (post-copy) restores.
    package var hasLazyPages: Bool
    /// The error of `criu check`; empty if CRIU works.
    package var errorMessage: String

    /// The oldest CRIU with the page server protocol that Godwit speaks; older versions use 24-byte messages.
    static let oldestWithPageServer = VersionNumber(4, 2)

    /// Why this CRIU cannot do post-copy restores, regardless of the kernel; nil if it can.
    package var pageServerProblem: String? {
        if !works { return "no CRIU works on this node" }
        if let version = tool.version, version >= Self.oldestWithPageServer { return nil }
        return "CRIU \(tool.version?.description ?? "of unknown version") serves memory pages differently from "
            + "\(Self.oldestWithPageServer) and newer"
    }
}

/// The machine-readable results of a probe; ``NodeProbe/Result/prerequisites`` has the text reports.
package struct MachineFacts: Sendable, Equatable {
    package var kernel: VersionNumber
    /// The kernel release as `uname -r` prints it; `unknown` if /proc does not show it.
    package var kernelRelease: String
    package var cgroups: CgroupHierarchy?
    package var runc: ToolFacts?
    package var criu: CRIUFacts?
    package var skopeo: ToolFacts?
    package var umoci: ToolFacts?
    package var tar: ToolFacts?
    /// The sorted CPU flags that all processors have; empty if /proc/cpuinfo lists none.
    package var processorFlags: [String]
    /// Processors that this process may run on; at least 1.
    package var processorCount: Int
    package var memory: ByteCount
}

/// Probes the machine's features, and reports the impact and remedy of each missing one.
///
/// The probe changes nothing, and each program that it runs (`--version`, `criu check`) has a timeout.
package struct NodeProbe: Sendable {
    /// The programs and paths to probe.
    ///
    /// The defaults match an installation from the package.
    package struct Configuration: Sendable {
        /// The path of runc, or its name in `PATH`.
        package var runc = "runc"
        /// The candidates for CRIU; the first that works is used, or else the first that exists.
        package var criu = BundledPrograms.criu
        /// The path or name of skopeo, which fetches images.
        package var skopeo = "skopeo"
        /// The path or name of umoci, which unpacks images.
        package var umoci = "umoci"
        /// The path or name of tar, which must be GNU tar to archive extended attributes.
        package var tar = "tar"
        /// Where cgroups are mounted.
        package var cgroupRoot = "/sys/fs/cgroup"
        /// The folder for checkpoint images before compression, ideally on a tmpfs.
        package var tmpfsFolder = "/dev/shm"
        /// Where jobs, images and checkpoints are kept.
        package var stateFolder = "/var/lib/godwit"
        /// Lists the file systems that the kernel has loaded.
        package var fileSystemList = "/proc/filesystems"
        /// The path or name of modprobe.
        package var modprobe = "modprobe"
        /// The timeout for each program.
        ///
        /// On a slow machine that is still booting, `criu check` can need most of it.
        package var timeLimit = Duration.seconds(45)

        package init() {}
    }

    /// The results of a probe.
    package struct Result: Sendable {
        package var facts: MachineFacts
        /// The reports in a fixed order, starting with the kernel; the GPU module adds its own report.
        package var prerequisites: [PrerequisiteReport]
    }

    let configuration: Configuration

    package init(_ configuration: Configuration = Configuration()) { self.configuration = configuration }

    /// Runs all checks, which takes about 0.2 s, mostly in `criu check`.
    package func run() async -> Result {
        async let runc = tool(configuration.runc, ["--version"])
        async let criu = findCRIU()
        async let skopeo = tool(configuration.skopeo, ["--version"])
        async let umoci = tool(configuration.umoci, ["--version"])
        async let tar = tool(configuration.tar, ["--version"])
        let overlayfs = await overlayfs()
        let facts = MachineFacts(
            kernel: Machine.kernelVersion,
            kernelRelease: Machine.kernelRelease,
            cgroups: try? CgroupHierarchy.detect(root: configuration.cgroupRoot),
            runc: await runc,
            criu: await criu,
            skopeo: await skopeo,
            umoci: await umoci,
            tar: await tar,
            processorFlags: (try? Machine.processorFlags()) ?? [],
            processorCount: Machine.processorCount,
            memory: (try? Machine.memory().total) ?? .zero
        )
        let reports =
            [kernel(facts)] + cgroups(facts.cgroups) + [pressure()] + runtime(facts) + checkpointing(facts)
            + storage(facts, overlayfs: overlayfs) + devices() + service() + privileges()
        return Result(facts: facts, prerequisites: reports)
    }

    // MARK: Programs

    func tool(_ name: String, _ arguments: [String]) async -> ToolFacts? {
        guard let path = ProcessRunner.find(name),
            let result = try? await ProcessRunner.run(
                .tool(path, arguments),
                timeout: configuration.timeLimit,
                outputLimit: 16 << 10
            )
        else { return nil }
        if result.hasTimedOut { return ToolFacts(path: path, version: nil, banner: timeoutMessage, hasTimedOut: true) }
        let banner = (result.outputText.isEmpty ? result.errorText : result.outputText).prefix { !$0.isNewline }
        return ToolFacts(path: path, version: Self.version(in: String(banner)), banner: String(banner))
    }

    private var timeoutMessage: String { "no answer within \(configuration.timeLimit.text)" }

    /// The first word of a banner that is a version: `runc version 1.1.5+ds1`, `tar (GNU tar) 1.34`, `Version: 4.2.1`,
    /// `GitID: v4.2`.
    package static func version(in banner: String) -> VersionNumber? {
        for word in banner.split(separator: " ") {
            let digits = word.first == "v" ? word.dropFirst() : word
            if let first = digits.first, first.isASCII, first.isNumber,
                let version = VersionNumber(parsing: String(digits))
            {
                return version
            }
        }
        return nil
    }

    private func findCRIU() async -> CRIUFacts? {
        var first: CRIUFacts?
        for candidate in configuration.criu {
            guard let tool = await tool(candidate, ["--version"]) else { continue }
            let facts = await check(tool)
            if facts.works { return facts }
            if first == nil { first = facts }
        }
        return first
    }

    private func check(_ tool: ToolFacts) async -> CRIUFacts {
        let isRoot = Privileges.current.isRoot
        // Without root, CRIU works only inside a user namespace, and a full check would also need network privileges.
        let unshareArguments = ["--user", "--map-root-user", "--pid", "--fork", "--mount-proc", tool.path]
        let check =
            isRoot
            ? await criu(tool.path, ["check"])
            : await criu(
                "unshare",
                unshareArguments + ["check", "--unprivileged", "--no-default-config", "--feature", "clone3_set_tid"]
            )
        let required = Self.minimumCRIU(for: Machine.kernelVersion)
        let isNewEnough = tool.version.map { $0 >= required } ?? false
        let errorMessage =
            if !check.isSuccess {
                check.errorMessage
            } else if !isNewEnough {
                "version \(tool.version?.description ?? "unknown") is older than \(required), "
                    + "which kernel \(Machine.kernelRelease) needs"
            } else {
                ""
            }
        guard check.isSuccess else {
            var tool = tool
            tool.hasTimedOut = check.errorMessage == timeoutMessage
            return CRIUFacts(tool: tool, works: false, hasLazyPages: false, errorMessage: errorMessage)
        }
        guard isRoot else {
            return CRIUFacts(tool: tool, works: isNewEnough, hasLazyPages: false, errorMessage: errorMessage)
        }
        let lazy = await criu(tool.path, ["check", "--feature", "uffd-noncoop"])
        return CRIUFacts(
            tool: tool,
            works: isNewEnough,
            hasLazyPages: lazy.isSuccess,
            errorMessage: errorMessage
        )
    }

    private func criu(_ path: String, _ arguments: [String]) async -> (isSuccess: Bool, errorMessage: String) {
        do {
            let command = ProgramCommand.tool(path, arguments)
            let result = try await ProcessRunner.run(command, timeout: configuration.timeLimit, outputLimit: 64 << 10)
            if result.hasTimedOut { return (false, timeoutMessage) }
            let lines = result.errorMessage.split(separator: "\n")
            // Report the first error, because later errors are only its consequences.
            return (result.isSuccess, String(lines.first { $0.hasPrefix("Error") } ?? lines.last ?? ""))
        } catch {
            return (false, "\(error)")
        }
    }

    /// The oldest CRIU that works on a kernel.
    ///
    /// Linux 6.13 split the vvar mapping, which needs CRIU 4.1. From Linux 6.16, established TCP connections need CRIU
    /// 4.2.
    package static func minimumCRIU(for kernel: VersionNumber) -> VersionNumber {
        if kernel >= VersionNumber(6, 16) { return VersionNumber(4, 2) }
        if kernel >= VersionNumber(6, 13) { return VersionNumber(4, 1) }
        return VersionNumber(3, 17)
    }
}
