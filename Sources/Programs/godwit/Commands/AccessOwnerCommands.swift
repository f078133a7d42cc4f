import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit access owners`.
struct AccessOwnersGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "owners",
        abstract: "Set who may bring nodes of their own.",
        discussion: """
            An owned node, such as an agent on an HPC login node, runs only its owner's jobs. It never votes, and gets \
            no data of other users' jobs. Initially nobody may bring one.
            """,
        subcommands: [AccessOwnerAdd.self, AccessOwnerRemove.self]
    )
}

/// The arguments that select the users who may add their own nodes.
struct OwnerArguments: ParsableArguments {
    @Argument(help: "The user's name.")
    var user: String?

    @Flag(help: "Every user who has no rule of their own.")
    var everyone = false

    func validate() throws {
        if everyone == (user != nil) || user == "" { throw ValidationError("name a user, or give --everyone") }
    }
}

/// `godwit access owners add`.
struct AccessOwnerAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Allow a user to bring nodes.",
        discussion: """
            The user then runs 'godwit node invite --owned'. Replaces an earlier rule for the same user. Requires the \
            admin role. JSON: AccessReply.

              godwit access owners add ada
              godwit access owners add ada --account lab --limit 20
            """
    )

    @OptionGroup var owner: OwnerArguments

    @Option(
        help: ArgumentHelp(
            "Let the nodes run this account's jobs too. The user can then read those jobs and their secrets.",
            valueName: "name"
        )
    )
    var account: String?

    @Option(help: ArgumentHelp("Maximum nodes per user, up to 768.", valueName: "count"))
    var limit: UInt32 = 100

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if limit == 0 { throw ValidationError("give --limit 1 or more, or use 'godwit access owners remove'") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireAccessOwnerRequest.with {
            $0.rule = .with {
                $0.user = owner.user ?? ""
                $0.account = account ?? ""
                $0.nodeLimit = limit
            }
        }
        return try await options.printAccess(.accessOwner, request, in: context)
    }
}

/// `godwit access owners remove`.
struct AccessOwnerRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a rule for owners.",
        discussion: """
            Nodes that no rule allows are refused at once, and their jobs are handled like those of a lost node. \
            Requires the admin role. JSON: AccessReply.
            """
    )

    @OptionGroup var owner: OwnerArguments
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireAccessOwnerRequest.with {
            $0.rule.user = owner.user ?? ""
            $0.remove = true
        }
        return try await options.printAccess(.accessOwner, request, in: context)
    }
}
