import Agent
import AgentConfiguration
import ArgumentParser
import ClusterModel
import FileJournal

/// The agent's command line; the commands are implemented in the `Agent` module.
@main
struct Godwitd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "godwitd",
        abstract: "Runs containers to their deadlines on this node.",
        discussion: """
            One agent runs on every worker and gateway. It measures its containers' CPU time, gives each the \
            allocation that its deadline needs, checkpoints and restores them with CRIU, and serves `godwit` over \
            mutual TLS.

            To begin, `godwitd doctor` checks this machine, and `godwitd init` or `godwitd join` sets it \
            up. See getting-started/first-cluster.md in the manual, in /usr/share/doc/godwit.
            """,
        version: productVersion,
        subcommands: [
            InitCommand.self, JoinCommand.self, RunCommand.self, ConfigCommand.self, DoctorCommand.self,
            RaiseLimitsCommand.self, RecoverCommand.self, RestoreCommand.self, TestProviderCommand.self,
        ]
    )

    /// Enters the user namespace if needed, and then runs the command.
    ///
    /// Only a single-threaded process can enter a user namespace, so this must precede the first `await`, which starts
    /// threads.
    @MainActor
    static func main() async {
        AgentProgram.serveCUDAIfAsked()
        TrackerProcess.runIfRequested()
        switch try? parseAsRoot() {
        case let run as RunCommand: AgentProgram.enterNamespace(configurationPath: run.config, settings: run.settings)
        case let doctor as DoctorCommand: AgentProgram.enterNamespace(configurationPath: doctor.config, settings: [])
        default: break
        }
        await main(nil)
    }
}

/// `godwitd run`.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run the agent until SIGTERM or SIGINT.",
        discussion: """
            Containers keep running when the agent stops; the next agent with the same state folder adopts them. After \
            a machine crash, each job resumes from its last good checkpoint or restarts, as its job file specifies.

            At its first start an agent creates a single-node cluster, unless --join or cluster.join is set. One \
            that has lost its state does not start without them. An existing member finds its peers automatically, \
            and needs --join only if its own address and those of all voters have changed.

            Every configuration key can be set with an environment variable GODWIT_<SECTION>_<KEY>, for example \
            GODWIT_LOG_LEVEL=debug. Exit codes: 0 stopped on request, 1 failed, 64 usage error, 78 invalid \
            configuration.

              godwitd run --config agent.yaml --set log.level=debug
            """
    )

    @Option(name: .long, help: "The configuration file (YAML or JSON).")
    var config = AgentProgram.defaultConfigurationPath

    @Option(
        name: .customLong("set"),
        help: ArgumentHelp(
            "Overrides a key of the file and of the environment; may be repeated.",
            valueName: "section.key=value"
        )
    )
    var settings: [String] = []

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Join the cluster through this agent; overrides cluster.join. May be repeated.",
            valueName: "host[:port],..."
        )
    )
    var join: [String] = []

    func run() async throws {
        // `--join` becomes a setting, so that it gets the same checks as the configuration file.
        let joining = join.isEmpty ? [] : ["cluster.join=\(join.joined(separator: ","))"]
        try await AgentProgram.exitOnFailure {
            try await AgentProgram.run(configurationPath: config, settings: settings + joining)
        }
    }
}

/// `godwitd config`.
struct ConfigCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config",
        abstract: "Print or check configurations.",
        subcommands: [DefaultCommand.self, CheckCommand.self]
    )

    /// `godwitd config default`.
    struct DefaultCommand: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "default",
            abstract: "Print the commented default configuration of a role.",
            discussion: "  godwitd config default --role worker > agent.yaml"
        )

        @Option(name: .long, help: "worker or gateway.")
        var role: NodeRole

        func run() throws { AgentProgram.printDefaultConfiguration(role: role) }
    }

    /// `godwitd config check`.
    struct CheckCommand: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "Check a configuration file and report all its errors.",
            discussion: """
                Exit codes: 0 the file is valid, 78 it is not.

                  godwitd config check /etc/godwit/agent.yaml
                """
        )

        @Argument(help: "The configuration file.")
        var file: String

        func run() async throws {
            try await AgentProgram.exitOnFailure { try await AgentProgram.checkConfiguration(path: file) }
        }
    }
}

/// `godwitd raise-limits`.
struct RaiseLimitsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "raise-limits",
        abstract: "Raise the kernel's limits that are too low for limits.containers.",
        discussion: """
            The agent's systemd service runs this before each start. It prints each sysctl that it changes, and lowers \
            none. The changes last until the machine restarts.

              godwitd raise-limits
            """
    )

    @Option(name: .long, help: "The configuration file (YAML or JSON).")
    var config = AgentProgram.defaultConfigurationPath

    func run() async throws {
        try await AgentProgram.exitOnFailure { try AgentProgram.raiseLimits(configurationPath: config) }
    }
}

/// `godwitd doctor`.
struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Check this machine's features, and show the effect and remedy of each missing one.",
        discussion: """
            Exit codes: 0 the agent can run containers here, 1 it cannot; optional features do not affect it.

              godwitd doctor
              godwitd doctor --bundle report.txt
            """
    )

    @Option(name: .long, help: "The configuration whose program paths are checked. Default: the built-in paths.")
    var config: String?

    @Option(name: [.customShort("o"), .long], help: "table or json.")
    var output: DoctorOutput = .table

    @Option(
        help: ArgumentHelp(
            "Write a text file for a bug report instead: capabilities, configuration, status and log, without secrets. "
                + "The agent need not run. Reads /etc/godwit/agent.yaml unless --config is given.",
            valueName: "file"
        )
    )
    var bundle: String?

    @Option(
        help: ArgumentHelp("With --bundle: read the agent's log from this file, not the journal.", valueName: "file")
    )
    var log: String?

    @Flag(
        help: ArgumentHelp(
            "Test sharing, limits, monitoring and checkpoints on the emptiest NVIDIA GPU instead; exits with 1 if one "
                + "fails. Godwit's GPU checkpoints have never run on a real GPU."
        )
    )
    var gpuTest = false

    func validate() throws {
        if log != nil, bundle == nil { throw ValidationError("--log needs --bundle") }
        if gpuTest, bundle != nil { throw ValidationError("give either --gpu-test or --bundle") }
    }

    func run() async throws {
        try await AgentProgram.exitOnFailure {
            if gpuTest { return try await AgentProgram.testGPUs(configurationPath: config, asJSON: output == .json) }
            if let bundle {
                return try await AgentProgram.writeBundle(to: bundle, configurationPath: config, logPath: log)
            }
            try await AgentProgram.doctor(configurationPath: config, asJSON: output == .json)
        }
    }
}

/// `godwitd recover`.
struct RecoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Recover from a permanent loss of quorum: form a single-node cluster from this node's log.",
        discussion: """
            Writes that are missing from this node's log are lost. First stop the agent of every voter and standby. \
            Workers may keep running, and join the new cluster by themselves.

            Choose the node with the most recent log; the command prints its last entry before it asks for \
            confirmation. The old log is kept. The other voters and standbys are refused until you move aside the \
            folder 'state' within their folders.state and start them with --join. The jobs of other nodes are \
            requeued once their containers can no longer be running.

            The command is refused while an agent uses this state, while a voter, a standby or a worker that still \
            has a leader answers, if the state is damaged, or if the node is already a single-node cluster. Exit \
            codes: 0 done, 1 refused or failed, 64 not confirmed, 78 invalid configuration. See operating/cluster.md \
            in the manual.

              godwitd recover
            """
    )

    @Option(name: .long, help: "The configuration file of this node's agent (YAML or JSON).")
    var config = AgentProgram.defaultConfigurationPath

    @Flag(name: .long, help: "Do not ask for a confirmation.")
    var yes = false

    func run() async throws {
        try await AgentProgram.exitOnFailure {
            try await AgentProgram.recover(configurationPath: config, isConfirmed: yes)
        }
    }
}

/// The output format of `doctor`.
enum DoctorOutput: String, ExpressibleByArgument, CaseIterable { case table, json }

extension NodeRole: ExpressibleByArgument {}
