import ClusterModel
import ArgumentParser
import Glibc
import JobClient
import LinuxSystem
import Reports
import Transport

/// `godwit ssh`.
struct SSHGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ssh",
        abstract: "Reach your jobs and workspaces with ssh, scp, rsync and editors.",
        subcommands: [SSHConfig.self, SSHProxy.self]
    )
}

/// `godwit ssh config`.
struct SSHConfig: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "config",
        abstract: "Print the lines for ~/.ssh/config that make 'ssh NAME.godwit' work.",
        discussion: """
            Put them before any 'Host *' section. They need no key, and apply only to names that end in .godwit. \
            They keep --agent and --identity; without these, ssh uses your current context. There is no JSON.

              godwit ssh config >>~/.ssh/config
              ssh train.godwit
            """
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        // An editor may start ssh with another PATH and working directory.
        let program = BundledPrograms.archive.map { $0 + "/bin/godwit" } ?? FileSystem.linkTarget("/proc/self/exe")
        var words = [program ?? "godwit", "ssh", "proxy"] + options.agents.flatMap { ["--agent", $0] }
        if let identity = options.identity {
            let folder = identity.hasPrefix("/") ? nil : FileSystem.linkTarget("/proc/self/cwd")
            words += ["--identity", folder.map { "\($0)/\(identity)" } ?? identity]
        }
        guard !words.joined().contains(where: \.isNewline) else {
            throw CommandFailure(.usage, "ssh's configuration cannot hold a path with a line break; rename the file")
        }
        try context.output.send(Self.lines(running: words))
        return .success
    }

    /// The section of ssh's configuration; it begins with an empty line, in case the file lacks its last line break.
    static func lines(running words: [String]) -> String {
        let quoted = words.map { word in
            word.allSatisfy { $0.isLetter || $0.isNumber || "/.-_:".contains($0) }
                ? word : word.quotedForShell.replacing("%", with: "%%")
        }
        return """

            # Godwit's jobs and workspaces. TLS identifies the cluster and you, so ssh needs no keys for them.
            Host *\(SSHConnection.hostSuffix)
                ProxyCommand \(quoted.joined(separator: " ")) -- '%h'
                StrictHostKeyChecking no
                UserKnownHostsFile /dev/null
                ServerAliveInterval 0
                LogLevel ERROR

            """
    }
}

/// `godwit ssh proxy`.
struct SSHProxy: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "proxy",
        abstract: "Connect standard input and output to an ssh server in a job or workspace.",
        discussion: """
            ssh runs this as its ProxyCommand; see 'godwit ssh config'. It wakes a sleeping workspace. The access is \
            that of 'godwit job exec'. There is no JSON.
            """
    )

    @Argument(help: ArgumentHelp("A workspace or job, with or without .godwit.", valueName: "name"))
    var host: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        guard !context.output.isTerminal else {
            throw CommandFailure(.usage, "this command is for ssh to run; 'godwit ssh config' prints the settings")
        }
        return try await options.withConnection(in: context) { agent in
            do {
                let connection = try await SSHConnection(to: host, through: agent) {
                    context.diagnostics.write("godwit: \(oneLine($0))\n")
                }
                let input = BlockingStream(OwnedDescriptor(owning: dup(STDIN_FILENO)))
                // A read cannot be cancelled, so nothing waits for this task.
                Task(name: "ssh.input") {
                    while let bytes = await input.read(), await connection.send(bytes) {}
                    connection.finish()
                }
                try await connection.receive { try context.output.send($0) }
                return .success
            } catch let failure as RPCFailure {
                throw CommandFailure(failure.wire)
            }
        }
    }
}
