import Reports
import JobClient
import ArgumentParser
import ClusterModel
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit service`.
struct ServiceGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "service",
        abstract: "Keep programs running, update them without losing requests, and scale them.",
        discussion:
            """
            Instances are jobs named NAME[N], so 'godwit job exec' works on them. Each command also takes a stack, \
            which is a group of services from one file. See using/services.md and using/stacks.md in the manual.
            """,
        subcommands: [
            ServiceApply.self, ServicePlan.self, ServiceList.self, ServiceShow.self, ServiceLogs.self,
            ServiceExplain.self, ServiceScale.self, ServiceRestart.self, ServiceHistory.self, ServiceRollback.self,
            ServicePromote.self, ServiceRemove.self,
        ]
    )
}

/// The service that a command is about.
struct ServiceArgument: ParsableArguments {
    @Argument(help: ArgumentHelp("The name or ID of a service or stack.", valueName: "service"))
    var service: String
}

/// The options of `service apply` and `service plan` for a stack.
struct StackOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The name of the stack, instead of the file's or its project's.", valueName: "name"))
    var stack: String?

    @Flag(help: "Remove the stack's services that are not in the file.")
    var prune = false

    func validate() throws {
        guard let stack, !isDNSLabel(stack) else { return }
        throw ValidationError("A stack's name has 1 to 63 of a-z, 0-9 and -, with no hyphen first or last")
    }
}

extension ClusterOptions {
    /// Fetches a service by name or ID.
    func service(_ reference: String, in context: CommandContext) async throws -> WireServiceReply {
        try await withConnection(in: context) { try await $0.call(.serviceShow, .with { $0.service = reference }) }
    }
}

/// `godwit service apply`.
struct ServiceApply: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "apply",
        abstract: "Create a service or stack, or update it to a new version.",
        discussion: """
            For the file format, see: godwit help job-file. A file that changes nothing creates no version. An image \
            in a registry is pinned to its current digest, and an image file is uploaded, so a new image is a change.

            Files of Marathon, Kubernetes, Nomad and Compose are accepted too. A stack is applied as a whole or not at \
            all. JSON: one ServiceApplyReply for each service, and then one for the stack.

              godwit service apply shop.yaml --wait
              godwit service apply compose.yaml --stack staging
            """
    )

    @OptionGroup var definition: DefinitionArgument
    @OptionGroup var accepted: AcceptedDifferences
    @OptionGroup var stack: StackOptions

    @Flag(help: "Accept the service even if a path is missing or the image's digest cannot be found.")
    var allowInfeasible = false

    @OptionGroup var waitOptions: ServiceWait
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let submission = SubmitOptions(options: options, accepted: accepted.all, allowInfeasible: allowInfeasible)
        // With `--wait`, JSON is printed only at the end, so that it shows each service's final state.
        let printsAtOnce = !waitOptions.wait || options.outputOptions.output == .table
        var replies: [WireServiceApplyReply] = []
        try await submission.applyServices(definition.document, as: stack, isPlan: false, in: context) { reply in
            replies.append(reply)
            if printsAtOnce { try options.print(reply, in: context) { $0.serviceApplied(reply, isPlan: false) } }
        }
        guard waitOptions.wait else { return .success }
        var status = ExitStatus.success
        let start = context.now()
        // The services of a stack take turns, so only the stack is waited for.
        let members = replies.last?.service.isStack == true ? Array(replies.dropLast()) : []
        for var reply in replies.dropFirst(members.count) {
            reply.service = try await waitOptions.waitForChange(
                reply.service,
                to: reply.version,
                since: start,
                options: options,
                in: context
            )
            for var member in members {
                member.service = reply.service.services.first { $0.id == member.service.id } ?? member.service
                try options.print(member, in: context) { [$0.serviceLine(member.service)] }
            }
            let failure = ServiceWait.failure(of: reply.service, version: reply.version)
            try options.print(reply, in: context) { failure == nil ? [$0.serviceLine(reply.service)] : [] }
            failure?.report(in: context)
            status = failure?.status ?? status
        }
        return status
    }
}

/// `godwit service plan`.
struct ServicePlan: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "plan",
        abstract: "Check a service file and show what applying it would change.",
        discussion: "Nothing is uploaded or changed. JSON: one ServiceApplyReply for each service, and one for a stack."
    )

    @OptionGroup var definition: DefinitionArgument
    @OptionGroup var accepted: AcceptedDifferences
    @OptionGroup var stack: StackOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let submission = SubmitOptions(options: options, accepted: accepted.all)
        try await submission.applyServices(definition.document, as: stack, isPlan: true, in: context) { reply in
            try options.print(reply, in: context) { $0.serviceApplied(reply, isPlan: true) }
        }
        return .success
    }
}

/// `godwit service list`.
struct ServiceList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the services and stacks.",
        discussion: "JSON: ServiceListReply."
    )

    @OptionGroup var watch: WatchOptions
    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watch.period, in: context) {
            try await $0.call(.serviceList)
        } table: {
            $1.serviceTable($0.services) + $1.stackTable($0.stacks)
        } names: {
            ($0.services + $0.stacks).map(\.name)
        }
        return .success
    }
}

/// `godwit service show`.
struct ServiceShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show a service with its instances and its recent load.",
        discussion: "JSON: ServiceReply."
    )

    @OptionGroup var name: ServiceArgument
    @OptionGroup var watch: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watch.period, in: context) {
            try await $0.call(.serviceShow, .with { $0.service = name.service })
        } table: {
            $1.serviceDetails($0.service)
        }
        return .success
    }
}

/// `godwit service history`.
struct ServiceHistory: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "history",
        abstract: "List the versions of a service that are kept.",
        discussion: "JSON: ServiceReply."
    )

    @OptionGroup var name: ServiceArgument
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.service(name.service, in: context)
        try options.print(reply, in: context) { $0.versionTable(reply.service) }
        return .success
    }
}

/// `godwit service explain`.
struct ServiceExplain: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "explain",
        abstract: "Show why a service was updated, scaled or put to sleep, and what is wrong with it.",
        discussion: "For one instance, use 'godwit job explain'. JSON: JobExplainReply."
    )

    @OptionGroup var name: ServiceArgument

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp("Only the newest decisions, at most this many; 0 for all.", valueName: "count")
    )
    var limit: UInt32 = 0

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let service = try await options.service(name.service, in: context).service
        let request = WireJobExplainRequest.with {
            $0.job.nameOrID = service.id
            $0.limit = limit
        }
        let reply = try await options.withConnection(in: context) { try await $0.call(.jobExplain, request) }
        try options.print(reply, in: context) {
            $0.historyLines(reply, includesAll: true) + [""] + $0.serviceDiagnosis(service)
        }
        return .success
    }
}

/// `godwit service logs`.
struct ServiceLogs: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "logs",
        abstract: "Print the output of a service's instances.",
        discussion: """
            Each line begins with the name of its instance. --follow includes new instances, up to 64 at once. For an \
            instance that has ended, use 'godwit job logs'. JSON: one LogLine on each line, with the field job; with \
            --access, one AccessLogEntry.
            """
    )

    @OptionGroup var name: ServiceArgument
    @OptionGroup var logs: LogOptions

    @Flag(help: "Print the requests to the service's routes (the access log) instead.")
    var access = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let service = try await options.service(name.service, in: context).service
        let reader = logs.reader(options, in: context)
        if access {
            let accessLog = AccessLogReader(
                options: options,
                tail: logs.tail,
                follows: logs.follow,
                since: reader.since
            )
            return try await accessLog.print(service, in: context)
        }
        return try await GroupLogReader(reader: reader).print(Self.jobs(of: service), in: context) {
            Self.jobs(of: try await options.service(service.id, in: context).service)
        }
    }

    private static func jobs(of service: WireService) -> GroupLogReader.Jobs {
        GroupLogReader.Jobs(started: startedInstances(service), all: allJobs(of: service))
    }

    private static func startedInstances(_ service: WireService) -> [String] {
        service.steps.filter { !$0.node.isEmpty }.map(\.name) + service.services.flatMap(startedInstances)
            + service.instances.filter { $0.state != "queued" || $0.restarts > 0 }.map(\.name)
    }

    /// The names of a service's instances, or of all instances and steps of a stack.
    private static func allJobs(of service: WireService) -> [String] {
        service.steps.map(\.name) + (service.services + [service]).flatMap(\.instances).map(\.name)
    }
}
