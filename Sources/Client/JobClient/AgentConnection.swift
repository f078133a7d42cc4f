import ClusterModel
package import Methods
import SwiftProtobuf
package import Transport

/// A connection to an agent, implemented by each front end, such as the command line or the Swift library.
///
/// Refusals and failures of the connection are thrown as an ``AgentFailure``.
package protocol AgentConnection: Sendable {
    /// The authenticated user; nil with the certificate of a node.
    var user: String? { get }

    /// Calls a method that answers once.
    func call<Request, Reply>(_ method: Method<Request, Reply>, _ request: Request) async throws -> Reply

    /// Passes each reply to `receive`, until the stream ends or `receive` returns false.
    func follow<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        while receive: (Reply) throws -> Bool
    ) async throws

    /// Opens a bidirectional stream, whose operations throw `RPCFailure`.
    func exchange<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request
    ) throws -> RPCExchange<Request, Reply>

    /// Closes the connection, which must not be used afterwards.
    func close() async
}

extension AgentConnection {
    /// Runs `body` with the connection, and then closes it, also after an error.
    package func closing<Value>(after body: (any AgentConnection) async throws -> Value) async throws -> Value {
        do {
            let value = try await body(self)
            await close()
            return value
        } catch {
            await close()
            throw error
        }
    }

    /// Calls a method with an empty request.
    package func call<Request, Reply>(_ method: Method<Request, Reply>) async throws -> Reply {
        try await call(method, Request())
    }

    /// Passes each reply to `receive` until the stream ends.
    package func stream<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        receive: (Reply) throws -> Void
    ) async throws {
        try await follow(method, request) { reply in
            try receive(reply)
            return true
        }
    }
}

/// The error type of a front end's connections; a submission inspects it and passes it on.
package protocol AgentFailure: Error {
    /// A human-readable description in one line.
    var message: String { get set }
    /// Its code and details.
    var rpcFailure: RPCFailure { get }
}

extension RPCFailure: AgentFailure {
    package var rpcFailure: RPCFailure { self }
}

extension AgentFailure {
    /// Whether the agent answered and refused: it is too old for the call, or the user lacks the role.
    var isRefusal: Bool { ![.notFound, .unavailable, .deadlineExceeded].contains(rpcFailure.code) }
}

extension RPCFailure {
    /// An error that the client detected before it sent anything.
    static func local(_ message: String, problems: [DocumentProblem] = []) -> Self {
        Self(.invalid, message, problems: problems, isSafeToRetry: true)
    }
}
