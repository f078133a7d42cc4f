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
        discussion: "The job runs on, unless --stop suspends it; 'job restore' continues it. JSON: JobCheckpointReply."
    )

    @OptionGroup var job: JobArgument

    @Flag(help: "Suspend the job after the checkpoint.")
    var stop = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireJobCheckpointRequest()
        request.job = job.reference
        request.stop = stop
        let question = request
        try await options.withConnection(in: context) { connection in
            let reply = try await options.withProgress("taking a checkpoint of", job, on: connection, in: context) {
                try await connection.call(.jobCheckpoint, question)
            }
            try options.print(reply, in: context) { style in
                let checkpoint = reply.checkpoint
                let sizes = "\(style.bytes(checkpoint.rawBytes)) stored as \(style.bytes(checkpoint.storedBytes))"
                return [
                    "checkpoint \(checkpoint.generation) of \(job.job): frozen for \(style.length(checkpoint.frozenSeconds)), "
                        + "\(style.length(checkpoint.totalSeconds)) in all, \(sizes)"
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
        abstract: "Continue a job from a checkpoint.",
        discussion: """
            Work that was done after the checkpoint is done again. When something is in the way, such as a file that is missing, the job waits \
            for it with its checkpoint and tries again by itself; this command says what it is, and tries at once. JSON: JobRestoreReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Option(help: ArgumentHelp("The checkpoint. Default: the newest good one.", valueName: "number"))
    var generation: UInt32?

    @Flag(help: "Begin the job anew instead: all of its work is done again, and its checkpoints are deleted.")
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
        // An older agent, which knows of no beginning, refuses this number; 0 would have it go on from a checkpoint.
        request.generation = fromBeginning ? .max : generation ?? 0
        request.fromBeginning = fromBeginning
        let question = request
        try await options.withConnection(in: context) { connection in
            let reply = try await options.withProgress("restoring", job, on: connection, in: context) {
                try await connection.call(.jobRestore, question)
            }
            try options.print(reply, in: context) { style in
                // The message names the checkpoint.
                if !reply.message.isEmpty { return ["\(job.job): \(oneLine(reply.message))"] }
                guard reply.generation > 0 else { return ["\(job.job) runs from its beginning"] }
                return ["\(job.job) runs on from checkpoint \(reply.generation) after \(style.length(reply.seconds))"]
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
            --cpus pins the allocation, the vCPUs that the job is guaranteed when others want them too; --auto hands it back to the \
            policy. --cpu-limit is a ceiling that holds even on an idle node. --memory none lifts a limit that was set so; \
            that of the job's file, if there is one, holds again. JSON: JobResizeReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Option(help: ArgumentHelp("Pin the allocation to this many vCPUs.", valueName: "vcpus"), transform: parseVCPUs)
    var cpus: Double?

    @Flag(help: "Let the policy set the allocation again.")
    var auto = false

    @Option(
        help: ArgumentHelp(
            "Never let it use more than this many vCPUs; none removes the limit.",
            valueName: "vcpus|none"
        ),
        completion: .list(["none"]),
        transform: parseVCPULimit
    )
    var cpuLimit: VCPULimit?

    @Option(
        help: ArgumentHelp("Set the memory limit, such as 1GiB, or lift it.", valueName: "amount|none"),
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
        // Not as a validation, which would hide an option that was mistyped.
        if cpus == nil, !auto, cpuLimit == nil, memory == nil {
            throw CommandFailure(.usage, "nothing to change; give --cpus, --auto, --cpu-limit or --memory")
        }
        try await options.withConnection(in: context) { connection in
            var request = WireJobResizeRequest()
            request.job = job.reference
            if cpus != nil || auto { request.vcpus = cpus ?? 0 }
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
                let change = oneLine(
                    reply.change.isEmpty ? LegacyMessages.change(ofResize: reply.message) : reply.change
                )
                guard change.isEmpty else { return ["\(job.job) was resized: \(withoutStop(change))"] }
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
        abstract: "Move a running job to another node.",
        discussion: """
            The job goes on where it was: memory, open files and what it has written come along, and it stands still only while they do. When anything \
            fails on the way it runs on where it is. JSON: JobMigrateReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Option(
        help: ArgumentHelp("The node, or any node of this site. Default: where it fits best.", valueName: "node|site"),
        completion: nodeCompletion
    )
    var to = ""

    @Flag(help: "Return as soon as the move has begun; 'job show --watch' follows it.")
    var noWait = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireJobMigrateRequest()
        (request.job, request.to, request.noWait) = (job.reference, to, noWait)
        let question = request
        try await options.withConnection(in: context) { connection in
            let reply = try await options.withProgress("moving", job, on: connection, in: context) {
                try await connection.call(.jobMigrate, question)
            }
            try options.print(reply, in: context) { style in
                let way = "from \(printable(reply.from)) to \(printable(reply.to))"
                guard !noWait else {
                    return ["\(job.job) is on its way \(way); follow with 'godwit job show \(job.job) --watch'"]
                }
                let sizes = "\(style.bytes(reply.rawBytes)) sent as \(style.bytes(reply.sentBytes))"
                return [
                    "\(job.job) moved \(way): stood still for \(style.length(reply.downtimeSeconds)), "
                        + "\(style.length(reply.totalSeconds)) in all, \(sizes)"
                ]
            }
        }
        return .success
    }
}
