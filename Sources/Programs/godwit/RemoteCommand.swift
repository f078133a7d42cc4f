import JobClient
import ControlMessages
import FoundationEssentials
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf
import Transport

/// A program that runs in a job's container, with its input and output forwarded through an agent.
struct RemoteCommand: Sendable {
    private let call: RPCExchange<WirePortConnectRequest, WirePortConnectReply>

    /// Starts the program, on a terminal if a size is given; without `arguments` it starts the job's own command.
    init(
        _ arguments: [String],
        in job: String,
        container: String? = nil,
        terminal: TerminalSize? = nil,
        through agent: any AgentConnection
    ) async throws {
        let pass = try await agent.call(
            .jobExec,
            .with {
                $0.job.nameOrID = job
                $0.command = arguments
                $0.isOwn = arguments.isEmpty
                $0.container = container ?? ""
            }
        )
        var first = Self.message(terminal)
        first.node = pass.node
        first.pass = pass.pass
        call = try agent.exchange(.portConnect, first)
    }

    /// Forwards a stream to the program's input in a separate task, because a read cannot be cancelled.
    func sendInput(from input: BlockingStream?, thenClosing closes: Bool = true) {
        Task(name: "command.input") {
            // Send errors are ignored here, because `waitForExit` gets the same failure from the reply stream.
            while let bytes = await input?.read(), (try? await call.send(.with { $0.data = Data(bytes) })) == true {}
            // On a terminal, Ctrl-D signals the end of input.
            if closes { call.finish() } else if input != nil { _ = try? await call.send(.with { $0.data = Data([4]) }) }
        }
    }

    /// Sends the program's whole input.
    func sendInput(_ bytes: [UInt8]) async throws {
        let pieceSize = 16 << 10
        for start in stride(from: 0, to: bytes.count, by: pieceSize) {
            _ = try await call.send(.with { $0.data = Data(bytes[start...].prefix(pieceSize)) })
        }
        call.finish()
    }

    func resize(to size: TerminalSize) async throws { try await call.send(Self.message(size)) }

    /// Forwards the program's output, and returns its exit code.
    func waitForExit(
        output: ([UInt8]) async throws -> Void,
        errors: ([UInt8]) throws -> Void
    ) async throws -> Int32 {
        do {
            for try await reply in call.replies {
                if reply.isLast { return reply.exitCode }
                if !reply.data.isEmpty { try await output(Array(reply.data)) }
                try errors(Array(reply.errorData))
            }
        } catch let failure as RPCFailure {
            throw CommandFailure(failure.wire)
        }
        throw CommandFailure(.unreachable, "the agent did not report the program's exit status")
    }

    private static func message(_ size: TerminalSize?) -> WirePortConnectRequest {
        .with {
            $0.rows = UInt32(size?.rows ?? 0)
            $0.columns = UInt32(size?.columns ?? 0)
        }
    }
}

/// The user's terminal in raw mode.
struct RawTerminal: Sendable {
    private var savedModes = termios()

    /// Fails if standard input is not a terminal.
    init?() {
        guard unsafe tcgetattr(STDIN_FILENO, &savedModes) == 0 else { return nil }
        var modes = savedModes
        unsafe cfmakeraw(&modes)
        unsafe tcsetattr(STDIN_FILENO, TCSANOW, &modes)
    }

    func restore() {
        var modes = savedModes
        unsafe tcsetattr(STDIN_FILENO, TCSADRAIN, &modes)
    }

    /// The size of the terminal on standard output; 24 by 80 if there is none.
    static var size: TerminalSize {
        var window = winsize()
        _ = unsafe ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &window)
        return window.ws_row > 0 ? .init(rows: window.ws_row, columns: window.ws_col) : .init(rows: 24, columns: 80)
    }
}
