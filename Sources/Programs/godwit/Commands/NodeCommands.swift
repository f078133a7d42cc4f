import Reports
import JobClient
import ArgumentParser
import ControlMessages
import Methods

/// `godwit node`.
struct NodeGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node",
        abstract: "Inspect, label, drain and remove nodes.",
        subcommands: [
            NodeList.self, NodeShow.self, NodeLogs.self, NodeLabel.self, NodeCordon.self, NodeDrain.self,
            NodeUndrain.self,
            NodeInvite.self, NodeLeave.self, NodeRemove.self,
        ]
    )
}

/// `godwit node list`.
struct NodeList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List nodes with their capacity, allocation and usage.",
        discussion: "JSON: NodeListReply."
    )

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.nodeList)
        } table: {
            $1.nodeTable($0.nodes)
        } names: {
            $0.nodes.map(\.name)
        }
        return .success
    }
}

/// `godwit node show`.
struct NodeShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show a node's devices, jobs and features, with a remedy for each missing feature.",
        discussion: "JSON: NodeShowReply."
    )

    @Argument(
        help: ArgumentHelp("The node's name. Default: the leader.", valueName: "node"),
        completion: nodeCompletion
    )
    var node = ""

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) { connection in
            var request = WireNodeShowRequest()
            request.node = node.isEmpty ? try await connection.call(.status).leader : node
            return try await connection.call(.nodeShow, request)
        } table: {
            $1.nodeDetail($0)
        }
        return .success
    }
}

/// The node that a command is about.
struct NodeArgument: ParsableArguments {
    @Argument(help: ArgumentHelp("The node's name.", valueName: "node"), completion: nodeCompletion)
    var node: String

    func validate() throws {
        if node.isEmpty { throw ValidationError("The node's name is empty") }
    }
}

/// `godwit node cordon`.
struct NodeCordon: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "cordon",
        abstract: "Stop placing new jobs on a node; its running jobs continue.",
        discussion: "Undo it with 'node undrain'. JSON: NodeCordonReply."
    )

    @OptionGroup var node: NodeArgument
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireNodeCordonRequest()
        request.node = node.node
        let finalRequest = request
        let reply = try await options.withConnection(in: context) { try await $0.call(.nodeCordon, finalRequest) }
        try options.print(reply, in: context) { style in
            let count = reply.node.runningJobs
            let runningNote =
                count == 0 ? "" : "; \(style.count(count, "job")) on it \(count == 1 ? "keeps" : "keep") running"
            return ["\(node.node) takes no new jobs\(runningNote)"]
        }
        return .success
    }
}

/// `godwit node drain`.
struct NodeDrain: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "drain",
        abstract: "Cordon a node and migrate its jobs to other nodes.",
        discussion: """
            Jobs are live-migrated a few at a time. A job that cannot migrate is checkpointed and restored elsewhere, \
            or runs to its end. Returns immediately and prints the plan for each job; follow it with 'node show \
            --watch'. JSON: NodeDrainReply.
            """
    )

    @OptionGroup var node: NodeArgument

    @Flag(
        help: """
            Stop the jobs instead of migrating them; they resume elsewhere from their newest replicated checkpoint, or \
            restart.
            """
    )
    var now = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireNodeDrainRequest()
        request.node = node.node
        request.now = now
        let finalRequest = request
        let reply = try await options.withConnection(in: context) { try await $0.call(.nodeDrain, finalRequest) }
        try options.print(reply, in: context) { style in
            guard reply.jobsLeaving > 0 else { return ["\(node.node) takes no new jobs and has none"] }
            let blockedCount = reply.departures.count(where: \.isBlocked)
            let leavingCount = Int(reply.jobsLeaving) - blockedCount
            let outcomeText =
                leavingCount > 0
                ? "and \(style.count(leavingCount, "job")) will leave it\(blockedCount > 0 ? ", but \(blockedCount) cannot" : "")"
                : "but its \(style.count(blockedCount, "job")) cannot leave it now"
            return [
                "\(node.node) takes no new jobs, \(outcomeText); follow with 'godwit node show \(node.node) --watch'"
            ]
                + style.drainTable(reply.departures)
        }
        return .success
    }
}

/// `godwit node undrain`.
struct NodeUndrain: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "undrain",
        abstract: "Let a cordoned or drained node take jobs again.",
        discussion: "Jobs that were migrated away do not move back automatically. JSON: NodeUndrainReply."
    )

    @OptionGroup var node: NodeArgument
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireNodeUndrainRequest()
        request.node = node.node
        let finalRequest = request
        let reply = try await options.withConnection(in: context) { try await $0.call(.nodeUndrain, finalRequest) }
        try options.print(reply, in: context) { _ in ["\(node.node) takes jobs again"] }
        return .success
    }
}

/// `godwit node leave`.
struct NodeLeave: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "leave",
        abstract: "Make a drained node leave the cluster permanently, and stop its agent.",
        discussion: """
            The node transfers leadership if it is the leader, gives up its vote, and is removed from the membership \
            immediately. To let it join again, delete the file 'left' in its state folder and start its agent. \
            Requires the admin role. JSON: NodeLeaveReply.
            """
    )

    @OptionGroup var node: NodeArgument

    @Flag(help: "Leave even if the node holds the only copy of checkpoints or datasets.")
    var force = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireNodeLeaveRequest()
        request.node = node.node
        request.abandonCheckpoints = force
        let finalRequest = request
        let reply = try await options.withConnection(in: context) { try await $0.call(.nodeLeave, finalRequest) }
        try options.print(reply, in: context) { _ in ["\(node.node) has left the cluster, and its agent ends"] }
        return .success
    }
}

/// `godwit node remove`.
struct NodeRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a node that will not come back.",
        discussion: """
            Use this for a machine that is broken or permanently stopped. A reachable node must be drained first, and \
            is better removed with 'node leave'. Without --revoke its certificate stays valid, so the machine can join \
            again. Requires the admin role, except for your own nodes. JSON: NodeRemoveReply.
            """
    )

    @OptionGroup var node: NodeArgument

    @Flag(help: "Also revoke the node's certificates.")
    var revoke = false

    @Flag(help: "Remove it even if it holds the only copy of checkpoints or datasets.")
    var force = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireNodeRemoveRequest()
        request.node = node.node
        request.abandonCheckpoints = force
        request.revoke = revoke
        let finalRequest = request
        let reply = try await options.withConnection(in: context) { try await $0.call(.nodeRemove, finalRequest) }
        try options.print(reply, in: context) { _ in
            [
                reply.revoked
                    ? "\(node.node) is no longer a node of the cluster, and its certificates are revoked"
                    : "\(node.node) is no longer a node of the cluster; its certificate is still valid"
            ]
        }
        return .success
    }
}
