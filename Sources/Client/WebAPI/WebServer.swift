import ClusterModel
package import HTTPServer
import Joining
import LinuxSystem
import NIOCore
import NIOHTTP1

/// Serves the REST API below `/api/v1`, the GA4GH Task Execution Service (TES) API, and the web UI's files.
package final class WebServer: Sendable {
    /// The limits for the HTTP listener.
    package static var limits: HTTPListener.Limits {
        var limits = HTTPListener.Limits()
        limits.methods = nil
        limits.connections = 512
        limits.idleTimeout = .seconds(75)
        return limits
    }

    let settings: WebSettings
    let pool: ConnectionPool
    let sessions: Sessions
    let logins: Logins
    let idempotency = IdempotencyCache()
    let invitations = Invitations()
    let taskKeys = TESSubmissionKeys()
    let uploadSpace: UploadSpace
    let workspaces: WorkspaceProxy
    private let pages: PageFiles

    /// On a private (single-user) server, `show` receives the owner's single-use login token, and a new one after each
    /// use.
    package init(_ settings: WebSettings, show: @escaping @Sendable (_ token: String) -> Void = { _ in }) {
        self.settings = settings
        pool = ConnectionPool(settings)
        sessions = Sessions(settings, showLoginToken: show)
        logins = Logins(settings, pool: pool)
        uploadSpace = UploadSpace(folder: settings.temporaryFolder, limitBytes: settings.uploadLimitBytes)
        pages = PageFiles(folder: settings.staticFilesFolder)
        workspaces = WorkspaceProxy(settings, pool: pool, pages: pages)
    }

    /// Connects with the owner's credentials, so that a wrong address or certificate is reported at the start.
    package func checkOwner() async throws { _ = try await pool.client(for: .owner) }

    /// Shows the owner's first login token.
    ///
    /// Call this only once the listener accepts connections.
    package func issueOwnerLoginToken() async throws { try await sessions.issueOwnerLoginToken() }

    /// Answers one request.
    package func respond(to request: HTTPListener.Request) async -> HTTPListener.Response {
        if let response = await workspaces.respond(to: request) { return response }
        // Handlers convert documents, read recipes and hash files, which must not hold up the shared thread pool.
        do { return try await ThreadExecutor.run { try await self.route(request) }.withSecurityHeaders() } catch {
            return APIError(error).response.withSecurityHeaders()
        }
    }

    private func route(_ request: Request) async throws -> Response {
        try checkOrigin(of: request)
        let base = settings.address?.path ?? []
        guard request.path.starts(with: base) else {
            throw APIError(.notFound, "Godwit is at \(settings.basePath); a proxy must pass the whole path on")
        }
        let path = Array(request.path.dropFirst(base.count))
        // The page uses relative URLs, which need the trailing slash.
        if path.isEmpty, !request.hasTrailingSlash { return .redirect(to: settings.basePath) }
        if let route = TESCall.Route(path) {
            var call = APICall(request: request, server: self, query: try queryItems(request.query))
            try await authenticate(&call, as: sessions.basicOrBearerCredential(of: call))
            return try await TESCall(route: route, call: call).respond()
        }
        guard path.first == "api" else { return try pages.response(for: path, to: request) }

        let rest = Array(path.dropFirst(2))
        let candidates = path.starts(with: ["api", "v1"]) ? Endpoint.all.filter { $0.match(rest) != nil } : []
        let endpoint = candidates.first { $0.verb == request.method }
        var call = APICall(request: request, server: self, query: try queryItems(request.query))
        if endpoint?.acceptsBasicAuth == true {
            try await authenticate(&call, as: sessions.basicOrBearerCredential(of: call))
        } else if endpoint?.isPublic != true {
            try await authenticate(&call, as: sessions.credential(of: call))
        }
        guard !candidates.isEmpty else {
            throw APIError(.notFound, "no such path; \(settings.basePath)api/v1/openapi.json lists them")
        }
        guard let endpoint else {
            let verbs = Set(candidates.map(\.verb.rawValue)).sorted().joined(separator: ", ")
            var refusal = APIError(.methodNotAllowed, "this path takes \(verbs)")
            refusal.headers.add(name: "allow", value: verbs)
            throw refusal
        }
        call.pathValues = endpoint.match(rest) ?? []
        return try await endpoint.handler(endpoint, call)
    }

    private func authenticate(_ call: inout APICall, as credential: Credential) async throws {
        call.authenticated = (credential, try await PooledConnection(credential, from: pool))
        // The agent has accepted the token, so its user name can be trusted for the per-user limits.
        if let user = credential.token?.user { call.request.countAgainstUser(user.rawValue) }
    }

    /// Refuses cross-site requests, and unknown host names to prevent DNS rebinding.
    private func checkOrigin(of request: Request) throws {
        let host = request.host?.lowercased() ?? ""
        // A private server accepts any loopback port, because the user may reach it through a tunnel.
        let isKnown =
            settings.address.map { WebSettings.Address.withoutDefaultPort(host, isSecure: $0.isSecure) == $0.host }
            ?? isLoopbackHost(host)
        guard isKnown else {
            throw APIError(
                .misdirectedRequest,
                "this server does not answer for that host name; use its own address, and make proxies forward the Host header",
                code: .foreignHost
            )
        }
        let origin = settings.address?.origin ?? "http://" + host
        let isNavigation = request.method == .GET && request.headers["sec-fetch-mode"] == ["navigate"]
        guard request.headers["origin"].allSatisfy({ $0 == origin }),
            isNavigation || request.headers["sec-fetch-site"].allSatisfy(["same-origin", "none"].contains)
        else { throw APIError(.forbidden, "requests from other sites' pages are refused", code: .foreignOrigin) }
    }
}
