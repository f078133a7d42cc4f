package import ClusterModel
package import RPCMessages
import SwiftProtobuf

/// Why a call did not succeed.
///
/// A failure that a handler throws reaches the caller unchanged.
package struct RPCFailure: Error, Sendable, Equatable, CustomStringConvertible {
    /// The machine-readable cause; the same cases as `Failure.Code` in `rpc.proto`.
    package enum Code: Int, Sendable, CaseIterable {
        /// The request itself is wrong.
        case invalid = 1
        case notFound = 2
        /// Not possible in the present state.
        case conflict = 3
        /// The caller lacks permission.
        case forbidden = 4
        /// Try again, perhaps elsewhere.
        case unavailable = 5
        case deadlineExceeded = 6
        case cancelled = 7
        /// A resource limit was reached.
        case exhausted = 8
        /// The callee does not know the method, or no common protocol version exists.
        case unimplemented = 9
        case `internal` = 10

        /// The general reason, for failures that have no specific one.
        package var reason: Reason {
            let name =
                switch self {
                case .invalid: "invalid"
                case .notFound: "notFound"
                case .conflict: "conflict"
                case .forbidden: "forbidden"
                case .unavailable: "unavailable"
                case .deadlineExceeded: "timedOut"
                case .cancelled: "cancelled"
                case .exhausted: "exhausted"
                case .unimplemented: "unsupported"
                case .internal: "internal"
                }
            return Reason(Reason.Code(rawValue: name))
        }
    }

    package var code: Code
    /// One line for people: what failed, why, what to do next.
    package var message: String
    /// The cause, for programs.
    package var reason: Reason
    /// The validation errors of a submitted document, such as a job file, when the code is `invalid`.
    package var problems: [DocumentProblem]
    /// Whether the call certainly had no effect, so that it is safe to retry.
    ///
    /// If false, the call may or may not have been executed.
    package var isSafeToRetry: Bool

    package init(
        _ code: Code,
        _ message: String,
        reason: Reason? = nil,
        problems: [DocumentProblem] = [],
        isSafeToRetry: Bool = false
    ) {
        self.reason = reason ?? code.reason
        self.code = code
        self.message = message
        self.problems = problems
        self.isSafeToRetry = isSafeToRetry
    }

    package var description: String { ([message] + problems.map(\.description)).joined(separator: "\n") }

    /// Reads a failure from its wire message.
    ///
    /// A code that this version does not know counts as `internal`.
    package init(_ wire: WireFailure) {
        code = Code(rawValue: wire.code.rawValue) ?? .internal
        message = wire.message
        reason = Reason(wire.reason) ?? code.reason
        isSafeToRetry = wire.notBegun
        problems = wire.problems.map { problem in
            DocumentProblem(
                position: SourcePosition(line: Int(problem.line), column: Int(problem.column)),
                path: problem.path,
                message: problem.message
            )
        }
    }

    /// The failure as a wire message.
    package var wire: WireFailure {
        WireFailure.with { failure in
            failure.code = WireFailure.Code(rawValue: code.rawValue) ?? .internal
            failure.message = message
            failure.reason = reason.wire
            failure.notBegun = isSafeToRetry
            failure.problems = problems.map { problem in
                WireDocumentProblem.with { wire in
                    wire.line = UInt32(clamping: problem.position.line)
                    wire.column = UInt32(clamping: problem.position.column)
                    wire.path = problem.path
                    wire.message = problem.message
                }
            }
        }
    }
}
