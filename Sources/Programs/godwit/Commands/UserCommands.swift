import ArgumentParser
import ControlMessages
import Methods
import Reports
import SwiftProtobuf

/// `godwit user`.
struct UserGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user",
        abstract: "Invite, list and disable users.",
        subcommands: [UserInvite.self, UserList.self, UserShow.self, UserDisable.self, UserEnable.self]
    )
}

/// `godwit user list`.
struct UserList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the users who have logged in, have a token, or are disabled.",
        discussion: "Certificates are in no list. Requires the admin role. JSON: UserListReply."
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.ask(.userList, WireUserListRequest(), in: context) { $0.users($1.users) }
    }
}

/// `godwit user show`.
struct UserShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show a user's role, groups, accounts and tokens.",
        discussion: "Another user than yourself requires the admin role. JSON: UserReply."
    )

    @Argument(help: "The user's name. Default: you.")
    var name: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.ask(.userShow, .with { $0.name = name ?? "" }, in: context) { $0.user($1) }
    }
}

/// `godwit user disable`.
struct UserDisable: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "disable",
        abstract: "Shut a user out.",
        discussion: """
            The user's tokens, logins and sessions end, certificates are refused, and schedules are held. Jobs and \
            services keep running. Requires the admin role. JSON: UserReply.
            """
    )

    @Argument(help: "The user's name.")
    var name: String

    @Flag(help: "Allow a name that the cluster has never seen.")
    var force = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.ask(.userDisable, .with { ($0.name, $0.force) = (name, force) }, in: context) { _, _ in
            ["user \(name) is disabled; 'godwit job cancel --user \(name)' ends the user's jobs"]
        }
    }
}

/// `godwit user enable`.
struct UserEnable: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "enable",
        abstract: "Let a disabled user in again.",
        discussion: "Schedules are released; tokens do not come back. Requires the admin role. JSON: UserReply."
    )

    @Argument(help: "The user's name.")
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.ask(.userDisable, .with { ($0.name, $0.enable) = (name, true) }, in: context) { _, _ in
            ["user \(name) is enabled"]
        }
    }
}
