import JobClient
import Methods
import SwiftProtobuf
import Synchronization
import Transport

extension CommandContext {
    /// Lets all that `body` asks go over one connection: a handshake costs more than a small request.
    ///
    /// After a failure the next request connects anew, so that it can reach another agent.
    func keepingConnection<Result>(_ body: (CommandContext) async throws -> Result) async throws -> Result {
        let shelf = ConnectionShelf()
        var keeping = self
        keeping.connect = { [connect] request in
            if let kept = shelf.take() { return KeptConnection(kept, shelf) }
            return KeptConnection(try await connect(request), shelf)
        }
        do {
            let result = try await body(keeping)
            await shelf.take()?.close()
            return result
        } catch {
            await shelf.take()?.close()
            throw error
        }
    }
}

/// Holds a connection while nobody uses it.
private final class ConnectionShelf: Sendable {
    private let kept = Mutex<(any AgentConnection)?>(nil)

    func take() -> (any AgentConnection)? { kept.withLock { $0.take() } }

    /// Gives back the one that was there.
    func put(_ connection: any AgentConnection) -> (any AgentConnection)? {
        kept.withLock { kept in
            defer { kept = connection }
            return kept
        }
    }
}

/// Goes back on its shelf when it is closed, if it has only made calls that were answered.
private final class KeptConnection: AgentConnection {
    private let connection: any AgentConnection
    private let shelf: ConnectionShelf
    private let isSound = Atomic(true)

    init(_ connection: any AgentConnection, _ shelf: ConnectionShelf) {
        self.connection = connection
        self.shelf = shelf
    }

    var user: String? { connection.user }

    func call<Request, Reply>(_ method: Method<Request, Reply>, _ request: Request) async throws -> Reply {
        do { return try await connection.call(method, request) } catch {
            isSound.store(false, ordering: .relaxed)
            throw error
        }
    }

    func follow<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        while receive: (Reply) throws -> Bool
    ) async throws {
        isSound.store(false, ordering: .relaxed)
        try await connection.follow(method, request, while: receive)
    }

    func exchange<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request
    ) throws -> RPCExchange<Request, Reply> {
        isSound.store(false, ordering: .relaxed)
        return try connection.exchange(method, request)
    }

    func close() async { await (isSound.load(ordering: .relaxed) ? shelf.put(connection) : connection)?.close() }
}
