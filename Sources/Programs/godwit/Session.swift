import Reports
import JobClient
import Glibc
import LinuxSystem

/// Connects the user's standard streams and terminal to a program in a job's container.
struct Session: Sendable {
    let interactive: Bool
    let tty: Bool
    /// Whether control characters are left unescaped even without `tty`.
    let isRaw: Bool

    /// Runs a command until it ends or is interrupted.
    ///
    /// If `arguments` is empty, runs the job's own command.
    func run(
        _ arguments: [String],
        in job: String,
        container: String? = nil,
        through agent: any AgentConnection,
        until interruptions: AsyncStream<ExitStatus>? = nil,
        in context: CommandContext
    ) async throws -> ExitStatus {
        let size = tty ? RawTerminal.size : nil
        let command = try await RemoteCommand(arguments, in: job, container: container, terminal: size, through: agent)
        let terminal = tty && interactive ? RawTerminal() : nil
        defer { terminal?.restore() }
        let input = interactive ? BlockingStream(OwnedDescriptor(owning: dup(STDIN_FILENO))) : nil
        command.sendInput(from: input, thenClosing: !tty)
        return try await withThrowingTaskGroup(of: ExitStatus?.self) { tasks in
            tasks.addTask(name: "exec.output") { try await attach(to: command, in: context) }
            tasks.addTask(name: "exec.interruption") { await interruptions?.first { _ in true } }
            if let size { tasks.addTask(name: "exec.window") { try await forwardResizes(size, for: command) } }
            defer { tasks.cancelAll() }
            while let result = try await tasks.next() { if let result { return result } }
            return .interrupted
        }
    }

    private func attach(to command: RemoteCommand, in context: CommandContext) async throws -> ExitStatus {
        try await RawText.$isEnabled.withValue(tty || isRaw) {
            defer { context.output.finish() }
            return ExitStatus(
                rawValue: try await command.waitForExit {
                    try context.output.send($0)
                } errors: {
                    try? context.diagnostics.send($0)
                }
            )
        }
    }

    /// Sends changes of the terminal's size to the program.
    private func forwardResizes(_ first: TerminalSize, for command: RemoteCommand) async throws -> ExitStatus? {
        var lastSize = first
        while true {
            try await Task.sleep(for: .milliseconds(250))
            guard case let size = RawTerminal.size, size != lastSize else { continue }
            lastSize = size
            try? await command.resize(to: size)
        }
    }
}
