import Reports
import JobClient
import JobModel
import ControlAPI
import FoundationEssentials
import Glibc
import LinuxSystem
import Synchronization

/// Everything a command takes from outside.
struct CommandContext: Sendable {
    /// Standard output: what the user asked for.
    var output: OutputChannel
    /// Standard error: progress and problems.
    var diagnostics: OutputChannel
    /// Seconds since 1970.
    var now: @Sendable () -> Double
    /// Sleeps; it must suspend, because progress indicators call it in a loop until they are cancelled.
    var sleep: @Sendable (Duration) async throws -> Void
    var environment: @Sendable (String) -> String?
    /// The names of all environment variables.
    var environmentNames: [String] = []
    var calendar: LocalCalendar
    var readStandardInput: @Sendable () throws -> [UInt8]
    var connect: @Sendable (ConnectionRequest) async throws -> any AgentConnection
    /// Prepares for the user's Ctrl-C: the text is written to standard error, then the process ends with status 130.
    var onInterrupt: @Sendable (String) -> Void
    /// Sends the exit status of the first Ctrl-C or SIGTERM to a stream; only a second signal ends the process.
    var divertInterrupt: @Sendable (AsyncStream<ExitStatus>.Continuation) -> Void = { _ in }
    /// Shows a question and reads the line that is typed; nil when there is no terminal for that.
    var ask: @Sendable (String) -> String? = { _ in nil }
    /// The same without showing what is typed.
    var askSecret: @Sendable (String) -> [UInt8]? = { _ in nil }
    /// Lets the user change a file; false when the editor failed.
    var edit: @Sendable (String) -> Bool = { _ in false }

    /// The real terminal, clock, environment and cluster.
    static func live(_ identity: EarlyIdentity) -> CommandContext {
        // A closed pipe is reported by write(2) as EPIPE; the signal would end the process without a word.
        _ = signal(SIGPIPE, SIG_IGN)
        Interruption.prepare()
        return CommandContext(
            output: .standardOutput(),
            diagnostics: .standardError(),
            now: {
                var time = timespec()
                unsafe clock_gettime(CLOCK_REALTIME, &time)
                return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
            },
            sleep: { try await Task.sleep(for: $0) },
            environment: { name in unsafe getenv(name).map { unsafe String(cString: $0) } },
            environmentNames: Array(ProcessInfo.processInfo.environment.keys),
            calendar: .local,
            readStandardInput: { try File.readStandardInput() },
            connect: { try await ControlConnection.open($0, early: identity) },
            onInterrupt: { Interruption.note.set(Terminal.harmless($0)) },
            divertInterrupt: { receiver in Interruption.receiver.withLock { $0 = receiver } },
            ask: { question in
                guard isatty(STDIN_FILENO) == 1, isatty(STDERR_FILENO) == 1 else { return nil }
                OutputChannel.standardError().write(question)
                return readLine() ?? ""
            },
            askSecret: { question in
                var before = termios()
                guard unsafe tcgetattr(STDIN_FILENO, &before) == 0 else { return nil }
                var modes = before
                // Ctrl-C would leave the terminal without its echo, so it only ends the line.
                modes.c_lflag &= ~tcflag_t(ECHO | ISIG)
                modes.c_cc.11 = 3
                unsafe tcsetattr(STDIN_FILENO, TCSAFLUSH, &modes)
                defer { unsafe tcsetattr(STDIN_FILENO, TCSAFLUSH, &before) }
                OutputChannel.standardError().write(question)
                defer { OutputChannel.standardError().write("\n") }
                var line = [UInt8](repeating: 0, count: 4096)
                let count = max(0, unsafe read(STDIN_FILENO, &line, line.count))
                return line[..<count].last == 3 ? [] : Array(line[..<count])
            },
            edit: { path in
                // In this process's group, or it could not use the terminal.
                let words = ["sh", "-c", #"${VISUAL:-${EDITOR:-vi}} "$1""#, "sh", path]
                return (try? ProcessRunner.runInForeground(words))?.isSuccess == true
            }
        )
    }
}

/// The agents to connect to, and the identity to use.
struct ConnectionRequest: Sendable, Equatable {
    /// As the user named them, in the order in which they are tried; empty means the usual ones.
    var agents: [String]
    /// File with certificate, key and authority; nil means the usual one.
    var identity: String?
    /// The longest that one call may take; nil means that the call decides.
    var timeout: Duration?
}

/// Ends the process with the status, skipping exit handlers: threads of a connection may still run in libraries that
/// exit handlers tear down.
func endProcess(_ status: ExitStatus) -> Never { _exit(status.rawValue) }
