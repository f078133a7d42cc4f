import ArgumentParser
import ControlMessages
import FunctionMessages
import JobClient
import JobModel
import Methods
import Reports
import SwiftProtobuf

/// `godwit function`.
struct FunctionGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "function",
        abstract: "Run a container for each file that arrives, or on request.",
        discussion:
            "Calls are jobs named NAME[N], so 'godwit job' works on them. See using/functions.md in the manual.",
        subcommands: [
            FunctionApply.self, FunctionPlan.self, FunctionList.self, FunctionShow.self, FunctionCallCommand.self,
            FunctionFetch.self, FunctionLogs.self, FunctionExplain.self, FunctionPause.self, FunctionResume.self,
            FunctionRetry.self, FunctionRemove.self,
        ]
    )
}

/// The function that a command is about.
struct FunctionArgument: ParsableArguments {
    @Argument(help: ArgumentHelp("The function's name, OWNER/NAME, or ID.", valueName: "function"))
    var function: String

    /// Sends a change request and prints the reply, formatted by `text`.
    func change(
        _ action: String,
        calls: [String] = [],
        options: ClusterOptions,
        in context: CommandContext,
        text: (WireFunctionReply, Presentation) -> String = { $1.functionLine($0.function) }
    ) async throws -> ExitStatus {
        let request = WireFunctionChangeRequest.with {
            $0.function = function
            $0.action = action
            $0.calls = calls
        }
        let reply = try await options.withConnection(in: context) { try await $0.call(.functionChange, request) }
        try options.print(reply, in: context) { [text(reply, $0)] }
        if action == "remove", reply.function.runOn.contains(where: { $0 != "cluster" }) {
            context.warn(
                "If this function has run in AWS, a copy of its image stays there. An administrator can delete the "
                    + "images in `aws.repository`; those that are still needed are created again."
            )
        }
        return .success
    }
}

/// `godwit function apply`.
struct FunctionApply: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "apply",
        abstract: "Create or update a function.",
        discussion: """
            For the file format, see: godwit help job-file. New calls use the new file; files that were handled stay \
            handled unless the trigger gets another source. OSCAR's function definition files are accepted too. Several \
            functions in one file are applied in order. JSON: one FunctionApplyReply for each.

              godwit function apply classify.yaml
            """
    )

    @OptionGroup var definition: DefinitionArgument
    @OptionGroup var accepted: AcceptedDifferences

    @Flag(help: "Accept the function even if a path is missing or its source cannot be listed now.")
    var allowInfeasible = false

    @Flag(help: "Wait until the image is built, if the function follows a git branch. --timeout limits the wait.")
    var wait = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let submission = SubmitOptions(options: options, accepted: accepted.all, allowInfeasible: allowInfeasible)
        let functions = try await submission.applyFunctions(definition.document, isPlan: false, in: context)
        guard wait else { return .success }
        let start = context.now()
        for function in functions { try await waitForImage(of: function, since: start, in: context) }
        return .success
    }

    /// Polls a function until it has an image with its present build settings; any other function is ready at once.
    private func waitForImage(of first: WireFunction, since start: Double, in context: CommandContext) async throws {
        let request = WireFunctionShowRequest.with { $0.function = first.id }
        let remedy = "see 'godwit function show \(first.name)'"
        var delivery = first.delivery
        while delivery.isAwaited {
            if context.now() - start > options.timeout?.inSeconds ?? .infinity {
                throw CommandFailure(.timedOut, "function \(first.name) still waits for its image; \(remedy)")
            }
            try await context.sleep(.seconds(1))
            let reply = try await options.withConnection(in: context) { try await $0.call(.functionShow, request) }
            delivery = reply.function.delivery
            if delivery.isAwaited, delivery.state == "failed" {
                throw CommandFailure(.failure, "the image of function \(first.name) was not built; \(remedy)")
            }
        }
    }
}

/// `godwit function plan`.
struct FunctionPlan: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "plan",
        abstract: "Check a function file and show what applying it would do.",
        discussion: "Nothing is uploaded or changed. JSON: one FunctionApplyReply for each function."
    )

    @OptionGroup var definition: DefinitionArgument
    @OptionGroup var accepted: AcceptedDifferences
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let submission = SubmitOptions(options: options, accepted: accepted.all)
        try await submission.applyFunctions(definition.document, isPlan: true, in: context)
        return .success
    }
}

/// `godwit function list`.
struct FunctionList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the functions that you own or may call.",
        discussion: "JSON: FunctionListReply."
    )

    @OptionGroup var watch: WatchOptions
    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watch.period, in: context) {
            try await $0.call(.functionList)
        } table: {
            $1.functionTable($0.functions)
        } names: {
            $0.functions.map(\.name)
        }
        return .success
    }
}

/// `godwit function show`.
struct FunctionShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show a function with its trigger, its parameters and its newest calls.",
        discussion: "JSON: FunctionReply; with --limit or --failed, FunctionCallListReply."
    )

    @OptionGroup var name: FunctionArgument

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp("Only list calls: this many of the newest, at most 1000.", valueName: "count")
    )
    var limit: UInt32?

    @Flag(help: "Only list the failed calls.")
    var failed = false

    @OptionGroup var watch: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if let limit, !(1...1000).contains(limit) { throw ValidationError("--limit takes a number from 1 to 1000") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireFunctionCallListRequest.with {
            $0.function = name.function
            $0.onlyFailed = failed
            $0.limit = limit ?? (failed ? 1000 : 10)
        }
        guard limit == nil, !failed else {
            try await options.printRepeatedly(every: watch.period, in: context) {
                try await $0.call(.functionCallList, request)
            } table: {
                $1.callTable($0)
            }
            return .success
        }
        var list = WireFunctionCallListReply()
        try await options.printRepeatedly(every: watch.period, in: context) { agent -> WireFunctionReply in
            list = try await agent.call(.functionCallList, request)
            return try await agent.call(.functionShow, .with { $0.function = name.function })
        } table: { reply, style in
            style.functionDetails(reply.function) + [""] + style.callTable(list)
        }
        return .success
    }
}

/// `godwit function logs`.
struct FunctionLogs: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "logs",
        abstract: "Print the output of a function's newest calls.",
        discussion: """
            Each line begins with the name of its call. --follow includes new calls, up to 64 at once. For one call, \
            use: godwit job logs 'NAME[N]'. Callers of another user's function cannot read its logs. JSON: one LogLine \
            on each line, with the field job.
            """
    )

    @OptionGroup var name: FunctionArgument

    @Option(help: ArgumentHelp("How many of the newest calls, at most 1000.", valueName: "count"))
    var limit: UInt32 = 10

    @Flag(help: "Only the failed calls.")
    var failed = false

    @OptionGroup var logs: LogOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if !(1...1000).contains(limit) { throw ValidationError("--limit takes a number from 1 to 1000") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let (id, owner) = try await options.withConnection(in: context) { agent -> (String, String) in
            let function = try await agent.managedFunction(name.function)
            return (function.id, function.user == agent.user ? "" : "\(function.user)/")
        }
        let calls = try await startedCalls(of: id, prefix: owner, in: context)
        let older = Set(calls.dropLast(Int(limit)))
        let newest = Array(calls.suffix(Int(limit)))
        let reader = GroupLogReader(reader: logs.reader(options, in: context))
        return try await reader.print(GroupLogReader.Jobs(started: newest, all: newest), in: context) {
            let names = try await startedCalls(of: id, prefix: owner, in: context).filter { !older.contains($0) }
            return GroupLogReader.Jobs(started: names, all: names)
        }
    }

    /// The job names of the calls that can have output, oldest first.
    private func startedCalls(of function: String, prefix: String, in context: CommandContext) async throws -> [String]
    {
        let request = WireFunctionCallListRequest.with {
            $0.function = function
            $0.onlyFailed = failed
            $0.limit = 1000
        }
        let list = try await options.withConnection(in: context) { try await $0.call(.functionCallList, request) }
        return list.calls.filter { $0.attempts > 0 }.reversed().map { prefix + $0.name }
    }
}

/// `godwit function explain`.
struct FunctionExplain: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "explain",
        abstract: "Show a function's history, and why files have not been processed yet.",
        discussion: "For one call, use: godwit job explain 'NAME[N]'. JSON: JobExplainReply."
    )

    @OptionGroup var name: FunctionArgument

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp("Only the newest decisions, at most this many; 0 for all.", valueName: "count")
    )
    var limit: UInt32 = 0

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.withConnection(in: context) { agent in
            let function = try await agent.managedFunction(name.function)
            let request = WireJobExplainRequest.with {
                $0.job.nameOrID = function.id
                $0.limit = limit
            }
            let reply = try await agent.call(.jobExplain, request)
            try options.print(reply, in: context) {
                $0.historyLines(reply, includesAll: true) + [""] + $0.functionDiagnosis(function)
            }
        }
        return .success
    }
}

extension AgentConnection {
    /// Fetches a function, and throws unless the user may manage it.
    fileprivate func managedFunction(_ reference: String) async throws -> WireFunction {
        let function = try await call(.functionShow, .with { $0.function = reference }).function
        if function.mayManage { return function }
        let remedy = "'godwit function show \(reference)' lists your own calls"
        throw CommandFailure(.forbidden, "function \(function.name) belongs to \(function.user); \(remedy)")
    }
}

/// `godwit function pause`.
struct FunctionPause: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "pause",
        abstract: "Start no further calls of a function.",
        discussion: """
            Running calls finish, and direct calls are refused. Files that arrive meanwhile are processed after 'godwit \
            function resume'. JSON: FunctionReply.
            """
    )

    @OptionGroup var name: FunctionArgument
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await name.change("pause", options: options, in: context)
    }
}

/// `godwit function resume`.
struct FunctionResume: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "resume",
        abstract: "Let a paused function start calls again.",
        discussion: "JSON: FunctionReply."
    )

    @OptionGroup var name: FunctionArgument
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await name.change("resume", options: options, in: context)
    }
}

/// `godwit function retry`.
struct FunctionRetry: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "retry",
        abstract: "Run failed calls again, with the function's present file.",
        discussion: """
            Each becomes a new call, also one that another user made directly. 'godwit function show NAME --failed' \
            lists them. JSON: FunctionReply.

              godwit function retry classify
              godwit function retry classify 17 23 --discard
            """
    )

    @OptionGroup var name: FunctionArgument

    @Argument(help: ArgumentHelp("Numbers, names or IDs of calls. Default: all failed calls.", valueName: "call"))
    var calls: [String] = []

    @Flag(help: "Take them off the list instead. Their files stay unprocessed, and messages go to the trash.")
    var discard = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await name.change(discard ? "discard" : "retry", calls: calls, options: options, in: context) {
            guard $0.callCount > 0 else { return printable("function \($0.function.name) has no failed calls") }
            return "\(discard ? "discarded" : "retrying") \($1.count($0.callCount, "failed call"))"
        }
    }
}

/// `godwit function remove`.
struct FunctionRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Move a function to the trash, and cancel its calls.",
        discussion: """
            Inputs and results stay. For seven days, 'godwit trash restore' brings it back with the record of which files \
            were handled. A new function takes them for existing files. JSON: FunctionReply.
            """
    )

    @OptionGroup var name: FunctionArgument

    @OptionGroup var ignored: IgnoredYes

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await name.change("remove", options: options, in: context)
    }
}
