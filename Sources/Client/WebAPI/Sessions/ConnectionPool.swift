import ClusterModel
import ControlAPI
import ControlMessages
import JobClient
import Joining
import Methods
import NIOHTTP1
import SwiftProtobuf
import Synchronization
import TLS
import Transport

/// Keeps one connection to an agent for each credential in use.
actor ConnectionPool {
    static let software = "godwit-web \(productVersion)"
    static let busyError = APIError(.tooManyRequests, "too many clients are signing in; try again in a second")
    /// The maximum number of pooled connections.
    ///
    /// The least recently used one is evicted, and closes after its last request.
    private static let capacity = 256
    /// The maximum number of concurrent handshakes, so that bogus tokens cannot keep the agents busy.
    private static let connectingLimit = 16
    /// The maximum number of discovered agents that are tried in addition to the configured ones.
    private static let discoveryLimit = 4

    private let settings: WebSettings
    private var connections: [String: (client: ControlClient, lastUse: ContinuousClock.Instant)] = [:]
    private var connecting: [String: Task<ControlClient, any Error>] = [:]
    private var discoveredAgents: [AgentAddress] = []
    private var lastDiscovery: ContinuousClock.Instant?
    /// The index of the agent to try first, which advances after a failure.
    private var firstAgentIndex = 0

    init(_ settings: WebSettings) { self.settings = settings }

    private var agents: [AgentAddress] {
        let all = settings.cluster.agents + discoveredAgents.filter { !settings.cluster.agents.contains($0) }
        let first = firstAgentIndex % max(all.count, 1)
        return Array(all[first...] + all[..<first])
    }

    /// The cluster's endpoint, with both the configured and the discovered agents.
    var cluster: ClusterEndpoint {
        var cluster = settings.cluster
        cluster.agents = agents
        return cluster
    }

    func client(for credential: Credential) async throws -> ControlClient {
        let id = credential.id
        if let client = connections[id]?.client {
            connections[id]?.lastUse = .now
            discoverAgents(through: client, as: credential)
            return client
        }
        if let attempt = connecting[id] { return try await attempt.value }
        guard connecting.count < Self.connectingLimit else { throw Self.busyError }
        let attempt = Task(name: "web.connect") {
            defer { connecting[id] = nil }
            return try await connect(credential)
        }
        connecting[id] = attempt
        return try await attempt.value
    }

    /// Opens a connection outside the pool; the caller must close it.
    func separateClient(for credential: Credential) async throws -> ControlClient {
        try await .connect(credentials(credential), software: Self.software, connectTimeout: .seconds(2))
    }

    /// Drops a failed connection, so that the credential's next request reconnects and tries another agent first.
    func discard(_ client: ControlClient, of credential: Credential) {
        guard connections[credential.id]?.client === client else { return }
        connections[credential.id] = nil
        firstAgentIndex += 1
    }

    /// Drops the credential's connection, so that its next request tries the configured agents first.
    func returnToFirstAgent(_ credential: Credential) {
        connections[credential.id] = nil
        firstAgentIndex = 0
    }

    private func connect(_ credential: Credential) async throws -> ControlClient {
        let client: ControlClient
        do {
            client = try await .connect(credentials(credential), software: Self.software, connectTimeout: .seconds(2))
        } catch let failure as RPCFailure where failure.code == .forbidden {
            throw APIError(.unauthorized, credential.token?.refusalMessage ?? failure.message)
        } catch let error as TLSError {
            throw APIError(.unauthorized, error.message)
        }
        if connections.count >= Self.capacity, let oldest = connections.min(by: { $0.value.lastUse < $1.value.lastUse })
        {
            connections[oldest.key] = nil
        }
        let id = credential.id
        let identity = ObjectIdentifier(client)
        connections[id] = (client, .now)
        client.rpc.whenClosed { Task(name: "web.closed") { await self.removeConnection(identity, of: id) } }
        discoverAgents(through: client, as: credential)
        return client
    }

    private func removeConnection(_ client: ObjectIdentifier, of id: String) {
        if (connections[id]?.client).map(ObjectIdentifier.init) == client { connections[id] = nil }
    }

    private func credentials(_ credential: Credential) throws -> Credentials {
        if let token = credential.token { return try cluster.credentials(for: token) }
        guard case .owner(let load) = settings.audience else { throw Sessions.notSignedIn }
        let ownerCredentials = try load()
        return Credentials(
            identity: ownerCredentials.identity,
            agents: agents,
            revocations: ownerCredentials.revocations
        )
    }

    /// Discovers more agents, preferring voters, so that the server can fail over even if only one is configured.
    private func discoverAgents(through client: ControlClient, as credential: Credential) {
        guard lastDiscovery.map({ $0.duration(to: .now) > .seconds(30) }) ?? true else { return }
        lastDiscovery = .now
        Task(name: "web.agents") {
            // Do this first, so that a revoked agent cannot replace the list of known agents.
            await closeConnectionsToRevokedAgents(asking: credential)
            // The role `call` may not list members, and the refusal would be audited as its user's.
            let role = try? await client.call(.userShow).user.role
            guard role != AccessRole.call.rawValue, let members = try? await client.call(.clusterMembers).members else {
                return
            }
            let active = members.filter { $0.state == "active" }
            let voters = active.filter { ["leader", "voter"].contains($0.consensus) }
            discoveredAgents = (voters + active.filter { !voters.contains($0) }).prefix(Self.discoveryLimit)
                .compactMap { try? AgentAddress($0.address, place: $0.node) }
        }
    }

    /// Closes connections to revoked agents.
    ///
    /// Every known agent is asked, because a revoked one would not report itself.
    private func closeConnectionsToRevokedAgents(asking credential: Credential) async {
        guard agents.count > 1, let all = try? credentials(credential), let revocations = all.revocations else {
            return
        }
        for agent in agents {
            let agentCredentials = Credentials(identity: all.identity, agents: [agent], revocations: revocations)
            try? await ControlClient.connect(agentCredentials, software: Self.software, connectTimeout: .seconds(2))
                .close()
        }
        for connection in revocations.revoked(among: connections.values.map(\.client.rpc)) { await connection.close() }
    }
}

/// One credential's connection from the pool.
///
/// If the agent is lost, calls that are safe to repeat fail over to another.
final class PooledConnection: BorrowedConnection {
    private let credential: Credential
    private let pool: ConnectionPool
    private let current: Mutex<ControlClient>

    init(_ credential: Credential, from pool: ConnectionPool) async throws {
        self.credential = credential
        self.pool = pool
        current = Mutex(try await pool.client(for: credential))
    }

    var user: String? { credential.token?.user?.rawValue ?? pool.ownerName }

    var client: ControlClient { current.withLock { $0 } }

    /// A new handle for the same credential, which reconnects if the connection has closed.
    func refreshed() async throws -> PooledConnection { try await PooledConnection(credential, from: pool) }

    func call<Request, Reply>(_ method: Method<Request, Reply>, _ request: Request) async throws -> Reply {
        try await retrying(if: { method.descriptor.effect == .read }) { try await $0.call(method, request) }
    }

    /// Passes each reply to `receive`, with backpressure on the agent.
    func forEach<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        _ receive: (Reply) async throws -> Void
    ) async throws {
        var hasBegun = false
        try await retrying(if: { !hasBegun && method.descriptor.effect == .read }) { client in
            for try await reply in client.stream(method, request) {
                hasBegun = true
                try await receive(reply)
            }
        }
    }

    private func retrying<Value>(
        if isSafeToRetry: () -> Bool,
        _ body: (ControlClient) async throws -> Value
    ) async throws -> Value {
        let first = client
        do { return try await body(first) } catch let failure as RPCFailure where failure.code == .unavailable {
            await pool.discard(first, of: credential)
            guard failure.isSafeToRetry || isSafeToRetry() else { throw failure }
            let second = try await pool.client(for: credential)
            current.withLock { $0 = second }
            return try await body(second)
        }
    }
}

extension ConnectionPool {
    /// The identity of the owner of a private (single-user) server; nil for a shared server.
    nonisolated var owner: PeerIdentity? {
        guard case .owner(let load) = settings.audience else { return nil }
        return try? load().identity.identity
    }

    fileprivate nonisolated var ownerName: String? {
        if case .user(_, let user, _) = owner { user.rawValue } else { nil }
    }
}
