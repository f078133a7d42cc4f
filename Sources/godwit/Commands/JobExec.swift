import ArgumentParser
import Glibc
import LinuxSystem

/// `godwit job exec`.
struct JobExec: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "exec",
        abstract: "Run a program in the container of a job, and end with its exit code.",
        discussion: """
            Options stand before the job. The program has the job's user, variables and limits, and is killed when this \
            command ends or the job moves. Status 255 says that it could not be started. There is no JSON.

              godwit job exec train ls -l /results
              godwit job exec -it 'sweep[17]' sh
              godwit job exec -i train python - <check.py
            """
    )

    @Flag(name: .shortAndLong, help: "Pass standard input on.")
    var interactive = false

    @Flag(name: .shortAndLong, help: "Give the program a terminal; yours gets all that it writes, as it is.")
    var tty = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    @Argument(
        parsing: .captureForPassthrough,
        help: ArgumentHelp("The job, then the program and its arguments.", valueName: "job command")
    )
    var words: [String] = []

    private var line: [String] { words.withoutSeparator }

    func validate() throws {
        if ["-h", "--help"].contains(line.first) { throw CleanExit.helpRequest(self) }
        if let job = line.first, job.hasPrefix("-") { throw ValidationError("Unknown option '\(job)'") }
        guard line.count > 1 else { throw ValidationError("Name a job and a program") }
        if line[1].hasPrefix("-") { throw ValidationError("Options stand before the job; '\(line[1])' is no program") }
    }

    func run(in surroundings: Surroundings) async throws -> ExitStatus {
        try await options.withConnection(in: surroundings) { agent in
            let size = tty ? RawTerminal.size : nil
            let command = try await RemoteCommand(Array(line.dropFirst()), in: line[0], terminal: size, through: agent)
            let (interruptions, receiver) = AsyncStream<ExitStatus>.makeStream()
            // The terminal has to be restored first.
            surroundings.divertInterrupt(receiver)
            let terminal = tty && interactive ? RawTerminal() : nil
            defer { terminal?.restore() }
            let input = interactive ? BlockingStream(OwnedDescriptor(owning: dup(STDIN_FILENO))) : nil
            command.feed(from: input, thenClosing: !tty)
            return try await withThrowingTaskGroup(of: ExitStatus?.self) { tasks in
                tasks.addTask(name: "exec.output") { try await attach(to: command, in: surroundings) }
                tasks.addTask(name: "exec.interruption") { await interruptions.first { _ in true } }
                if let size { tasks.addTask(name: "exec.window") { try await follow(size, for: command) } }
                defer { tasks.cancelAll() }
                while let result = try await tasks.next() { if let result { return result } }
                return .interrupted
            }
        }
    }

    private func attach(to command: RemoteCommand, in surroundings: Surroundings) async throws -> ExitStatus {
        try await Terminal.$isRaw.withValue(tty || options.outputOptions.raw) {
            defer { surroundings.output.finish() }
            return ExitStatus(
                rawValue: try await command.status {
                    try surroundings.output.send($0)
                } errors: {
                    try? surroundings.diagnostics.send($0)
                }
            )
        }
    }

    /// Tells the program when the window changes.
    private func follow(_ first: TerminalSize, for command: RemoteCommand) async throws -> ExitStatus? {
        var told = first
        while true {
            try await Task.sleep(for: .milliseconds(250))
            guard case let size = RawTerminal.size, size != told else { continue }
            told = size
            try? await command.resize(to: size)
        }
    }
}

extension [String] {
    /// Words that were captured for another program, without a `--` before or behind the first.
    var withoutSeparator: [String] {
        var line = self
        if let place = line.prefix(2).firstIndex(of: "--") { line.remove(at: place) }
        return line
    }
}
