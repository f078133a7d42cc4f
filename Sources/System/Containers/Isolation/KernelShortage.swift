internal import JobModel
internal import LinuxSystem

/// Recognizes a start or restore that failed because the node has reached a limit of the kernel.
///
/// The kernel reports several of them with the error numbers of a full disk, so the failed step decides.
enum KernelShortage {
    private struct Sign {
        var steps: [String]
        var error: String
        var lack: String
        var remedy: String
    }

    private static let raise = "An administrator can run `godwitd raise-limits` there, or raise"
    private static let signs = [
        Sign(
            steps: ["session key"],
            error: "quota exceeded",
            lack: "keyrings",
            remedy: "\(raise) kernel.keys.maxkeys and kernel.keys.root_maxkeys."
        ),
        Sign(
            steps: ["failed to unshare", "make a user namespace", "create a new network namespace", "can't fork"],
            error: "no space left",
            lack: "namespaces",
            remedy: "An administrator can raise user.max_*_namespaces there."
        ),
        Sign(steps: ["inotify"], error: "no space left", lack: "inotify watches", remedy: "\(raise) fs.inotify.*."),
        Sign(steps: ["inotify"], error: "too many open", lack: "inotify instances", remedy: "\(raise) fs.inotify.*."),
        Sign(
            steps: [": exchange full"],
            error: "exchange full",
            lack: "ports on its bridge",
            remedy: "A bridge has 1,023; an administrator can lower `limits.containers`."
        ),
        Sign(
            steps: [": too many open files in system"],
            error: "too many open",
            lack: "open files",
            remedy: "An administrator can raise fs.file-max there."
        ),
        Sign(
            steps: ["(emfile)"],
            error: "too many open",
            lack: "file descriptors for its agent",
            remedy: "An administrator can raise LimitNOFILE of the agent's service."
        ),
    ]
    /// A job's own limit of processes gives the same error, so this counts only while the node is short of them.
    private static let processes = Sign(
        steps: [": resource temporarily unavailable"],
        error: "temporarily unavailable",
        lack: "processes",
        remedy: "\(raise) kernel.pid_max and kernel.threads-max."
    )

    /// The error for the limit that a line of `log` shows to be reached; nil if there is none.
    static func error(in log: String, isShortOfProcesses: Bool = KernelQuotas.isShortOfProcesses) -> ContainerError? {
        let lines = log.split(separator: "\n").suffix(100).map { $0.prefix(2000).lowercased() }
        let sign = (signs + (isShortOfProcesses ? [processes] : [])).first { sign in
            lines.contains { line in line.contains(sign.error) && sign.steps.contains { line.contains($0) } }
        }
        return sign.map {
            ContainerError(.kernelLimit, "The node's kernel allows no more \($0.lack).", remedy: $0.remedy)
        }
    }

    /// Replaces the error of a failed start or restore if its cause is a limit of the kernel.
    static func explaining(_ error: any Error, runtimeLog: String) -> any Error {
        let known = error as? ContainerError
        // These errors quote the job, whose text must not take a node out of service.
        guard error is SystemError || known.map({ nodeCodes.contains($0.code) }) == true else { return error }
        let log = (try? FileSystem.readText(runtimeLog, limit: 1 << 20)) ?? ""
        // runc's last message is often only a consequence of one that its first stage has logged.
        let stages = log.split(separator: "\n").filter { $0.contains("\"msg\":\"nsexec") }.map(String.init)
        return Self.error(in: (stages + ["\(error)", known?.details ?? ""]).joined(separator: "\n")) ?? error
    }

    private static let nodeCodes: Set<ContainerError.Code> = [.diskFull, .runtimeFailed, .restoreFailed]
}

extension RuntimeSpecification.Process {
    /// Limits queued signals and POSIX message queues, which all containers share, unless the job sets these limits.
    ///
    /// The values depend on the node, so they are not part of the specification that a checkpoint keeps.
    mutating func addSharedLimits() {
        guard Privileges.current.isRoot else { return }
        for (name, most) in [(Ulimit.Name.sigpending, UInt64(32768)), (.msgqueue, 819_200)] {
            let value = Int64(KernelQuotas.share(ofResource: name.number, most: most))
            let limit = Rlimit(Ulimit(name, soft: value, hard: value))
            if rlimits?.contains(where: { $0.type == limit.type }) != true { rlimits = (rlimits ?? []) + [limit] }
        }
    }
}
