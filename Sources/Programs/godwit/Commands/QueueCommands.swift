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
        abstract: "Manage queues (partitions) and reservations.",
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

    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.callAndPrint(.sharesShow, WireSharesShowRequest(), in: context) {
            $0.queues($1)
        } names: {
            $0.queues.map(\.name)
        }
    }
}

/// `godwit queue set`.
struct QueueSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Create or change a queue.",
        discussion: """
            Its jobs run on the nodes that have all its labels; set those with 'godwit node label'. Requires the admin \
            role. JSON: SharesReply.
            """
    )

    @Argument(help: "The queue.")
    var name: String

    @Option(
        help: ArgumentHelp("A label that the queue's nodes must have; may be repeated.", valueName: "key=text"),
        transform: parseLabel
    )
    var label: [Label] = []

    @Option(help: ArgumentHelp("Remove a required label; may be repeated.", valueName: "key"))
    var removeLabel: [String] = []

    @Option(parsing: .unconditional, help: ArgumentHelp("Added to the priority of its jobs.", valueName: "number"))
    var priority: Int32?

    @Option(
        help: ArgumentHelp("Maximum time limit of new jobs, or 'none'.", valueName: "duration"),
        transform: Limit.seconds
    )
    var timeLimit: Double?

    @Option(help: ArgumentHelp("Allow this account to use the queue; may be repeated.", valueName: "name"))
    var addAccount: [String] = []

    @Option(help: ArgumentHelp("Remove an allowed account; a queue without any is open to all.", valueName: "name"))
    var removeAccount: [String] = []

    @Flag(name: .customLong("default"), inversion: .prefixedNo, help: "Use this queue for jobs that name none.")
    var isDefault: Bool?

    @Flag(inversion: .prefixedNo, help: "Accept jobs, but do not start them.")
    var stopped: Bool?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireQueueSetRequest()
        request.queue.name = name
        request.queue.labels = label.byKey
        request.queue.accounts = addAccount
        request.removeLabels = removeLabel
        request.removeAccounts = removeAccount
        if let priority { request.queue.priority = priority }
        if let timeLimit { request.queue.longestRunSeconds = timeLimit }
        if let isDefault { request.queue.isDefault = isDefault }
        if let stopped { request.queue.isStopped = stopped }
        return try await options.callAndPrint(.queueSet, request, in: context, warnings: \.warnings) { $0.queues($1) }
    }
}

/// `godwit queue remove`.
struct QueueRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a queue that no job uses.",
        discussion: """
            Requires the admin role. JSON: SharesReply.
            """
    )

    @Argument(help: "The queue.")
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireQueueSetRequest.with {
            $0.queue.name = name
            $0.remove = true
        }
        return try await options.callAndPrint(.queueSet, request, in: context) { _, _ in ["queue \(name) is removed"] }
    }
}

/// `godwit queue reserve`.
struct QueueReserve: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "reserve",
        abstract: "Reserve nodes for accounts or for maintenance.",
        discussion: """
            Reserves whole nodes, unless --cpus, --memory or --gpus give an amount per node. Jobs use it with \
            `reservation: NAME`. It replaces a reservation of the same name. Requires the admin role. JSON: \
            SharesReply.
            """
    )

    @Argument(help: "The reservation's name.")
    var name: String

    @Option(help: ArgumentHelp("Reserve this node; may be repeated.", valueName: "name"))
    var node: [String] = []

    @Option(
        help: ArgumentHelp("Reserve the nodes that currently have this label.", valueName: "key=text"),
        transform: parseLabel
    )
    var label: [Label] = []

    @Flag(help: "Reserve all nodes.")
    var all = false

    @Option(
        help: ArgumentHelp("The start, as a delay (2h) or a time (2027-01-09T08:00). Default: now.", valueName: "time"),
        transform: QueueReserve.parseStart
    )
    var from: TimeArgument?

    @Option(
        name: .customLong("for"),
        help: ArgumentHelp("The duration.", valueName: "duration"),
        transform: parseDuration
    )
    var length: Duration

    @Option(
        help: ArgumentHelp(
            "An account whose jobs may use it; may be repeated. Default: none, for maintenance.",
            valueName: "name"
        )
    )
    var account: [String] = []

    @Option(help: ArgumentHelp("vCPUs to reserve on each node.", valueName: "vcpus"), transform: parseVCPUs)
    var cpus: Double?

    @Option(help: ArgumentHelp("Memory to reserve on each node.", valueName: "amount"), transform: parseMemory)
    var memory: ByteCount?

    @Option(help: ArgumentHelp("GPUs to reserve on each node.", valueName: "count"))
    var gpus: UInt16?

    @Flag(help: "Reserve even if an admitted deadline needs the nodes.")
    var force = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    private static func parseStart(_ text: String) throws -> TimeArgument {
        if let start = try? TimeArgument(text) { return start }
        throw ArgumentProblem(description: "write a delay (2h), a date (2027-01-09), or a time (2027-01-09T08:00)")
    }

    func validate() throws {
        if node.isEmpty, label.isEmpty, !all { throw ValidationError("select nodes with --node, --label or --all") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var reservation = WireReservation()
        reservation.name = name
        reservation.nodes = node
        reservation.accounts = account
        // `TimeArgument` parses "2h" as two hours ago, but here it means two hours from now.
        let start =
            if case .ago(let wait) = from { context.now() + wait.inSeconds } else {
                from?.seconds(in: context) ?? context.now()
            }
        reservation.startUnixSeconds = start
        reservation.endUnixSeconds = start + length.inSeconds
        if let cpus { reservation.each.vcpus = cpus }
        if let memory { reservation.each.memoryBytes = Double(memory.rawValue) }
        if let gpus { reservation.each.gpus = Double(gpus) }
        var request = WireQueueReserveRequest()
        request.reservation = reservation
        request.force = force
        request.labels = label.byKey
        request.allNodes = all || !label.isEmpty
        return try await options.callAndPrint(.queueReserve, request, in: context, warnings: \.warnings) {
            $0.reservationTable($1.reservations)
        }
    }
}

/// `godwit queue unreserve`.
struct QueueUnreserve: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "unreserve",
        abstract: "End a reservation.",
        discussion: """
            Jobs that name it continue as ordinary jobs. Requires the admin role. JSON: SharesReply.
            """
    )

    @Argument(help: "The reservation.")
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireQueueReserveRequest.with {
            $0.reservation.name = name
            $0.remove = true
        }
        return try await options.callAndPrint(.queueReserve, request, in: context) { _, _ in
            ["reservation \(name) is ended"]
        }
    }
}

/// `godwit node label`.
struct NodeLabel: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "label",
        abstract: "Add or remove node labels.",
        discussion: """
            Queues and a job's `constraints.labels` select nodes by label; 'godwit node show' lists them. Running jobs \
            are not affected. Requires the admin role. JSON: NodeLabelReply.
            """
    )

    @Argument(help: "The node.", completion: nodeCompletion)
    var node: String

    @Argument(help: ArgumentHelp("key=value sets a label, and key- removes it.", valueName: "label"))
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
                throw ValidationError("'\(text)' is not a label: write disk=ssd to set one, or disk- to remove it")
            }
        }
        return request
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = try request()
        let status = try await options.callAndPrint(.nodeLabel, request, in: context, warnings: \.warnings) {
            style,
            reply in
            ["\(node) has \(reply.labels.isEmpty ? "no labels" : printable(style.labels(reply.labels)))"]
        }
        if request.removeLabels.contains("ingress-keys") || request.labels["ingress-keys", default: "yes"] != "yes" {
            context.diagnostics.write(
                "godwit: warning: \(printable(node)) keeps the TLS keys of routes that it has received; if you distrust "
                    + "it, have the owners of HTTPS routes replace their certificates\n"
            )
        }
        return status
    }
}
