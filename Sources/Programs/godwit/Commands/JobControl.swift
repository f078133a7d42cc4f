import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf
import Transport

/// The jobs that a command acts on.
struct JobSelection: ParsableArguments {
    @Argument(
        help: ArgumentHelp(
            "Job names, numbers or ids. Default: all jobs that match the options and that you may control.",
            valueName: "job"
        ),
        completion: jobCompletion
    )
    var jobs: [String] = []

    @Option(
        help: ArgumentHelp("Only jobs with this label; may be repeated.", valueName: "key=text"),
        transform: parseLabel
    )
    var label: [Label] = []

    @Option(help: ArgumentHelp("Only jobs in this state, also held or paused; may be repeated.", valueName: "state"))
    var state: [String] = []

    @Option(help: ArgumentHelp("Only jobs of this user.", valueName: "name"))
    var user: String?

    func validate() throws {
        if user == "" { throw ValidationError("--user is empty") }
        if label.byKey.count < label.count { throw ValidationError("each --label key may be given only once") }
        if jobs.isEmpty, label.isEmpty, state.isEmpty, user == nil {
            throw ValidationError("name jobs, or choose them with --label, --state or --user")
        }
    }

    func request(_ verb: String) -> WireJobSteerRequest {
        .with {
            $0.verb = verb
            $0.jobs = jobs
            $0.labels = label.byKey
            $0.states = state
            $0.user = user ?? ""
        }
    }
}

/// `godwit job hold`.
struct JobHold: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "hold",
        abstract: "Keep waiting jobs from starting.",
        discussion: """
            A held array, schedule or workflow starts nothing new; its running jobs continue. JSON: JobSteerReply.
            """
    )

    @OptionGroup var jobs: JobSelection

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.controlJobs(jobs.request("hold"), "held", in: context)
    }
}

/// `godwit job release`.
struct JobRelease: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "release",
        abstract: "Let held jobs start.",
        discussion: """
            Only an administrator can release a job that an administrator held. JSON: JobSteerReply.
            """
    )

    @OptionGroup var jobs: JobSelection

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.controlJobs(jobs.request("release"), "released", in: context)
    }
}

/// `godwit job pause`.
struct JobPause: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "pause",
        abstract: "Freeze running jobs on their nodes.",
        discussion: """
            Paused jobs keep their memory and GPUs. Paused time does not count towards `timeLimit`, but deadlines are \
            not extended. To free the node, use 'godwit job checkpoint --stop' instead. JSON: JobSteerReply.
            """
    )

    @OptionGroup var jobs: JobSelection

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.controlJobs(jobs.request("pause"), "paused", in: context)
    }
}

/// `godwit job resume`.
struct JobResume: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "resume",
        abstract: "Resume paused jobs.",
        discussion: """
            Only an administrator can resume a job that an administrator paused. JSON: JobSteerReply.
            """
    )

    @OptionGroup var jobs: JobSelection

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.controlJobs(jobs.request("resume"), "resumed", in: context)
    }
}

/// `godwit job update`.
struct JobUpdate: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "update",
        abstract: "Change the deadline, priority, time limit or other settings.",
        discussion: """
            A new deadline, CPU time or run time must pass admission control. 'none' resets any other setting. A running \
            job keeps its account, queue and reservation, and only an administrator can extend its time limit. \
            'godwit job resize' changes CPU and memory. JSON: JobSteerReply.
            """
    )

    @OptionGroup var jobs: JobSelection

    @Option(parsing: .unconditional, help: ArgumentHelp("-1000 to 1000; higher ones start first.", valueName: "number"))
    var priority: Int32?

    @Option(
        help: ArgumentHelp(
            "The maximum number of array tasks that run at once; running tasks are not stopped.",
            valueName: "number"
        ),
        transform: { text in
            guard let limit = text == "none" ? 0 : UInt32(text), text == "none" || limit > 0 else {
                throw ValidationError("write a number from 1, or none; 'godwit job hold' stops further starts")
            }
            return limit
        }
    )
    var atOnce: UInt32?

    @Option(help: ArgumentHelp("The new account.", valueName: "name"))
    var account: String?

    @Option(help: ArgumentHelp("The new queue.", valueName: "name"))
    var queue: String?

    @Option(help: ArgumentHelp("The new reservation.", valueName: "name"))
    var reservation: String?

    @Option(
        help: ArgumentHelp("The new time limit, counted from the job's start.", valueName: "duration"),
        transform: Limit.seconds
    )
    var timeLimit: Double?

    @Option(help: ArgumentHelp("The new deadline: 6h from now, 07:00, or a date and time.", valueName: "time"))
    var deadline: String?

    @Option(
        help: ArgumentHelp("The total CPU time of the job or task.", valueName: "duration"),
        transform: parseDuration
    )
    var cpuTime: Duration?

    @Option(help: ArgumentHelp("The new `objective.runTime`.", valueName: "duration"), transform: parseDuration)
    var runTime: Duration?

    @Flag(help: "Accept a deadline that cannot be guaranteed.")
    var allowInfeasible = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = jobs.request("update")
        func name(_ text: String) -> String { text == "none" ? "" : text }
        if let priority { request.priority = priority }
        if let atOnce { request.atOnce = atOnce }
        if let account { request.account = name(account) }
        if let queue { request.queue = name(queue) }
        if let reservation { request.reservation = name(reservation) }
        if let timeLimit { request.longestRunSeconds = timeLimit }
        if let deadline {
            request.deadline = deadline
            request.utcOffsetMinutes = Int32(context.calendar.offsetMinutes(atDeadline: deadline, now: context.now()))
        }
        if let cpuTime { request.cpuSeconds = cpuTime.inSeconds }
        if let runTime { request.runSeconds = runTime.inSeconds }
        request.allowInfeasible = allowInfeasible
        do {
            return try await options.controlJobs(request, "updated", in: context)
        } catch let failure as any AgentFailure where failure.rpcFailure.reason.code == .infeasible {
            var refused = CommandFailure(failure.rpcFailure.wire)
            refused.status = .refused
            throw refused
        }
    }
}

extension ClusterOptions {
    func controlJobs(
        _ request: WireJobSteerRequest,
        _ pastVerb: String,
        in context: CommandContext
    ) async throws -> ExitStatus {
        let reply = try await withConnection(in: context) { try await $0.call(.jobSteer, request) }
        try print(reply, in: context) { $0.controlResult(reply, pastVerb) }
        return reply.refusedCount > 0 ? .failure : reply.pending.isEmpty ? .success : .timedOut
    }
}
