package import JobClient
package import Methods
import SwiftProtobuf
package import Transport

/// A connection whose client belongs to somebody else, who keeps it open.
package protocol BorrowedConnection: AgentConnection {
    /// Carries the calls.
    var client: ControlClient { get }
}

extension BorrowedConnection {
    package func follow<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        while receive: (Reply) throws -> Bool
    ) async throws {
        for try await reply in client.stream(method, request) where try !receive(reply) { break }
    }

    package func exchange<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request
    ) -> RPCExchange<Request, Reply> {
        client.exchange(method, request)
    }

    package func close() async {}
}
