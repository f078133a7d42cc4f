package import JobClient
package import Methods
import SwiftProtobuf
package import Transport

/// A connection that uses an existing client and never closes it.
package protocol BorrowedConnection: AgentConnection {
    /// Carries the calls.
    var client: ControlClient { get }
}

extension BorrowedConnection {
    /// Passes each reply of a stream to `receive`, until `receive` returns false.
    package func follow<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        while receive: (Reply) throws -> Bool
    ) async throws {
        for try await reply in client.stream(method, request) where try !receive(reply) { break }
    }

    /// Opens a call that streams in both directions.
    package func exchange<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request
    ) -> RPCExchange<Request, Reply> {
        client.exchange(method, request)
    }

    /// Leaves the client open for its owner.
    package func close() async {}
}
