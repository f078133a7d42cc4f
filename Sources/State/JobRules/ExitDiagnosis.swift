package import JobModel

/// An explanation of a container's exit, for the job's owner.
package struct ExitDiagnosis: Sendable, Equatable {
    /// A message with the cause and the remedy, ending with a full stop.
    package var message: String

    /// Explains an exit of a job's container.
    package init(_ exit: ContainerExit, of record: JobRecord) {
        self.init(
            exit,
            specification: record.specification,
            memoryLimit: record.memoryLimit,
            logFile: record.logFile,
            hasSurvivedKill: record.result.oomKillReported != nil
        )
    }

    /// Explains an exit.
    package init(
        _ exit: ContainerExit,
        specification: JobSpecification,
        memoryLimit: ByteCount?,
        logFile: String? = nil,
        hasSurvivedKill: Bool = false
    ) {
        var program = specification.command.first.map { "'\($0)'" } ?? "The image's command"
        // An exit does not say whose it is, but the log does.
        if specification.extraContainers.contains(where: { $0.role == .initial }) { program += " or an init container" }
        let file = logFile ?? specification.logFile(ofTask: nil)
        let ownLog = "see `godwit job logs \(specification.name)`"
        let logs = file.map { "see \($0)" } ?? ownLog
        let victim = hasSurvivedKill || specification.givenFailOnOOM == true ? "a process of the job" : "it"
        switch exit {
        case .exited(let code) where specification.build != nil:
            message = "The build failed with exit code \(code); \(ownLog)."
        case .exited(125) where file != nil:
            message = "It ended with exit code 125; \(logs). If that file could not be opened, \(ownLog)."
        case .exited(let code) where file != nil:
            // The message omits the command's name: in a job that logs to a file, the command is only a launcher for
            // the user's program.
            message = "It ended with exit code \(code); its own messages say why, \(logs)."
        case .exited(let code):
            message = "\(program) ended with exit code \(code)\(Self.meaning(ofExitCode: code, logs))."
        case .signalled(let number, true) where specification.resources.maxMemory != nil:
            let limit = specification.resources.hardMemoryLimit(for: memoryLimit) ?? .zero
            message =
                "The kernel killed \(victim) with \(Self.name(ofSignal: number)) (OOM) "
                + "because it needed more than \(limit), or more than its node had. "
                + "Raise `resources.maxMemory`, use a larger node, or make the program use less."
        case .signalled(let number, true):
            let limit = memoryLimit.map { "its memory limit of \($0)" } ?? "the memory of the node that is not reserved"
            let remedy =
                memoryLimit == nil
                ? "Reserve what it needs with `resources.memory`."
                : "Raise `resources.memory`, or make the program use less."
            message =
                "The kernel killed \(victim) with \(Self.name(ofSignal: number)) (OOM) "
                + "because it needed more than \(limit). \(remedy)"
        case .signalled(let number, false):
            message = "It was ended by \(Self.name(ofSignal: number))\(Self.meaning(ofSignal: number, logs))."
        case .notStarted(let reason):
            let text = reason.isEmpty ? "no reason is known" : reason
            let summary = specification.execution.startFailureSummary
            message = "\(summary): \(text)" + (text.hasSuffix(".") ? "" : ".")
        case .fenced:
            message =
                "Its node had lost contact with the cluster for longer than `cluster.partitionTimeout` and ended it, so that it "
                + "cannot run twice."
        case .shutdown:
            message = "It was stopped because its node shut down."
        case .volumeFull(let name, let used, let quota):
            message =
                "It was killed because volume '\(name)' grew to \(used), beyond its quota of \(quota). Delete files "
                + "with another job, or raise the quota with `godwit volume resize`."
        case .outOfDisk(_, _, let fileCount?):
            message =
                "It was killed because its node's disk was nearly out of inodes, and it had created \(fileCount) files. "
                + "Make the program write fewer files."
        case .outOfDisk(let used, let limit?, nil):
            message =
                "It was killed because its files and log took \(used), more than its limit of \(limit). Raise "
                + "`resources.disk`, or make the program write less."
        case .outOfDisk(let used, nil, nil):
            message =
                "It was killed because its node's disk was nearly full, and its files and log took \(used). Reserve "
                + "space with `resources.disk`, or make the program write less."
        case .outOfGPUMemory(let used, let limit):
            message =
                "It was killed because it used \(used) of GPU memory, more than its share of \(limit). Raise "
                + "`resources.gpus.memory`, or make the program use less."
        case .lost:
            message =
                "Its container was lost: the machine, its disk or the container's supervisor failed, or the rest of its memory "
                + "could not be loaded."
        }
    }

    /// Whether something outside the job ended the container, so that `checkpoint.recovery` applies instead of retries.
    ///
    /// A SIGKILL that is not an OOM kill counts as external.
    package static func isLoss(_ exit: ContainerExit) -> Bool {
        switch exit {
        case .fenced, .lost, .shutdown, .signalled(number: SignalName.kill, isOutOfMemory: false): true
        case .exited, .signalled, .notStarted, .outOfDisk, .volumeFull, .outOfGPUMemory: false
        }
    }

    /// The name of a Linux signal (signal(7)): `SIGKILL`, `SIGRTMIN+3`; numbers without a name are printed as they are.
    package static func name(ofSignal number: Int32) -> String {
        if let name = names[number] { return "SIG\(name)" }
        let realTime = SignalName.realTime
        return realTime.contains(number) ? "SIGRTMIN+\(number - realTime.lowerBound)" : "signal \(number)"
    }

    // Linux numbers for x86-64 and arm64.
    private static let names: [Int32: String] = [
        1: "HUP", 2: "INT", 3: "QUIT", 4: "ILL", 5: "TRAP", 6: "ABRT", 7: "BUS", 8: "FPE", 9: "KILL", 10: "USR1",
        11: "SEGV", 12: "USR2", 13: "PIPE", 14: "ALRM", 15: "TERM", 16: "STKFLT", 17: "CHLD", 18: "CONT", 19: "STOP",
        20: "TSTP", 21: "TTIN", 22: "TTOU", 23: "URG", 24: "XCPU", 25: "XFSZ", 26: "VTALRM", 27: "PROF", 28: "WINCH",
        29: "IO", 30: "PWR", 31: "SYS",
    ]

    private static func meaning(ofSignal number: Int32, _ logs: String) -> String {
        switch names[number] {
        case "ILL": ": it ran an instruction that this CPU does not have; build it for this CPU"
        case "ABRT": ": the program aborted; its own messages say why, \(logs)"
        case "BUS", "SEGV": ": invalid memory access, a bug in the program; \(logs)"
        case "FPE": ": it divided by zero or overflowed, a bug in the program"
        case "KILL":
            ": not by Godwit, but by the job itself, by somebody on the node, or because that ran out of memory"
        case "TERM": ": the job itself, or somebody outside it, asked it to end"
        case "XCPU": ": it used up an rlimit for CPU time"
        case "XFSZ": ": it wrote a file larger than its rlimit"
        case "SYS": ": it used a system call that the container may not use"
        default: ""
        }
    }

    /// Explains the exit codes that have a conventional meaning in shells and container runtimes.
    private static func meaning(ofExitCode code: Int32, _ logs: String) -> String {
        switch code {
        case 126:
            ": the command is there but cannot be executed; check its permissions and its `#!` line, "
                + "and that no script has Windows line endings"
        case 127:
            ": the command, or a loader or library that it needs, was not found; check `command` and the image, "
                + "and that no script has Windows line endings"
        case 129...192: ": a process in it was ended by \(name(ofSignal: code - 128))"
        default: "; its own messages say why, \(logs)"
        }
    }
}

/// OOM kills of a job's processes that did not end its main program.
package struct OOMKills: Sendable, Equatable {
    /// The number of killed processes; at least one.
    package var killedCount: UInt64
    /// The node that had no memory left; nil when the job had reached its own limit.
    package var node: NodeID?
    package var memoryLimit: ByteCount?

    package init(killedCount: UInt64, node: NodeID?, memoryLimit: ByteCount?) {
        self.killedCount = killedCount
        self.node = node
        self.memoryLimit = memoryLimit
    }

    /// A message with the cause and the remedy, ending with a full stop.
    package var message: String {
        if let node {
            let victims = killedCount == 1 ? "one of the job's processes" : "\(killedCount) of the job's processes"
            return
                "Node \(node) ran out of memory, so the kernel killed \(victims). Run fewer jobs there, or give them limits with "
                + "`resources.memory`."
        }
        let subject = killedCount == 1 ? "One of its processes was" : "\(killedCount) of its processes were"
        let limit = memoryLimit.map { "its memory limit of \($0)" } ?? "the memory that it may use"
        return "\(subject) killed because the job needed more than \(limit), so its result may be incomplete. Raise "
            + "`resources.memory`, or make the program use less."
    }
}
