import Reports
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit queue`.
struct QueueGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "queue",
        abstract: "Bind queues to nodes, and reserve nodes.",
        subcommands: [QueueList.self, QueueSet.self, QueueRemove.self, QueueReserve.self, QueueUnreserve.self]
    )
}

/// `godwit queue list`.
struct QueueList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List queues and reservations.",
        discussion: """
            'godwit job list' shows the jobs that wait. JSON: SharesReply.
            """
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.ask(.sharesShow, WireSharesShowRequest(), in: context) { $0.queues($1) }
    }
}

/// `godwit queue set`.
struct QueueSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Make or change a queue.",
        discussion: """
            Its jobs run on the nodes that have all its labels; 'godwit node label' gives them. Needs the right \
            admin. JSON: SharesReply.
            """
    )

    @Argument(help: "The queue.")
    var name: String

    @Option(
        help: ArgumentHelp("What its nodes must have; may be repeated.", valueName: "key=text"),
        transform: parseLabel
    )
    var label: [Label] = []

    @Option(help: ArgumentHelp("Take that back; may be repeated.", valueName: "key"))
    var removeLabel: [String] = []

    @Option(parsing: .unconditional, help: ArgumentHelp("Added to the priority of its jobs.", valueName: "number"))
    var priority: Int32?

    @Option(
        help: ArgumentHelp("The longest run of each new job, or 'none'.", valueName: "duration"),
        transform: Limit.seconds
    )
    var timeLimit: Double?

    @Option(help: ArgumentHelp("Only for such accounts; may be repeated.", valueName: "name"))
    var addAccount: [String] = []

    @Option(help: ArgumentHelp("Take that back; without any it is for all.", valueName: "name"))
    var removeAccount: [String] = []

    @Flag(name: .customLong("default"), inversion: .prefixedNo, help: "It gets the new jobs that name no queue.")
    var isDefault: Bool?

    @Flag(inversion: .prefixedNo, help: "It takes jobs and starts none.")
    var stopped: Bool?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireQueueSetRequest()
        (request.queue.name, request.queue.labels, request.queue.accounts) = (name, label.byKey, addAccount)
        (request.removeLabels, request.removeAccounts) = (removeLabel, removeAccount)
        if let priority { request.queue.priority = priority }
        if let timeLimit { request.queue.longestRunSeconds = timeLimit }
        if let isDefault { request.queue.isDefault = isDefault }
        if let stopped { request.queue.isStopped = stopped }
        return try await options.ask(.queueSet, request, in: context) { $0.queues($1) }
    }
}

/// `godwit queue remove`.
struct QueueRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a queue that no job uses.",
        discussion: """
            Needs the right admin. JSON: SharesReply.
            """
    )

    @Argument(help: "The queue.")
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireQueueSetRequest.with { ($0.queue.name, $0.remove) = (name, true) }
        return try await options.ask(.queueSet, request, in: context) { _, _ in ["queue \(name) is removed"] }
    }
}

/// `godwit queue reserve`.
struct QueueReserve: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "reserve",
        abstract: "Keep nodes free for a time, for accounts or for maintenance.",
        discussion: """
            Whole nodes, unless --cpus, --memory or --gpus say how much of each. Jobs use it with `reservation: \
            NAME`. It replaces a reservation of the same name. Needs the right admin. JSON: SharesReply.
            """
    )

    @Argument(help: "What to call the reservation.")
    var name: String

    @Option(help: ArgumentHelp("This node; may be repeated.", valueName: "name"))
    var node: [String] = []

    @Option(help: ArgumentHelp("The nodes that have such labels now.", valueName: "key=text"), transform: parseLabel)
    var label: [Label] = []

    @Flag(help: "All nodes.")
    var all = false

    @Option(
        help: ArgumentHelp("In how long (2h), or when (2027-01-09T08:00). Default: now.", valueName: "time"),
        transform: QueueReserve.moment
    )
    var from: PastMoment?

    @Option(
        name: .customLong("for"),
        help: ArgumentHelp("For how long.", valueName: "duration"),
        transform: parseDuration
    )
    var length: Duration

    @Option(help: ArgumentHelp("Whose jobs may use it; may be repeated. Default: maintenance.", valueName: "name"))
    var account: [String] = []

    @Option(help: ArgumentHelp("So many vCPUs of each node.", valueName: "vcpus"), transform: parseVCPUs)
    var cpus: Double?

    @Option(help: ArgumentHelp("So much memory of each node.", valueName: "amount"), transform: parseMemory)
    var memory: ByteCount?

    @Option(help: ArgumentHelp("So many GPUs of each node.", valueName: "count"))
    var gpus: UInt16?

    @Flag(help: "Although a deadline that was admitted needs the nodes.")
    var force = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    private static func moment(_ text: String) throws -> PastMoment {
        if let moment = try? PastMoment(text) { return moment }
        throw ArgumentProblem(description: "write in how long (2h), a day (2027-01-09), or a time (2027-01-09T08:00)")
    }

    func validate() throws {
        if node.isEmpty, label.isEmpty, !all { throw ValidationError("say which nodes: --node, --label or --all") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var wanted = WireReservation()
        (wanted.name, wanted.nodes, wanted.accounts) = (name, node, account)
        // A length of time counts forwards here.
        let start =
            if case .ago(let wait) = from { context.now() + wait.inSeconds } else {
                from?.seconds(in: context) ?? context.now()
            }
        (wanted.startUnixSeconds, wanted.endUnixSeconds) = (start, start + length.inSeconds)
        if let cpus { wanted.each.vcpus = cpus }
        if let memory { wanted.each.memoryBytes = Double(memory.rawValue) }
        if let gpus { wanted.each.gpus = Double(gpus) }
        var request = WireQueueReserveRequest()
        (request.reservation, request.force) = (wanted, force)
        (request.labels, request.allNodes) = (label.byKey, all || !label.isEmpty)
        return try await options.ask(.queueReserve, request, in: context) { $0.reservationTable($1.reservations) }
    }
}

/// `godwit queue unreserve`.
struct QueueUnreserve: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "unreserve",
        abstract: "End a reservation.",
        discussion: """
            Jobs that name it go on as any others. Needs the right admin. JSON: SharesReply.
            """
    )

    @Argument(help: "The reservation.")
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireQueueReserveRequest.with { ($0.reservation.name, $0.remove) = (name, true) }
        return try await options.ask(.queueReserve, request, in: context) { _, _ in
            ["reservation \(name) is ended"]
        }
    }
}

/// `godwit node label`.
struct NodeLabel: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "label",
        abstract: "Give a node labels, or take them.",
        discussion: """
            `constraints.labels` of jobs and queues ask for them; 'godwit node show' lists them. Jobs that run stay. \
            Needs the right admin. JSON: NodeLabelReply.
            """
    )

    @Argument(help: "The node.", completion: nodeCompletion)
    var node: String

    @Argument(help: ArgumentHelp("key=text gives one, key- takes it.", valueName: "label"))
    var labels: [String]

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws { _ = try request() }

    private func request() throws -> WireNodeLabelRequest {
        var request = WireNodeLabelRequest.with { $0.node = node }
        for text in labels {
            if let label = try? parseLabel(text) {
                request.labels[label.key] = label.value
            } else if text.hasSuffix("-") {
                request.removeLabels.append(String(text.dropLast()))
            } else {
                throw ValidationError("'\(text)' is no label: write disk=ssd to give one, disk- to take it")
            }
        }
        return request
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.ask(.nodeLabel, request(), in: context) { style, reply in
            ["\(node) has \(reply.labels.isEmpty ? "no labels" : printable(style.labels(reply.labels)))"]
        }
    }
}
