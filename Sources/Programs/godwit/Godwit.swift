import ArgumentParser
import JobModel

// `godwit`, the command line of the cluster. Its shape:
//
//     Program        turns arguments into one command, its result into an exit status and at most one line of error
//     Commands/      one file per noun; a command asks the agent for one thing and hands the answer to a renderer
//     Slurm/         sbatch, squeue and Slurm's other commands, which are further names of this program
//     Rendering/     pure functions from messages of proto/control.proto and values of Reports to tables and JSON
//     CommandContext everything a command takes from outside (terminal, clock, files, connection); tests replace it
//
// The CLI has little logic: JobClient submits jobs, and the agent validates them. For fast startup it uses only
// FoundationEssentials, which ArgumentParser and SwiftProtobuf need anyway.

/// The root of all commands.
struct Godwit: ParsableCommand {
    /// The product's version, as `--version` prints it and as the agent sees it in its log.
    static let version = productVersion

    static let configuration = CommandConfiguration(
        commandName: "godwit",
        abstract: "Run containers to their deadlines.",
        discussion: """
            Every command that talks to the cluster takes --agent, --identity, --timeout, --output, --color and --raw, \
            before or after the command name.
            """,
        version: version,
        subcommands: commands.map(\.value)
    )

    /// The subcommands by name, in the order of the manual page; `HelpTasks` has the order of help.
    ///
    /// The names are repeated here because reading a group's name would initialize all its subcommands.
    static var commands: KeyValuePairs<String, any ParsableCommand.Type> {
        [
            "job": JobGroup.self,
            "run": RunCommand.self,
            "service": ServiceGroup.self,
            "function": FunctionGroup.self,
            "dataset": DatasetGroup.self,
            "image": ImageGroup.self,
            "workspace": WorkspaceGroup.self,
            "volume": VolumeGroup.self,
            "secret": SecretGroup.self,
            "output": OutputGroup.self,
            "trash": TrashGroup.self,
            "checkpoint": CheckpointGroup.self,
            "node": NodeGroup.self,
            "site": SiteGroup.self,
            "cluster": ClusterGroup.self,
            "status": StatusCommand.self,
            "top": TopCommand.self,
            "web": WebCommand.self,
            "account": AccountGroup.self,
            "course": CourseGroup.self,
            "usage": UsageCommand.self,
            "audit": AuditGroup.self,
            "queue": QueueGroup.self,
            "licence": LicenceGroup.self,
            "scale": ScaleGroup.self,
            "join": JoinCommand.self,
            "login": LoginCommand.self,
            "logout": LogoutCommand.self,
            "token": TokenGroup.self,
            "context": ContextGroup.self,
            "user": UserGroup.self,
            "invite": InviteGroup.self,
            "ca": AuthorityGroup.self,
            "access": AccessGroup.self,
            "network": NetworkGroup.self,
            "forward": ForwardCommand.self,
            "ssh": SSHGroup.self,
            "slurm": SlurmGroup.self,
            "completions": CompletionsCommand.self,
        ]
    }
}

/// A command that does something, as opposed to a group that only holds others.
protocol GodwitCommand: ParsableCommand {
    /// Does what the user asked for. Problems are thrown as `CommandFailure`.
    func run(in context: CommandContext) async throws -> ExitStatus
}

extension CommandConfiguration {
    /// The configuration of a command without subcommands; groups use `init`.
    static func ofCommand(
        commandName: String,
        aliases: [String] = [],
        abstract: String,
        discussion: String = ""
    ) -> CommandConfiguration {
        var configuration = CommandConfiguration(
            commandName: commandName,
            abstract: abstract,
            discussion: discussion,
            aliases: aliases
        )
        // Setting a parent name speeds up `Program.parseSubcommand`. Without one, ArgumentParser treats the command as
        // the root and parses twice more to look for --generate-completion-script.
        configuration._superCommandName = "godwit"
        return configuration
    }
}
