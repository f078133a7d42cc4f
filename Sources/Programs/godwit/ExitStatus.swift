import Reports
import JobClient
import Transport
import ControlMessages
import JobModel
import Transport

/// The program's exit status, as documented in `godwit --help` and godwit(1).
struct ExitStatus: Sendable, Equatable {
    /// The exit code, which can be any number because `godwit run` exits with its container's exit code.
    let rawValue: Int32

    static let success = Self(rawValue: 0)
    /// The agent refused the request, or the job did not complete.
    static let failure = Self(rawValue: 1)
    static let usage = Self(rawValue: 2)
    static let notFound = Self(rawValue: 3)
    /// Not admitted: the deadline cannot be met, an image file or path is missing, or a difference was not accepted.
    static let refused = Self(rawValue: 4)
    /// No agent could be reached, or none could serve the request now.
    static let unreachable = Self(rawValue: 5)
    static let forbidden = Self(rawValue: 6)
    static let timedOut = Self(rawValue: 7)
    static let interrupted = Self(rawValue: 130)
}

/// A command's error: one line that says what failed, why, and what to do next.
struct CommandFailure: Error, Sendable, Equatable {
    var status: ExitStatus
    /// The error text, without the program's name or a final full stop.
    var message: String
    /// The cause that an agent gave.
    var reason: Reason?
    /// The validation errors, if the submitted document was invalid.
    var problems: [WireDocumentProblem] = []
    /// The validation errors with their source lines, printed before the message.
    var excerpt = ""

    init(_ status: ExitStatus, _ message: String) {
        self.status = status
        self.message = message
    }

    /// Converts an agent's error.
    init(_ failure: WireFailure) {
        status =
            switch failure.code {
            case .notFound: .notFound
            case .forbidden: .forbidden
            case .unavailable: .unreachable
            case .deadlineExceeded: .timedOut
            case .unspecified, .invalid, .conflict, .cancelled, .exhausted, .unimplemented, .internal, .UNRECOGNIZED:
                .failure
            }
        message = failure.message.isEmpty ? "the agent refused without a reason (\(failure.code))" : failure.message
        reason = RPCFailure(failure).reason
        problems = failure.problems
    }
}

extension CommandFailure: AgentFailure {
    var rpcFailure: RPCFailure {
        var wire = WireFailure()
        wire.code =
            switch status {
            case .notFound: .notFound
            case .forbidden: .forbidden
            case .unreachable: .unavailable
            case .timedOut: .deadlineExceeded
            default: .invalid
            }
        wire.message = message
        wire.problems = problems
        if let reason { wire.reason = reason.wire }
        return RPCFailure(wire)
    }

    /// Prints the failure on standard error.
    func report(in context: CommandContext) {
        context.diagnostics.write(excerpt)
        context.diagnostics.write("godwit: \(context.calendar.localized(oneLine(message)))\n")
    }
}
