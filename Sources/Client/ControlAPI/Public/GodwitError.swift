import ClusterModel
import TLS
import Transport

/// Why a call to a cluster did not succeed.
public struct GodwitError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The category of a failure.
    public enum Code: Sendable {
        /// An argument, the document or the identity file is wrong.
        case invalid
        /// There is no such job.
        case notFound
        /// The request conflicts with the cluster's state, for example because a deadline cannot be met or a name is
        /// taken.
        case conflict
        /// The certificate is not trusted, or lacks the required role.
        case forbidden
        /// No agent answers, the connection was lost, or the cluster has no leader: reconnect and try again.
        case unavailable
        /// The agent did not answer in time; this says nothing about a job's deadline.
        case timedOut
        /// One of the agent's limits was reached.
        case exhausted
        /// The versions of the agent and this library are incompatible.
        case unsupported
        /// The agent failed; its log says more.
        case `internal`
    }

    /// One mistake in a job's document.
    public struct Problem: Sendable, Hashable, CustomStringConvertible {
        /// Counted from 1.
        public let line: Int
        /// Counted from 1.
        public let column: Int
        /// The path of the faulty key, such as `resources.memory`; empty for the whole document.
        public let path: String
        /// A human-readable description of the mistake.
        public let message: String

        /// The position, key path and message in one line.
        public var description: String { "\(line):\(column): \(path.isEmpty ? "" : path + ": ")\(message)" }
    }

    /// What kind of failure it is.
    public let code: Code
    /// A human-readable line with the failure, its cause and the remedy.
    public let message: String
    /// The cause, in more detail than ``code``.
    public let reason: GodwitReason
    /// The mistakes of a document that was refused as `invalid`.
    public private(set) var problems: [Problem] = []
    /// The changes that converting the document made or would require.
    public internal(set) var notes: [JobNote] = []
    /// True if the cluster is known to have done nothing; false if the outcome is unknown.
    public private(set) var wasNotBegun = true

    /// The message, and each problem and note in a line of its own.
    public var description: String {
        ([message] + problems.map(\.description) + notes.map(\.description)).joined(separator: "\n")
    }

    /// An error that occurred before anything was sent.
    init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
        reason = GodwitReason(Reason(Reason.Code(rawValue: "\(code)")))
    }

    init(_ failure: RPCFailure) {
        code =
            switch failure.code {
            case .invalid: .invalid
            case .notFound: .notFound
            case .conflict: .conflict
            case .forbidden: .forbidden
            // A cancellation that the caller did not cause comes from an agent that is shutting down.
            case .unavailable, .cancelled: .unavailable
            case .deadlineExceeded: .timedOut
            case .exhausted: .exhausted
            case .unimplemented: .unsupported
            case .internal: .internal
            }
        message = failure.message
        wasNotBegun = failure.isSafeToRetry
        reason = GodwitReason(failure.reason)
        problems = failure.problems.map {
            Problem(line: $0.position.line, column: $0.position.column, path: $0.path, message: $0.message)
        }
    }
}

/// Runs `body`, and converts its errors to public types.
func withPublicErrors<Value>(_ body: () async throws -> Value) async throws -> Value {
    try Task.checkCancellation()
    do {
        return try await body()
    } catch {
        try Task.checkCancellation()
        if let error = error as? TLSError { throw GodwitError(.invalid, error.message) }
        throw GodwitError(error as? RPCFailure ?? RPCFailure(.internal, "\(error)"))
    }
}
