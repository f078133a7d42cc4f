import Reports
import JobClient
import ArgumentParser
import ClusterModel
import ControlAPI
import Joining
import TLS
import Transport

extension CommandContext {
    /// The user's saved contexts, each an identity with agent addresses, as in a kubeconfig.
    func contexts() throws -> Contexts {
        guard let contexts = Contexts(environment: environment) else {
            throw CommandFailure(.usage, "HOME is not set, so there is no default location; name the file or folder")
        }
        return contexts
    }

    /// Prints the name of the current context, and warns of environment variables that override it.
    func printCurrentContext(_ name: String) throws {
        try output.send("the current context is \(name)\n")
        for variable in ["GODWIT_CONTEXT", "GODWIT_IDENTITY", "GODWIT_AGENT"] where environment(variable) ?? "" != "" {
            diagnostics.write("godwit: \(variable) is set and overrides it\n")
        }
    }
}

extension CommandFailure {
    /// Converts an error about local files, certificates or arguments.
    init(local error: any Error) {
        switch error {
        case let failure as RPCFailure where failure.code == .invalid: self.init(.usage, failure.message)
        case let failure as RPCFailure: self.init(failure.wire)
        default: self.init(.failure, "\(error)")
        }
    }
}

/// Runs `body`, and converts any error to a `CommandFailure`.
func mappingLocalErrors<Result>(_ body: () throws -> Result) throws -> Result {
    do { return try body() } catch { throw CommandFailure(local: error) }
}

/// `godwit join`.
struct JoinCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "join",
        abstract: "Get your certificate with a token from 'godwit user invite'.",
        discussion: """
            Creates a key, gets its certificate, and stores both with the cluster's addresses as the current context. After \
            a failure, run the same command again. Machines join with 'godwitd join'.

              godwit join --token-file token.txt
            """
    )

    @Argument(help: "The token, or - to read it from standard input.")
    var token: String?

    @Option(help: ArgumentHelp("Read the token from this file.", valueName: "file"), completion: .file())
    var tokenFile: String?

    @Option(
        name: .customLong("context"),
        help: ArgumentHelp("The name of the new context. Default: the cluster's name.", valueName: "name")
    )
    var contextName: String?

    @Flag(help: "Replace a context of that name.")
    var replace = false

    func run(in context: CommandContext) async throws -> ExitStatus {
        let token = try mappingLocalErrors {
            try InvitationToken.read(argument: self.token, file: tokenFile, standardInput: context.readStandardInput)
        }
        guard case .user(let user, let role) = token.holder else {
            throw CommandFailure(.usage, "this token is for a machine: run 'godwitd join' with it, as root")
        }
        let contexts = try context.contexts()
        let name = contextName ?? token.cluster.rawValue
        try mappingLocalErrors { try Contexts.check(name: name) }
        guard replace || !contexts.contains(name) else {
            throw CommandFailure(.failure, "the context \(name) exists; add --replace, or name another with --context")
        }
        do {
            let identity = PeerIdentity.user(cluster: token.cluster, user: user, right: role)
            _ = try await Enrolment(token, for: identity, file: contexts.identityFile(of: name)).run(
                at: token.addresses,
                connect: { try await ControlClient.connect(to: $0, tls: $1, software: "godwit \(Godwit.version)") },
                onRetry: { context.diagnostics.write("godwit: no certificate yet: \(oneLine($0))\n") },
                store: { try contexts.save(name, identity: $0, agents: token.addresses) }
            )
        } catch {
            contexts.removeIfEmpty(name)
            throw CommandFailure(local: error)
        }
        try context.output.send("you are user \(user) of cluster \(token.cluster), with the role \(role.rawValue)\n")
        try context.printCurrentContext(name)
        return .success
    }
}

/// `godwit context`.
struct ContextGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "context",
        abstract: "Switch between the clusters that the CLI remembers.",
        discussion: """
            A context is an identity and the addresses of agents. 'godwit join' and 'godwitd init' create one. The context \
            'default' is identity.pem and agent in ~/.config/godwit. GODWIT_CONTEXT chooses a context for one command.
            """,
        subcommands: [ContextList.self, ContextUse.self, ContextAdd.self, ContextRemove.self]
    )
}

/// `godwit context list`.
struct ContextList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the contexts; * marks the current one.",
        discussion: """
            JSON: contexts, each with name, current, cluster, user, role, expires and agents.

              godwit context list
            """
    )

    @OptionGroup(title: "Global options") var options: PrintingOptions<ListFormat>

    private struct Row {
        let name: String
        let isCurrent: Bool
        /// The context's identity, or nil if its file cannot be loaded.
        let bundle: IdentityBundle?
        let agents: [String]

        var fields: [(key: String, value: String)] {
            guard let identity = bundle?.identity else { return [("cluster", ""), ("user", ""), ("role", "")] }
            return [
                ("cluster", identity.cluster.rawValue), ("user", identity.commonName),
                ("role", identity.organizationalUnit),
            ]
        }

        var json: String {
            let texts = [("name", name)] + fields + [("expires", bundle?.certificate.notAfter.description ?? "")]
            let pairs = texts.map { "\(jsonString($0.0)):\(jsonString($0.1))" }.joined(separator: ",")
            let list = agents.map { jsonString($0) }.joined(separator: ",")
            return "{\(pairs),\"current\":\(isCurrent),\"agents\":[\(list)]}"
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let contexts = try context.contexts()
        if options.output == .name {
            try context.output.send(contexts.names.map { printable($0) + "\n" }.joined())
            return .success
        }
        let rows = contexts.names.map { name in
            Row(
                name: name,
                isCurrent: name == contexts.current,
                bundle: try? IdentityBundle.load(contexts.identityFile(of: name)),
                agents: contexts.agents(of: name)
            )
        }
        guard options.output == .table else {
            let line = "{\"contexts\":[\(rows.map(\.json).joined(separator: ","))]}"
            try context.output.send((context.output.isTerminal ? indentedJSON(line) : line) + "\n")
            return .success
        }
        let style = options.presentation(on: context.output, in: context)
        var table = Table(columns: ["NAME", "CLUSTER", "USER", "ROLE", "EXPIRES", "AGENTS"].map { .init(title: $0) })
        table.rows = rows.map { row in
            let expires = row.bundle.map { style.timeText($0.certificate.notAfter.seconds) } ?? "unreadable"
            let cells = row.fields.map(\.value) + [expires, row.agents.joined(separator: ", ")]
            return [.init((row.isCurrent ? "* " : "  ") + row.name, .strong)] + cells.map { .init($0) }
        }
        let lines =
            rows.isEmpty ? ["no contexts; 'godwit join' or 'godwit context add' creates one"] : table.lines(style)
        try context.output.send(lines.joined(separator: "\n") + "\n")
        return .success
    }
}

/// `godwit context use`.
struct ContextUse: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "use",
        abstract: "Make a context the current one.",
        discussion: "  godwit context use lab"
    )

    @Argument(help: "The context's name.")
    var name: String

    func run(in context: CommandContext) async throws -> ExitStatus {
        let contexts = try context.contexts()
        try mappingLocalErrors { try contexts.use(name) }
        try context.printCurrentContext(name)
        return .success
    }
}

/// `godwit context add`.
struct ContextAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Create a context from an identity file, and make it the current one.",
        discussion: """
            The file is copied.

              godwit context add lab --identity ada.pem --agent node1,node2
            """
    )

    @Argument(help: "The context's name: a-z, 0-9 and -.")
    var name: String

    @Option(help: ArgumentHelp("The identity file, from 'godwit ca issue'.", valueName: "file"), completion: .file())
    var identity: String

    @Option(help: ArgumentHelp("An agent of the cluster; may be repeated.", valueName: "host:port"))
    var agent: [String]

    @Flag(help: "Replace a context of that name.")
    var replace = false

    func run(in context: CommandContext) async throws -> ExitStatus {
        let contexts = try context.contexts()
        guard replace || !contexts.contains(name) else {
            throw CommandFailure(.failure, "the context \(name) exists; add --replace, or choose another name")
        }
        try mappingLocalErrors {
            let agents = try agent.flatMap { $0.split(separator: ",") }.map { try AgentAddress($0, place: "--agent") }
            try contexts.save(name, identity: IdentityBundle.load(identity), agents: agents.map(\.description))
        }
        try context.printCurrentContext(name)
        return .success
    }
}

/// `godwit context remove`.
struct ContextRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Delete a context with its private key.",
        discussion: """
            The certificate is not revoked; 'godwit ca revoke' does that.

              godwit context remove lab
            """
    )

    @Argument(help: "The context's name.")
    var name: String

    func run(in context: CommandContext) async throws -> ExitStatus {
        let contexts = try context.contexts()
        try mappingLocalErrors { try contexts.remove(name) }
        try context.output.send("the context \(name) is removed\n")
        return .success
    }
}
