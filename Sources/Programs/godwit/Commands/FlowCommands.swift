import Reports
import JobClient
import ArgumentParser
import ControlMessages
import ForeignJobs
import JobModel
import Methods
import SwiftProtobuf

/// `godwit job restart`.
struct JobRestart: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "restart",
        abstract: "Run an ended job, task, array or workflow again.",
        discussion: """
            A job that has ended completely gets a new id and keeps its name and owner. In an array or workflow that \
            is still running, the parts that have ended run again. Workflow jobs that depend on a restarted job run \
            again too. 'sweep[5-10]' selects tasks.

            A job that did not complete keeps its last checkpoint for 7 days. With --from-checkpoint it continues from \
            there under its old id, and its mounted files are put back as they were then. JSON: JobRestartReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Flag(help: "Only the tasks or jobs that failed or were cancelled.")
    var failed = false

    @Flag(help: "Continue from the last checkpoint instead of the beginning.")
    var fromCheckpoint = false

    @Option(
        help: ArgumentHelp(
            "The time limit from the checkpoint on. The default is the job's limit again.",
            valueName: "duration"
        ),
        transform: Limit.seconds
    )
    var timeLimit: Double?

    @Option(help: ArgumentHelp("Continue with this much memory.", valueName: "amount"), transform: parseDockerMemory)
    var memory: ByteCount?

    @Option(help: ArgumentHelp("Continue with this much disk.", valueName: "amount"), transform: parseDockerMemory)
    var disk: ByteCount?

    @Option(
        help: ArgumentHelp(
            "Take `env` from this job file, because the archive does not keep its values.",
            valueName: "file"
        ),
        completion: .file()
    )
    var envFrom: String?

    @Flag(help: "Wait for the job; the exit status is 0 only if it completes.")
    var wait = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        guard fromCheckpoint || timeLimit == nil && memory == nil && disk == nil else {
            throw ValidationError(
                "--time-limit, --memory and --disk need --from-checkpoint; `godwit job edit` runs a job again with changes"
            )
        }
        guard !fromCheckpoint || envFrom == nil else {
            throw ValidationError("a checkpoint has the job's environment; leave out --env-from")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await fromCheckpoint ? continueJob(in: context) : restart(in: context)
        let what = fromCheckpoint ? "continues" : "was restarted"
        try options.print(reply, in: context) { [$0.message("\(reply.name) \(what). \(reply.message)")] }
        guard wait else { return .success }
        let note = "godwit: job \(reply.name) keeps running; follow it again with 'godwit job watch \(reply.id)'\n"
        return try await JobFollower(options: options, interruptNote: note).follow(reply.id, in: context)
    }

    private func continueJob(in context: CommandContext) async throws -> WireJobRestartReply {
        let request = WireJobContinueRequest.with {
            $0.job = job.reference
            if let timeLimit { $0.timeLimitSeconds = timeLimit }
            $0.memoryBytes = memory?.rawValue ?? 0
            $0.diskBytes = disk?.rawValue ?? 0
        }
        return try await options.withConnection(in: context) { try await $0.call(.jobContinue, request) }
    }

    private func restart(in context: CommandContext) async throws -> WireJobRestartReply {
        try await options.withJobFile(at: envFrom, outcome: "nothing was restarted", in: context) { file in
            let request = WireJobRestartRequest.with {
                $0.job = job.reference
                $0.onlyFailed = failed
                if let file { $0.document = file }
            }
            return try await options.withConnection(in: context) { try await $0.call(.jobRestart, request) }
        }
    }
}

/// `godwit job trigger`.
struct JobTrigger: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "trigger",
        abstract: "Start a run of a schedule now.",
        discussion: """
            The run gets the next number, and the scheduled runs keep their times. The schedule's `overlap` applies: \
            with `skip` the command is refused while a run has not ended. JSON: JobTriggerReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Flag(help: "Wait for the run; the exit status is 0 only if it completes.")
    var wait = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) {
            try await $0.call(.jobTrigger, .with { $0.job = job.reference })
        }
        try options.print(reply, in: context) { [$0.message("\(reply.name) was submitted. \(reply.message)")] }
        guard wait else { return .success }
        let note = "godwit: job \(reply.name) keeps running; follow it again with 'godwit job watch \(reply.id)'\n"
        return try await JobFollower(options: options, interruptNote: note).follow(reply.id, in: context)
    }
}

/// `godwit job graph`.
struct JobGraph: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "graph",
        abstract: "Draw the dependencies between jobs.",
        discussion: "Lines lead down from a job to those that run after it. JSON: JobGraphReply."
    )

    @Argument(help: "A workflow or a job.", completion: jobCompletion)
    var job: String?

    @Option(help: "Draw this job file instead, without submitting it.", completion: .file())
    var file: String?

    @Flag(help: "Print Graphviz DOT, for example for 'dot -Tsvg'.")
    var dot = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if (job == nil) == (file == nil) { throw ValidationError("Name either a job, or a job file with --file") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withJobFile(at: file, outcome: "there is nothing to draw", in: context) { file in
            let request = WireJobGraphRequest.with {
                if let file { $0.document = file } else { $0.job.nameOrID = job ?? "" }
            }
            return try await options.withConnection(in: context) { try await $0.call(.jobGraph, request) }
        }
        try options.print(reply, in: context) { dot ? reply.dotLines : $0.graphLines(reply) }
        if reply.isCut {
            context.diagnostics.write("godwit: only the nearest \(reply.jobs.count) jobs are drawn\n")
        }
        return .success
    }
}

extension ClusterOptions {
    /// Calls `sendRequest` with the loaded job file, or with nil if no file was given.
    fileprivate func withJobFile<Reply>(
        at file: String?,
        outcome: String,
        in context: CommandContext,
        _ sendRequest: (WireDocument?) async throws -> Reply
    ) async throws -> Reply {
        guard let file else { return try await sendRequest(nil) }
        return try await DocumentArgument.parse(["--", file])
            .send(
                outcome: outcome,
                accepting: Difference.allCases,
                attaching: .variables,
                options: self,
                in: context
            ) {
                try await sendRequest($0)
            }
    }
}
