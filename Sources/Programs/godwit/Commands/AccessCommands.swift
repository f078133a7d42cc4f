import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit access`.
struct AccessGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "access",
        abstract: "Control privacy, the paths and images that jobs may use, and which nodes may vote.",
        subcommands: [
            AccessShow.self, AccessEnforce.self, AccessRelax.self, AccessPathsGroup.self, AccessUnixUsersGroup.self,
            AccessAddressesGroup.self, AccessHostsGroup.self, AccessPortsGroup.self, AccessScripts.self,
            AccessImagesGroup.self, AccessRate.self, AccessOwnersGroup.self, AccessVoters.self, AccessLoginGroup.self,
        ]
    )
}

/// `godwit access show`.
struct AccessShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show security settings, allowed paths and addresses, Unix users, and eligible voters.",
        discussion: """
            Unconfined jobs are exempt from path restrictions: jobs of administrators, and jobs accepted while the \
            setting 'paths' was relaxed. See operating/security.md in the manual. JSON: AccessReply.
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
    case paths, privacy

    init?(argument: String) {
        guard let setting = Self.allCases.first(where: { $0.rawValue == argument }) else {
            return nil
        }
        self = setting
    }

    /// The setting's name in requests and replies.
    var wireName: String { self == .signedRequests ? "unsigned-acts" : rawValue }
}

/// `godwit access enforce`.
struct AccessEnforce: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "enforce",
        abstract: "Enforce security settings that an upgraded cluster leaves relaxed.",
        discussion: """
            With 'signed-requests', the leader accepts a forwarded request only if the user signed it. With 'paths', \
            new jobs of non-administrators can use only allowed paths, with the permissions of their Unix users, and \
            only administrators can import checkpoints. With 'privacy', users with the submit role see only their own \
            work, and their containers are isolated, as are the next jobs of schedules, services and functions that \
            others submitted before. All nodes must be upgraded first. Requires the admin role. \
            JSON: AccessReply.
            """
    )

    @Argument(help: ArgumentHelp("The settings to enforce. Default: all.", valueName: "setting"))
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
        abstract: "Stop enforcing security settings.",
        discussion: """
            Without 'signed-requests', any agent can make requests in a user's name. Without 'paths', anyone who can \
            submit jobs can become root on the nodes. Without 'privacy', every user sees all jobs and their output. \
            Requires the admin role. JSON: AccessReply.
            """
    )

    @Argument(help: ArgumentHelp("The settings to relax.", valueName: "setting"))
    var settings: [SecuritySetting]

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireAccessGatesRequest.with {
            $0.gates = settings.map(\.wireName)
            $0.open = true
        }
        return try await options.printAccess(.accessGates, request, in: context)
    }
}

/// `godwit access paths`.
struct AccessPathsGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "paths",
        abstract: "Control which paths on the nodes jobs may use.",
        subcommands: [AccessPathAdd.self, AccessPathRemove.self]
    )
}

/// `godwit access paths add`.
struct AccessPathAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Allow jobs to use a path and everything below it.",
        discussion: """
            Jobs can then use it on every node as a mount, root file system, archive or image layout, subject to the \
            permissions of their Unix user. The target of a symbolic link must be allowed too. Requires the admin \
            role. JSON: AccessReply.
            """
    )

    @Argument(help: "An absolute path on the nodes.")
    var path: String

    @Option(
        help: ArgumentHelp(
            "Allow it only for this user. Default: all who are mapped to a Unix user.",
            valueName: "name"
        )
    )
    var user: String?

    @Flag(help: "Also allow writable mounts.")
    var writable = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if user == "" { throw ValidationError("--user is empty; leave it out to mean all users") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireAccessPathRequest()
        request.path = .with {
            $0.path = path
            $0.user = user ?? ""
            $0.isWritable = writable
        }
        return try await options.printAccess(.accessPath, request, in: context)
    }
}

/// `godwit access paths remove`.
struct AccessPathRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a path from the allowed paths.",
        discussion: """
            Running containers are not affected, but containers that depend on it can no longer be started, restored \
            or migrated. Requires the admin role. JSON: AccessReply.
            """
    )

    @Argument(help: "An absolute path on the nodes.")
    var path: String

    @Option(help: ArgumentHelp("The user for whom the path was allowed.", valueName: "name"))
    var user: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if user == "" { throw ValidationError("--user is empty; leave it out to mean all users") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireAccessPathRequest()
        request.path = .with {
            $0.path = path
            $0.user = user ?? ""
        }
        request.remove = true
        return try await options.printAccess(.accessPath, request, in: context)
    }
}

/// `godwit access unix-users`.
struct AccessUnixUsersGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unix-users",
        abstract: "Map Godwit users to Unix users on the nodes.",
        subcommands: [AccessUnixUserSet.self, AccessUnixUserRemove.self]
    )
}

/// `godwit access unix-users set`.
struct AccessUnixUserSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Map a user to a Unix uid and gid.",
        discussion: """
            The user's jobs that have a mount or root file system on the node run as this Unix user. Archives and \
            image layouts are read with its permissions. Requires the admin role. JSON: AccessReply.
            """
    )

    @Argument(help: "The name in the user's certificate.")
    var user: String

    @Argument(help: ArgumentHelp("The numeric ids, as 'id' prints them on the nodes.", valueName: "uid:gid"))
    var account: String

    @Option(help: ArgumentHelp("A supplementary group; may be repeated.", valueName: "gid"))
    var group: [UInt32] = []

    @Flag(help: "Allow uid or gid 0.")
    var allowRoot = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws { _ = try parseUnixIDs() }

    private func parseUnixIDs() throws -> (uid: UInt32, gid: UInt32) {
        let parts = account.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, let uid = UInt32(parts[0]), let gid = UInt32(parts[1]) else {
            throw ValidationError(
                "'\(account)' is not a uid:gid pair such as 1000:1000; 'id NAME' on a node prints the numbers"
            )
        }
        return (uid, gid)
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let (uid, gid) = try parseUnixIDs()
        var request = WireAccessAccountRequest()
        request.account = .with {
            $0.user = user
            $0.uid = uid
            $0.gid = gid
            $0.groups = group
        }
        request.allowRoot = allowRoot
        return try await options.printAccess(.accessAccount, request, in: context)
    }
}

/// `godwit access unix-users remove`.
struct AccessUnixUserRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a user's mapping to a Unix user.",
        discussion: """
            Running containers are not affected, but containers that depend on it can no longer be started, restored \
            or migrated. Requires the admin role. JSON: AccessReply.
            """
    )

    @Argument(help: "The name in the user's certificate.")
    var user: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireAccessAccountRequest.with {
            $0.account.user = user
            $0.remove = true
        }
        return try await options.printAccess(.accessAccount, request, in: context)
    }
}

/// `godwit access addresses`.
struct AccessAddressesGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "addresses",
        abstract: "Control the addresses to which users may forward connections.",
        subcommands: [AccessAddressAdd.self, AccessAddressRemove.self]
    )
}

/// The arguments that name an address to which users may forward connections.
struct AllowedAddressArguments: ParsableArguments {
    @Argument(
        help: ArgumentHelp("For example 10.1.2.3:5432 or 10.1.0.0/16:80.", valueName: "address:port"),
        transform: { try NamedPort($0) }
    )
    var address: NamedPort

    @Option(help: ArgumentHelp("Only for connections made from this node. Default: any node.", valueName: "name"))
    var node: String?

    func validate() throws {
        if node == "" { throw ValidationError("--node is empty; leave it out to mean any node") }
    }

    func request(remove: Bool) -> WireAccessAddressRequest {
        var request = WireAccessAddressRequest()
        request.address = .with {
            $0.network = address.name
            $0.port = UInt32(address.port)
            $0.node = node ?? ""
        }
        request.remove = remove
        return request
    }
}

/// `godwit access addresses add`.
struct AccessAddressAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Allow 'godwit forward' to connect to an address.",
        discussion: """
            Applies to all users with the submit role, and also lets nodes connect to it for isolated jobs. Requires \
            the admin role. JSON: AccessReply.
            """
    )

    @OptionGroup var address: AllowedAddressArguments
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printAccess(.accessAddress, address.request(remove: false), in: context)
    }
}

/// `godwit access addresses remove`.
struct AccessAddressRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove an address from the allowed addresses.",
        discussion: "Users' open connections to it are closed. Requires the admin role. JSON: AccessReply."
    )

    @OptionGroup var address: AllowedAddressArguments
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printAccess(.accessAddress, address.request(remove: true), in: context)
    }
}

/// `godwit access scripts`.
struct AccessScripts: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "scripts",
        abstract: "Set the defaults for job files of other systems.",
        discussion: """
            Those that name no image run in the default image if one is set, and otherwise with the node's own \
            software if that is allowed. \
            In the second case a job sees the node's /usr, /etc and /opt read-only, and its user's allowed \
            paths, and runs as that user's Unix user. Requires the admin role. JSON: AccessReply.

              godwit access scripts --image debian:12
              godwit access scripts --image none --on-nodes
            """
    )

    @Option(
        help: ArgumentHelp(
            """
            The default image: a registry reference, a path on the nodes (with a trailing / for a root file system), \
            or none.
            """,
            valueName: "image"
        )
    )
    var image: String?

    @Flag(inversion: .prefixedNo, help: "Whether jobs may run with the node's own software.")
    var onNodes: Bool?

    /// Accepted so that setup scripts keep working: batch scripts always resume from their checkpoints.
    @Flag(help: .private)
    var restore = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if image == nil, onNodes == nil, !restore {
            throw ValidationError("give --image, --on-nodes or --no-on-nodes")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireAccessScriptsRequest()
        if let image { request.image = image == "none" ? "" : image }
        if let image, image.hasPrefix("/"), !image.hasSuffix("/"), context.submitter.files.isRootFolder(image) {
            request.image += "/"
        }
        if let onNodes { request.runsOnNodes = onNodes }
        let reply = try await options.withConnection(in: context) { [request] in
            try await $0.call(.accessScripts, request)
        }
        try options.print(reply, in: context) { $0.access(reply) }
        return .success
    }
}

/// `godwit access rate`.
struct AccessRate: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "rate",
        abstract: "Limit the requests per second of each user.",
        discussion: """
            Applies to users without the admin role while the setting 'privacy' is enforced. Requests over the rate \
            are delayed, and refused if too many wait. Requires the admin role. JSON: AccessReply.
            """
    )

    @Argument(help: ArgumentHelp("Requests per second. Initially 100.", valueName: "number"))
    var rate: UInt32

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printAccess(.accessRate, .with { $0.requestsPerSecond = rate }, in: context)
    }
}

/// `godwit access voters`.
struct AccessVoters: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "voters",
        abstract: "Set which nodes are eligible as Raft voters.",
        discussion: """
            Voters are as trusted as the certificate authority. The leader chooses one, three or five of these nodes, \
            so name at least three to keep a quorum after one fails. Other voters are demoted once these have taken \
            over; until then 'godwit status' reports them. Requires the admin role. JSON: AccessReply.
            """
    )

    @Argument(help: ArgumentHelp("All eligible nodes.", valueName: "node"))
    var nodes: [String] = []

    @Flag(name: .customLong("any"), help: "Make every node eligible again.")
    var anyNode = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if anyNode != nodes.isEmpty { throw ValidationError("name the nodes that may vote, or say --any") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireAccessVotersRequest.with {
            $0.nodes = nodes
            $0.anyNode = anyNode
        }
        return try await options.printAccess(.accessVoters, request, in: context)
    }
}

extension ClusterOptions {
    func printAccess<Request>(
        _ method: Method<Request, WireAccessReply>,
        _ request: Request,
        in context: CommandContext
    ) async throws -> ExitStatus {
        let reply = try await withConnection(in: context) { try await $0.call(method, request) }
        try print(reply, in: context) { $0.access(reply) }
        return .success
    }
}
