import ControlAPI
import ControlMessages
import LoginClient
import NIOHTTP1
import Transport

/// The logins that browsers and programs have begun at OpenID Connect providers.
actor Logins {
    /// The time that a user has to complete the login at the provider.
    static let timeoutSeconds = 600
    /// The limit on pending logins.
    ///
    /// The oldest are dropped first.
    private static let capacity = 1024
    /// The maximum number of concurrent discovery requests to providers.
    private static let discoveryLimit = 8

    let deviceLogins = DeviceLogins()
    private let address: WebSettings.Address?
    private let pool: ConnectionPool
    private var cache: (providers: Task<[WireLoginClient], any Error>, expiry: ContinuousClock.Instant)?
    private var pending: [(login: PendingLogin, expiry: ContinuousClock.Instant)] = []
    private var discoveryCount = 0

    init(_ settings: WebSettings, pool: ConnectionPool) {
        address = settings.address
        self.pool = pool
    }

    /// The cluster's login providers, cached briefly because unauthenticated clients can request them.
    ///
    /// A private (single-user) server offers none.
    func providers() async throws -> [WireLoginClient] {
        guard address != nil else { return [] }
        if let cache, cache.expiry > .now { return try await cache.providers.value }
        let providers = Task(name: "web.providers") { () -> [WireLoginClient] in
            do { return try await pool.cluster.loginOptions(software: ConnectionPool.software).providers } catch let
                failure as RPCFailure where failure.code == .forbidden
            {
                return []
            }
        }
        cache = (providers, .now + .seconds(2))
        return try await providers.value
    }

    /// Begins a browser's login.
    func begin(at name: String) async throws -> PendingLogin {
        let login = try await start(at: name, redirect: (address?.text ?? "") + "api/v1/login/callback")
        pending =
            pending.drop { $0.expiry < .now }.suffix(Self.capacity) + [(login, .now + .seconds(Self.timeoutSeconds))]
        return login
    }

    /// Begins a program's login, and asks the provider for its outcome from now on.
    func beginOnDevice(at name: String) async throws -> PendingLogin {
        let login: PendingLogin
        do { login = try await start(at: name, redirect: nil) } catch let failure as RPCFailure
            where failure.code == .unimplemented
        {
            throw APIError(
                .conflict,
                "provider \(name) has no device flow; sign in at \(address?.text ?? "the web page"), create a token "
                    + "there, and give it to `python -m godwit login --token-file -`"
            )
        }
        await deviceLogins.add(login.state) { [pool] in
            try await login.finish(at: pool.cluster, isSession: false, software: ConnectionPool.software)
        }
        return login
    }

    private func start(at name: String, redirect: String?) async throws -> PendingLogin {
        guard let provider = try await providers().first(where: { $0.name == name }) else {
            throw APIError(.notFound, "the cluster has no login provider of that name")
        }
        guard discoveryCount < Self.discoveryLimit else { throw ConnectionPool.busyError }
        discoveryCount += 1
        defer { discoveryCount -= 1 }
        return try await PendingLogin(
            provider: provider,
            redirect: redirect,
            at: pool.cluster,
            software: ConnectionPool.software
        )
    }

    /// Removes and returns a pending login, so that it can be completed only once.
    func take(_ state: String) -> PendingLogin? {
        pending.firstIndex { $0.login.state == state && $0.expiry > .now }.map { pending.remove(at: $0).login }
    }
}
