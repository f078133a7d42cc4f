import Reports
import JobClient
import ArgumentParser
import ControlMessages
import JobModel
import Methods
import SwiftProtobuf

/// The help text of `godwit status` and `godwit cluster status`.
private let statusDiscussion = "Each problem is printed on one line, with its remedy. JSON: StatusReply."

/// `godwit status`.
struct StatusCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "status",
        abstract: "Show whether the cluster is healthy, and what to do if not.",
        discussion: statusDiscussion
    )

    @OptionGroup var status: StatusOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await status.run(options, in: context)
    }
}

/// `godwit cluster`.
struct ClusterGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Make a cluster from a file; inspect its members, voters and audit log.",
        subcommands: [
            ClusterPlan.self, ClusterCreate.self, ClusterUpgrade.self, ClusterSuspend.self, ClusterResume.self,
            ClusterDestroy.self, ClusterConvert.self,
            ClusterStatus.self, ClusterMembers.self, ClusterVoters.self, ClusterEvents.self, KeyringGroup.self,
            ClusterBackup.self, ClusterRestore.self, ClusterRecoveryKey.self, UnknownGroup.self,
        ]
    )
}

/// `godwit cluster status`.
struct ClusterStatus: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "status",
        abstract: "Show whether the cluster is healthy, and what to do if not; the same as 'godwit status'.",
        discussion: statusDiscussion
    )

    @OptionGroup var status: StatusOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await status.run(options, in: context)
    }
}

/// `godwit cluster members`.
struct ClusterMembers: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "members",
        abstract: "List the nodes with their replicated state, gossip status and Raft role.",
        discussion: """
            STATE comes from the replicated state. GOSSIP is the current view of the agent that answers, and HEARD the \
            time since it last heard from the node. JSON: ClusterMembersReply.
            """
    )

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.clusterMembers)
        } table: {
            $1.memberTable($0)
        }
        return .success
    }
}

/// `godwit cluster voters`.
struct ClusterVoters: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "voters",
        abstract: "Show the Raft leader, term, voters and replication progress.",
        discussion:
            "The leader promotes and replaces voters automatically, up to five. See operating/cluster.md in the "
            + "manual. JSON: ClusterVotersReply."
    )

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.clusterVoters)
        } table: {
            $1.consensus($0)
        }
        return .success
    }
}

/// `godwit cluster events`.
struct ClusterEvents: GodwitCommand {
    /// The most attempts to reconnect, one a second.
    private static let reconnectLimit = 120

    static let configuration = CommandConfiguration.ofCommand(
        commandName: "events",
        abstract: "Show the audit log and cluster events: requests, joins, departures and elections.",
        discussion: "Shows recent entries; 'godwit audit search' finds older ones. JSON: one ClusterEvent on each line."
    )

    @Flag(name: [.customShort("f"), .long], help: "Keep printing new events.")
    var follow = false

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp("Start with this many recent events.", valueName: "count")
    )
    var limit: UInt32 = 100

    @Option(help: ArgumentHelp("Only events about this node.", valueName: "name"), completion: nodeCompletion)
    var node: String?

    @Option(help: ArgumentHelp("Only requests of this user.", valueName: "name"))
    var user: String?

    @Option(help: ArgumentHelp("Only requests about jobs with this name, number or id.", valueName: "job"))
    var job: String?

    @Option(
        help: ArgumentHelp(
            "Only events since this time: 2h (ago), 2026-11-21, or 2026-11-21T09:00.",
            valueName: "time"
        ),
        transform: TimeArgument.init
    )
    var since: TimeArgument?

    @Option(help: ArgumentHelp("Only events up to this time.", valueName: "time"), transform: TimeArgument.init)
    var until: TimeArgument?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if limit == 0, !follow { throw ValidationError("--limit 0 without --follow would print nothing") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireClusterEventsRequest()
        request.limit = max(1, limit)
        request.follow = follow
        request.node = node ?? ""
        request.user = user ?? ""
        request.job = job ?? ""
        if let job, JobNumber(job) != nil {
            request.job = try await options.withConnection(in: context) {
                // If the lookup fails, keep the text: it may be the name of a job whose record has been deleted.
                (try? await $0.call(.jobShow, .with { $0.job.nameOrID = job }).job.id) ?? job
            }
        }
        request.sinceUnixSeconds = since?.seconds(in: context) ?? 0
        request.untilUnixSeconds = until?.seconds(in: context) ?? 0
        if follow { context.onInterrupt("") }
        let style = options.outputOptions.presentation(on: context.output, in: context)
        // After a reconnect, the agent sends recent events again. Recognize the duplicates by index, because event
        // timestamps come from the clocks of different nodes.
        var last: UInt64 = 0
        var wasAnswered = false
        var attempts = 0
        while true {
            do {
                let finalRequest = request
                try await options.withConnection(in: context) { connection in
                    try await connection.stream(.clusterEvents, finalRequest) { reply in
                        attempts = 0
                        // To an agent, a limit of 0 means the default. So one event was requested, and is skipped.
                        if limit == 0, !wasAnswered { last = reply.events.last?.index ?? 0 }
                        wasAnswered = true
                        for event in reply.events where event.index > last {
                            last = event.index
                            if options.outputOptions.output == .json {
                                try context.output.send(jsonText(event, isIndented: false))
                            } else {
                                try context.output.send(style.eventLine(event) + "\n")
                            }
                        }
                    }
                }
                return .success
            } catch let failure as CommandFailure where follow && failure.status == .unreachable && wasAnswered {
                if attempts == 0 {
                    context.diagnostics.write("godwit: \(oneLine(failure.message)); reconnecting\n")
                }
                guard attempts < Self.reconnectLimit else { throw failure }
                attempts += 1
                request.limit = 100
                try await context.sleep(.seconds(1))
            }
        }
    }
}

/// `godwit cluster keyring`.
struct KeyringGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keyring",
        abstract: "Manage the keys that encrypt gossip between agents.",
        subcommands: [KeyringList.self, KeyringRotate.self]
    )
}

/// `godwit cluster keyring list`.
struct KeyringList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the keys, without their secrets.",
        discussion: "JSON: KeyringListReply."
    )

    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) {
            try await $0.call(.keyringList)
        }
        try options.print(reply, in: context) {
            $0.keyTable(reply)
        } names: {
            reply.keys.map { String($0.id) }
        }
        return .success
    }
}

/// `godwit cluster keyring rotate`.
struct KeyringRotate: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "rotate",
        abstract: "Generate a new gossip key; the previous one still decrypts, and older ones are deleted.",
        discussion: "Requires the admin role. JSON: KeyringRotateReply."
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) {
            try await $0.call(.keyringRotate)
        }
        try options.print(reply, in: context) { _ in
            let message = oneLine(reply.message)
            return ["made key \(reply.id)" + (message.isEmpty ? "" : ": \(message)")]
        }
        return .success
    }
}
