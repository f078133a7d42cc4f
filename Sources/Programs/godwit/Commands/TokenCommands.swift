import ArgumentParser
import ClusterModel
import ControlMessages
import JobClient
import Joining
import Methods
import Reports
import SwiftProtobuf
import TLS

/// `godwit token`.
struct TokenGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Create, list and revoke tokens for the HTTP API.",
        subcommands: [TokenCreate.self, TokenList.self, TokenRevoke.self]
    )
}

/// `godwit token create`.
struct TokenCreate: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "create",
        abstract: "Print a new token, with which a program acts as you.",
        discussion: """
            The token is shown only once. It ends when it expires, when you are disabled or your membership lapses, and \
            when the certificate that made it expires or is revoked. JSON: TokenReply.

              godwit token create nextflow --role submit --for 90d
            """
    )

    @Argument(help: "What the token is for, as lists will show it.")
    var name: String?

    @Option(help: ArgumentHelp("The token's role: read, call, submit or admin. Default: yours.", valueName: "role"))
    var role: String?

    @Option(
        name: .customLong("for"),
        help: ArgumentHelp("How long the token is valid, up to 366d. Default: 30d.", valueName: "duration"),
        transform: parseDuration
    )
    var lifetime: Duration?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if let role, AccessRole(role: role) == nil { throw ValidationError("The role is read, call, submit or admin") }
        if lifetime == .zero { throw ValidationError("A token is valid for 1s to 366d") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireTokenCreateRequest.with {
            $0.name = name ?? ""
            $0.role = role ?? ""
            $0.lifetimeSeconds = lifetime?.inSeconds ?? 0
        }
        let reply = try await options.withConnection(in: context) { agent in
            try await AccessToken.create(request) { try await agent.call(.tokenCreate, $0) }
        }
        try options.print(reply, in: context) { style in
            context.diagnostics.write(
                "Token \(reply.token.id) has the role \(reply.token.role) until "
                    + "\(style.timeText(reply.token.expiresUnixSeconds)). It is a secret and is shown only now.\n"
            )
            return [reply.secret]
        }
        return .success
    }
}

/// `godwit token list`.
struct TokenList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List your tokens, logins and browser sessions.",
        discussion: "Those of other users require the admin role. JSON: TokenListReply."
    )

    @Option(help: ArgumentHelp("List those of this user.", valueName: "name"))
    var user: String?

    @Flag(help: "List those of all users.")
    var allUsers = false

    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireTokenListRequest.with {
            $0.user = user ?? ""
            $0.all = allUsers
        }
        return try await options.callAndPrint(.tokenList, request, in: context) { style, reply in
            reply.tokens.isEmpty ? ["no tokens; 'godwit token create' makes one"] : style.tokens(reply.tokens)
        } names: {
            $0.tokens.map(\.id)
        }
    }
}

/// `godwit token revoke`.
struct TokenRevoke: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "revoke",
        abstract: "End a token, login or browser session at once.",
        discussion: """
            Tokens that were made with a revoked token end too. JSON: TokenReply.

              godwit token revoke 3f9a1c07b2e4
            """
    )

    @Argument(help: "The ID, as 'godwit token list' shows it, or the token itself.")
    var id: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        // If given the token itself, send only its ID, so that the secret stays on this machine.
        let id = (try? AccessToken(id).id) ?? id.lowercased()
        guard id.utf8.count == 12, id.allSatisfy(\.isHexDigit) else {
            throw CommandFailure(.usage, "a token's ID has 12 hexadecimal digits; 'godwit token list' shows it")
        }
        return try await options.callAndPrint(.tokenRevoke, .with { $0.id = id }, in: context, warnings: \.warnings) {
            _,
            reply in
            ["\(reply.token.kind) \(id) is revoked"]
        }
    }
}
