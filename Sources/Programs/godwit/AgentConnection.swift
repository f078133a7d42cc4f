import Methods
import SwiftProtobuf
import Transport

/// The agent's side of a command.
///
/// Refusals and failures of the connection are thrown as `CommandFailure`.
protocol AgentConnection: Sendable {
    /// Whom the agent takes the caller for; nil with the certificate of a node.
    var user: String? { get }

    /// Calls a method that answers once.
    func call<Request, Reply>(_ method: Method<Request, Reply>, _ request: Request) async throws -> Reply

    /// Hands over each reply until there are no more or `receive` returns false.
    func follow<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        while receive: (Reply) throws -> Bool
    ) async throws

    /// Begins a call that streams both ways; what it gives throws `RPCFailure`.
    func exchange<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request
    ) throws -> RPCExchange<Request, Reply>

    /// Ends the connection; nothing may be asked after it.
    func close() async
}

extension AgentConnection {
    /// Calls a method with an empty request.
    func call<Request, Reply>(_ method: Method<Request, Reply>) async throws -> Reply {
        try await call(method, Request())
    }

    /// Hands over each reply until there are no more.
    func stream<Request, Reply>(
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
