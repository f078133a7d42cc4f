import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit access`.
struct AccessGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "access",
        abstract: "Say what jobs may use of the nodes, and which nodes may vote.",
        subcommands: [
            AccessShow.self, AccessEnforce.self, AccessRelax.self, AccessPathsGroup.self, AccessUnixUsersGroup.self,
            AccessAddressesGroup.self, AccessScripts.self, AccessVoters.self,
        ]
    )
}

/// `godwit access show`.
struct AccessShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show gates, paths, accounts, addresses, and which nodes may vote.",
        discussion: """
            Unconfined jobs use paths without an account: those of administrators, and those that were accepted \
            while the gate 'paths' was open. JSON: AccessReply.
            """
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printAccess(.accessShow, WireAccessShowRequest(), in: context)
    }
}

/// A security setting; an upgraded cluster leaves it relaxed until an administrator enforces it.
enum SecuritySetting: String, CaseIterable, ExpressibleByArgument {
    case signedRequests = "signed-requests"
    case paths

    init?(argument: String) {
        guard let setting = Self.allCases.first(where: { $0.rawValue == argument || $0.wireName == argument }) else {
            return nil
        }
        self = setting
    }

    /// Its name in requests and replies, which earlier releases also used on the command line.
    var wireName: String { self == .signedRequests ? "unsigned-acts" : rawValue }
}

/// `godwit access enforce`.
struct AccessEnforce: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "enforce",
        abstract: "Refuse what earlier releases allowed.",
        discussion: """
            With 'unsigned-acts' closed, no act is taken on the word of the agent that passed it on. With 'paths' \
            closed, new jobs of users who are no administrators get only allowed paths, with the rights of their \
            accounts, and only administrators import checkpoints. All nodes must be upgraded. Needs the right admin. \
            JSON: AccessReply.
            """
    )

    @Argument(help: ArgumentHelp("What to close. Default: both.", valueName: "setting"))
    var settings: [SecuritySetting] = []

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireAccessGatesRequest.with { $0.gates = settings.map(\.wireName) }
        return try await options.printAccess(.accessGates, request, in: context)
    }
}

/// `godwit access relax`.
struct AccessRelax: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "relax",
        abstract: "Allow again what earlier releases allowed.",
        discussion: """
            With 'unsigned-acts' open, any agent can act in a user's name. With 'paths' open, whoever may submit \
            jobs can be root on the nodes. Needs the right admin. JSON: AccessReply.
            """
    )

    @Argument(help: ArgumentHelp("What to open.", valueName: "setting"))
    var settings: [SecuritySetting]

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireAccessGatesRequest.with { ($0.gates, $0.open) = (settings.map(\.wireName), true) }
        return try await options.printAccess(.accessGates, request, in: context)
    }
}

/// `godwit access paths`.
struct AccessPathsGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "paths",
        abstract: "Say which paths of the nodes jobs may use.",
        subcommands: [AccessPathAdd.self, AccessPathRemove.self]
    )
}

/// `godwit access paths add`.
struct AccessPathAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Allow jobs a path, and all below it.",
        discussion: """
            As mount, root file system, archive or image layout, on every node, and as far as the user's account \
            may. Where a link leads must be allowed too. Needs the right admin. JSON: AccessReply.
            """
    )

    @Argument(help: "An absolute path on the nodes.")
    var path: String

    @Option(help: ArgumentHelp("Only for this user. Default: all who have an account.", valueName: "name"))
    var user: String?

    @Flag(help: "Jobs may also mount it for writing.")
    var writable = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if user == "" { throw ValidationError("--user is empty; leave it out to mean all users") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireAccessPathRequest()
        request.path = .with { ($0.path, $0.user, $0.isWritable) = (path, user ?? "", writable) }
        return try await options.printAccess(.accessPath, request, in: context)
    }
}

/// `godwit access paths remove`.
struct AccessPathRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Take a path off the list.",
        discussion: """
            Containers that run keep it; none is started, restored or moved with it any more. Needs the right admin. \
            JSON: AccessReply.
            """
    )

    @Argument(help: "An absolute path on the nodes.")
    var path: String

    @Option(help: ArgumentHelp("The user that it was allowed for.", valueName: "name"))
    var user: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if user == "" { throw ValidationError("--user is empty; leave it out to mean all users") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireAccessPathRequest()
        request.path = .with { ($0.path, $0.user) = (path, user ?? "") }
        request.remove = true
        return try await options.printAccess(.accessPath, request, in: context)
    }
}

/// `godwit access unix-users`.
struct AccessUnixUsersGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unix-users",
        abstract: "Say which account of the nodes a user's name stands for.",
        subcommands: [AccessUnixUserSet.self, AccessUnixUserRemove.self]
    )
}

/// `godwit access unix-users set`.
struct AccessUnixUserSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Give a user an account.",
        discussion: """
            Jobs with a mount or root file system of the node run as it; archives and layouts are read with its \
            rights. Needs the right admin. JSON: AccessReply.
            """
    )

    @Argument(help: "The name in the user's certificate.")
    var user: String

    @Argument(help: ArgumentHelp("The numbers, as 'id' prints them on the nodes.", valueName: "uid:gid"))
    var account: String

    @Option(help: ArgumentHelp("A further group; may be repeated.", valueName: "gid"))
    var group: [UInt32] = []

    @Flag(help: "Accept the number 0, as user or group.")
    var allowRoot = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws { _ = try numbers() }

    private func numbers() throws -> (uid: UInt32, gid: UInt32) {
        let parts = account.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, let uid = UInt32(parts[0]), let gid = UInt32(parts[1]) else {
            throw ValidationError(
                "'\(account)' is no account: write two numbers, such as 1000:1000; 'id NAME' on a node has them"
            )
        }
        return (uid, gid)
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let (uid, gid) = try numbers()
        var request = WireAccessAccountRequest()
        request.account = .with { ($0.user, $0.uid, $0.gid, $0.groups) = (user, uid, gid, group) }
        request.allowRoot = allowRoot
        return try await options.printAccess(.accessAccount, request, in: context)
    }
}

/// `godwit access unix-users remove`.
struct AccessUnixUserRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Take a user's account away.",
        discussion: """
            Containers that run keep it; none is started, restored or moved with it any more. Needs the right admin. \
            JSON: AccessReply.
            """
    )

    @Argument(help: "The name in the user's certificate.")
    var user: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireAccessAccountRequest.with { ($0.account.user, $0.remove) = (user, true) }
        return try await options.printAccess(.accessAccount, request, in: context)
    }
}

/// `godwit access addresses`.
struct AccessAddressesGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "addresses",
        abstract: "Say to which addresses users may forward connections.",
        subcommands: [AccessAddressAdd.self, AccessAddressRemove.self]
    )
}

/// One entry of the list of open addresses.
struct OpenAddressArguments: ParsableArguments {
    @Argument(
        help: ArgumentHelp("Such as 10.1.2.3:5432 or 10.1.0.0/16:80.", valueName: "address:port"),
        transform: { try NamedPort($0) }
    )
    var address: NamedPort

    @Option(help: ArgumentHelp("Only as this node reaches it. Default: from any node.", valueName: "name"))
    var node: String?

    func validate() throws {
        if node == "" { throw ValidationError("--node is empty; leave it out to mean any node") }
    }

    func request(remove: Bool) -> WireAccessAddressRequest {
        var request = WireAccessAddressRequest()
        request.address = .with { ($0.network, $0.port, $0.node) = (address.name, UInt32(address.port), node ?? "") }
        request.remove = remove
        return request
    }
}

/// `godwit access addresses add`.
struct AccessAddressAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Open an address to 'godwit forward'.",
        discussion: "For all users with the right submit. Needs the right admin. JSON: AccessReply."
    )

    @OptionGroup var address: OpenAddressArguments
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printAccess(.accessAddress, address.request(remove: false), in: context)
    }
}

/// `godwit access addresses remove`.
struct AccessAddressRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Take an address off the list.",
        discussion: "Users' connections to it end. Needs the right admin. JSON: AccessReply."
    )

    @OptionGroup var address: OpenAddressArguments
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printAccess(.accessAddress, address.request(remove: true), in: context)
    }
}

/// `godwit access scripts`.
struct AccessScripts: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "scripts",
        abstract: "Say where files of other systems run that name no image.",
        discussion: """
            In the default image if there is one, else among the node's own programs if that is allowed: they see its \
            /usr, /etc and /opt for reading and the paths that are open to their user, and run as that user's account. \
            Needs the right admin. JSON: AccessReply.

              godwit access scripts --image debian:12
              godwit access scripts --image none --on-nodes
            """
    )

    @Option(
        help: ArgumentHelp(
            "An image of a registry, a path on the nodes (a root file system with / at its end), or none.",
            valueName: "image"
        )
    )
    var image: String?

    @Flag(inversion: .prefixedNo, help: "Whether jobs may run among the node's own programs.")
    var onNodes: Bool?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if image == nil, onNodes == nil { throw ValidationError("give --image, --on-nodes or --no-on-nodes") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireAccessScriptsRequest()
        if let image { request.image = image == "none" ? "" : image }
        if let onNodes { request.runsOnNodes = onNodes }
        return try await options.printAccess(.accessScripts, request, in: context)
    }
}

/// `godwit access voters`.
struct AccessVoters: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "voters",
        abstract: "Say which nodes may vote.",
        discussion: """
            Voters are trusted like the authority. The leader chooses one, three or five of these nodes, so name at \
            least three to survive the loss of one. Other voters lose their votes once these have taken over; \
            'godwit status' tells until then. Needs the right admin. JSON: AccessReply.
            """
    )

    @Argument(help: ArgumentHelp("All nodes that may vote.", valueName: "node"))
    var nodes: [String] = []

    @Flag(name: .customLong("any"), help: "Let any node vote again.")
    var anyNode = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if anyNode != nodes.isEmpty { throw ValidationError("name the nodes that may vote, or say --any") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireAccessVotersRequest.with { ($0.nodes, $0.anyNode) = (nodes, anyNode) }
        return try await options.printAccess(.accessVoters, request, in: context)
    }
}

extension ClusterOptions {
    fileprivate func printAccess<Request>(
        _ method: Method<Request, WireAccessReply>,
        _ request: Request,
        in context: CommandContext
    ) async throws -> ExitStatus {
        let reply = try await withConnection(in: context) { try await $0.call(method, request) }
        try print(reply, in: context) { $0.access(reply) }
        return .success
    }
}
