import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods

/// `godwit job checkpoint`.
struct JobCheckpoint: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "checkpoint",
        abstract: "Take a checkpoint of a running job.",
        discussion: "The job keeps running unless --stop suspends it; 'job restore' resumes a suspended job. JSON: "
            + "JobCheckpointReply."
    )

    @OptionGroup var job: JobArgument

    @Flag(help: "Suspend the job after the checkpoint.")
    var stop = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireJobCheckpointRequest()
        request.job = job.reference
        request.stop = stop
        let finalRequest = request
        try await options.withConnection(in: context) { connection in
            let reply = try await options.withProgress("taking a checkpoint of", job, on: connection, in: context) {
                try await connection.call(.jobCheckpoint, finalRequest)
            }
            try options.print(reply, in: context) { style in
                let checkpoint = reply.checkpoint
                let sizes = "\(style.bytes(checkpoint.rawBytes)) stored as \(style.bytes(checkpoint.storedBytes))"
                return [
                    "checkpoint \(checkpoint.generation) of \(job.job): "
                        + "frozen for \(style.durationText(checkpoint.frozenSeconds)), "
                        + "\(style.durationText(checkpoint.totalSeconds)) in all, \(sizes)"
                        + (stop ? "; the job is suspended, continue it with 'godwit job restore \(job.job)'" : "")
                ]
            }
        }
        return .success
    }
}

/// `godwit job restore`.
struct JobRestore: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "restore",
        abstract: "Resume a job from a checkpoint.",
        discussion: """
            Work done after the checkpoint is repeated. If something prevents the restore, such as a missing file, the \
            job keeps its checkpoint and retries automatically; this command retries immediately and reports the \
            cause. JSON: JobRestoreReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Option(help: ArgumentHelp("The checkpoint's generation. Default: the newest good one.", valueName: "number"))
    var generation: UInt32?

    @Flag(help: "Restart the job from the beginning instead. Its newest checkpoint goes to the trash.")
    var fromBeginning = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if generation == 0 { throw ValidationError("Generations count from 1; 'godwit job show' lists them") }
        if generation != nil, fromBeginning {
            throw ValidationError("Give --generation or --from-beginning, not both")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireJobRestoreRequest()
        request.job = job.reference
        request.generation = generation ?? 0
        request.fromBeginning = fromBeginning
        let finalRequest = request
        try await options.withConnection(in: context) { connection in
            let reply = try await options.withProgress("restoring", job, on: connection, in: context) {
                try await connection.call(.jobRestore, finalRequest)
            }
            try options.print(reply, in: context) { style in
                // The message names the checkpoint.
                if !reply.message.isEmpty { return ["\(job.job): \(oneLine(reply.message))"] }
                guard reply.generation > 0 else { return ["\(job.job) runs from its beginning"] }
                return [
                    "\(job.job) resumed from checkpoint \(reply.generation) after \(style.durationText(reply.seconds))"
                ]
            }
        }
        return .success
    }
}

/// `godwit job resize`.
struct JobResize: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "resize",
        abstract: "Change a running job's resources.",
        discussion: """
            --cpus pins the allocation: the vCPUs that the job is guaranteed under contention. --auto returns control \
            to the policy. --cpu-limit is a hard limit that applies even on an idle node. --memory none removes a \
            limit set by this command; the limit in the job file, if any, applies again. JSON: JobResizeReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Option(help: ArgumentHelp("Pin the allocation to this many vCPUs.", valueName: "vcpus"), transform: parseVCPUs)
    var cpus: Double?

    @Flag(help: "Let the policy set the allocation again.")
    var auto = false

    @Option(
        help: ArgumentHelp(
            "A hard limit in vCPUs; none removes it.",
            valueName: "vcpus|none"
        ),
        completion: .list(["none"]),
        transform: parseVCPULimit
    )
    var cpuLimit: VCPULimit?

    @Option(
        help: ArgumentHelp("The memory limit, such as 1GiB; none removes it.", valueName: "amount|none"),
        completion: .list(["none"]),
        transform: parseMemoryLimit
    )
    var memory: MemoryLimit?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if cpus != nil, auto {
            throw ValidationError("--cpus pins the allocation and --auto frees it; give one of them")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        // Checked here because an error from `validate()` would hide the error about a mistyped option.
        if cpus == nil, !auto, cpuLimit == nil, memory == nil {
            throw CommandFailure(.usage, "nothing to change; give --cpus, --auto, --cpu-limit or --memory")
        }
        try await options.withConnection(in: context) { connection in
            var request = WireJobResizeRequest()
            request.job = job.reference
            if cpus != nil || auto { request.vcpus = cpus ?? 0 }
            // In both limits, -1 removes the limit and 0 leaves it unchanged.
            switch cpuLimit {
            case .vcpus(let count): request.cpuLimitVcpus = count
            case .some(.none): request.cpuLimitVcpus = -1
            case nil: request.cpuLimitVcpus = 0
            }
            switch memory {
            case .amount(let amount): request.memoryBytes = amount.rawValue
            case .some(.none): request.memoryBytes = -1
            case nil: request.memoryBytes = 0
            }
            let reply = try await connection.call(.jobResize, request)
            try options.print(reply, in: context) { style in
                let change = oneLine(reply.change)
                guard change.isEmpty else { return ["\(job.job) was resized: \(withoutFinalPeriod(change))"] }
                return ["\(job.job) is allocated \(style.vcpus(reply.allocationVcpus)) vCPUs"]
            }
        }
        return .success
    }
}

/// `godwit job migrate`.
struct JobMigrate: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "migrate",
        abstract: "Migrate a running job to another node.",
        discussion: """
            Live migration transfers the job's memory, open files and written data. The job is frozen only for the \
            downtime that this command reports. If the migration fails before the job resumes, the job continues on \
            its old node. The job usually resumes before its memory has been copied (post-copy); after a failure \
            during that copy, it is recovered from its last checkpoint, as after a crash. See \
            using/migration.md in the manual. JSON: JobMigrateReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Option(
        help: ArgumentHelp("The destination node or site. Default: the node that fits best.", valueName: "node|site"),
        completion: nodeCompletion
    )
    var to = ""

    @Flag(name: .shortAndLong, help: "Return as soon as the migration has started; follow it with 'job show --watch'.")
    var detach = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireJobMigrateRequest()
        request.job = job.reference
        request.to = to
        request.noWait = detach
        let finalRequest = request
        try await options.withConnection(in: context) { connection in
            let reply = try await options.withProgress("moving", job, on: connection, in: context) {
                try await connection.call(.jobMigrate, finalRequest)
            }
            try options.print(reply, in: context) { style in
                let direction = "from \(printable(reply.from)) to \(printable(reply.to))"
                guard !detach else {
                    return ["\(job.job) is migrating \(direction); follow with 'godwit job show \(job.job) --watch'"]
                }
                let sizes = "\(style.bytes(reply.rawBytes)) sent as \(style.bytes(reply.sentBytes))"
                return [
                    "\(job.job) migrated \(direction): downtime \(style.durationText(reply.downtimeSeconds)), "
                        + "\(style.durationText(reply.totalSeconds)) in all, \(sizes)"
                ]
            }
        }
        return .success
    }
}
