import JobClient
import ArgumentParser

/// `godwit job exec`.
struct JobExec: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "exec",
        abstract: "Run a program in a job's container, and exit with its exit code.",
        discussion: """
            Options go before the job name. The program gets the job's user, environment and limits, and is killed \
            when this command exits or the job migrates. Exit status 255 means that it could not be started. There is \
            no JSON.

              godwit job exec train ls -l /results
              godwit job exec -it 'sweep[17]' sh
              godwit job exec -i train python - <check.py
            """
    )

    @Flag(name: .shortAndLong, help: "Forward standard input.")
    var interactive = false

    @Flag(name: .shortAndLong, help: "Allocate a terminal; its output reaches yours unfiltered.")
    var tty = false

    @OptionGroup var container: ContainerOption

    @OptionGroup(title: "Global options") var options: ClusterOptions

    @Argument(
        parsing: .captureForPassthrough,
        help: ArgumentHelp("The job, then the program and its arguments.", valueName: "job command")
    )
    var arguments: [String] = []

    private var commandLine: [String] { arguments.withoutSeparator }

    func validate() throws {
        if ["-h", "--help"].contains(commandLine.first) { throw CleanExit.helpRequest(self) }
        if let job = commandLine.first, job.hasPrefix("-") { throw ValidationError("Unknown option '\(job)'") }
        guard commandLine.count > 1 else { throw ValidationError("Name a job and a program") }
        if commandLine[1].hasPrefix("-") {
            throw ValidationError("Options go before the job name; '\(commandLine[1])' is not a program")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.withConnection(in: context) { agent in
            let (interruptions, receiver) = AsyncStream<ExitStatus>.makeStream()
            // Catch Ctrl-C, because the terminal must be restored before exiting.
            context.divertInterrupt(receiver)
            return try await Session(interactive: interactive, tty: tty, isRaw: options.outputOptions.raw)
                .run(
                    Array(commandLine.dropFirst()),
                    in: commandLine[0],
                    container: container.name,
                    through: agent,
                    until: interruptions,
                    in: context
                )
        }
    }
}

extension [String] {
    /// The pass-through arguments, without a `--` in the first or second position.
    var withoutSeparator: [String] {
        var commandLine = self
        if let index = commandLine.prefix(2).firstIndex(of: "--") { commandLine.remove(at: index) }
        return commandLine
    }
}
