import JobClient
import Methods
import SwiftProtobuf
import Synchronization
import Transport

extension CommandContext {
    /// Reuses one connection for all requests of `body`, since a handshake costs more than a small request.
    ///
    /// After a failure the next request connects anew, so that it can reach another agent.
    func reusingConnection<Result>(_ body: (CommandContext) async throws -> Result) async throws -> Result {
        let cache = ConnectionCache()
        var reusingContext = self
        reusingContext.connect = { [connect] request in
            if let idleConnection = cache.take() { return ReusableConnection(idleConnection, cache) }
            return ReusableConnection(try await connect(request), cache)
        }
        do {
            let result = try await body(reusingContext)
            await cache.take()?.close()
            return result
        } catch {
            await cache.take()?.close()
            throw error
        }
    }
}

/// Holds an idle connection.
private final class ConnectionCache: Sendable {
    private let idleConnection = Mutex<(any AgentConnection)?>(nil)

    func take() -> (any AgentConnection)? { idleConnection.withLock { $0.take() } }

    /// Stores a connection, and returns the one that it replaces.
    func put(_ connection: any AgentConnection) -> (any AgentConnection)? {
        idleConnection.withLock { idleConnection in
            defer { idleConnection = connection }
            return idleConnection
        }
    }
}

/// A connection that `close()` returns to the cache, unless a call has failed or it was used for streaming.
private final class ReusableConnection: AgentConnection {
    private let connection: any AgentConnection
    private let cache: ConnectionCache
    private let isReusable = Atomic(true)

    init(_ connection: any AgentConnection, _ cache: ConnectionCache) {
        self.connection = connection
        self.cache = cache
    }

    var user: String? { connection.user }

    func call<Request, Reply>(_ method: Method<Request, Reply>, _ request: Request) async throws -> Reply {
        do { return try await connection.call(method, request) } catch {
            isReusable.store(false, ordering: .relaxed)
            throw error
        }
    }

    func follow<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        while receive: (Reply) throws -> Bool
    ) async throws {
        isReusable.store(false, ordering: .relaxed)
        try await connection.follow(method, request, while: receive)
    }

    func exchange<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request
    ) throws -> RPCExchange<Request, Reply> {
        isReusable.store(false, ordering: .relaxed)
        return try connection.exchange(method, request)
    }

    func close() async { await (isReusable.load(ordering: .relaxed) ? cache.put(connection) : connection)?.close() }
}
