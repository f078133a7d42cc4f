import Reports
import JobClient
import JobModel
import ControlAPI
import FoundationEssentials
import Glibc
import LinuxSystem
import Synchronization

/// A command's access to the terminal, clock, environment and cluster, which tests can replace.
struct CommandContext: Sendable {
    /// Standard output, for the command's result.
    var output: OutputChannel
    /// Standard error: progress and problems.
    var diagnostics: OutputChannel
    /// Seconds since 1970.
    var now: @Sendable () -> Double
    /// Sleeps for a duration.
    ///
    /// A replacement in tests must really suspend, because progress indicators call this in a loop until cancelled.
    var sleep: @Sendable (Duration) async throws -> Void
    var environment: @Sendable (String) -> String?
    /// The names of all environment variables.
    var environmentNames: [String] = []
    var calendar: LocalCalendar
    var readStandardInput: @Sendable () throws -> [UInt8]
    var connect: @Sendable (ConnectionRequest) async throws -> any AgentConnection
    /// Sets the text that is written to standard error on Ctrl-C, before the process exits with status 130.
    var onInterrupt: @Sendable (String) -> Void
    /// Makes the first Ctrl-C or SIGTERM send its exit status to a stream instead of ending the process.
    ///
    /// A second signal still ends it.
    var divertInterrupt: @Sendable (AsyncStream<ExitStatus>.Continuation) -> Void = { _ in }
    /// Prompts the user and reads one line; nil without a terminal.
    var prompt: @Sendable (String) -> String? = { _ in nil }
    /// Like `prompt`, but without echoing the input.
    var promptSecret: @Sendable (String) -> [UInt8]? = { _ in nil }
    /// Opens a file in the user's editor, and returns false if the editor fails.
    var edit: @Sendable (String) -> Bool = { _ in false }

    /// The real terminal, clock, environment and cluster.
    static func live(_ identity: PreloadedIdentity) -> CommandContext {
        // Ignore SIGPIPE, which would end the process silently. write(2) then reports a closed pipe as EPIPE.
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
            connect: { try await ControlConnection.open($0, preloaded: identity) },
            onInterrupt: { Interruption.note.set(Terminal.sanitized($0)) },
            divertInterrupt: { receiver in Interruption.receiver.withLock { $0 = receiver } },
            prompt: { question in
                guard isatty(STDIN_FILENO) == 1, isatty(STDERR_FILENO) == 1 else { return nil }
                OutputChannel.standardError().write(question)
                return readLine() ?? ""
            },
            promptSecret: { question in
                var before = termios()
                guard unsafe tcgetattr(STDIN_FILENO, &before) == 0 else { return nil }
                var modes = before
                // Treat Ctrl-C as the end of the line, because exiting here would leave the terminal's echo off.
                modes.c_lflag &= ~tcflag_t(ECHO | ISIG)
                // Index 11 is VEOL, and 3 is the code of Ctrl-C.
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
                // The editor must run in this process group to be able to use the terminal.
                let words = ["sh", "-c", #"${VISUAL:-${EDITOR:-vi}} "$1""#, "sh", path]
                return (try? ProcessRunner.runInForeground(words))?.isSuccess == true
            }
        )
    }
}

/// The agents to connect to, and the identity to use.
struct ConnectionRequest: Sendable, Equatable {
    /// The agent addresses that the user gave, in the order to try them; empty uses the configured agents.
    var agents: [String]
    /// The identity file with the certificate, key and CA; nil uses the configured file.
    var identity: String?
    /// The timeout for each call; nil uses the call's own default.
    var timeout: Duration?
}

/// Exits without running exit handlers.
///
/// They would tear down libraries that a connection's threads may still be using.
func endProcess(_ status: ExitStatus) -> Never { _exit(status.rawValue) }
