import ClusterModel
import ControlAPI
import ControlMessages
import HTTPServer
import Joining
import Methods
import NIOCore
import NIOHTTP1
import SwiftProtobuf
import Synchronization
import TLS
import Transport
import Waiting
import WebMessages

/// A reverse proxy that serves each workspace (an interactive app such as a notebook) under its own host name.
///
/// A browser signs in with a single-use link that only the workspace's owner can create.
final class WorkspaceProxy: Sendable {
    private typealias Session = WorkspaceSessions.Session

    private let settings: WebSettings
    private let pool: ConnectionPool
    private let pages: PageFiles
    private let connector = WorkspaceConnector()
    private let sessions = Mutex(WorkspaceSessions())
    private let hostSecret = "\(UInt128.random(in: .min ... .max))"

    init(_ settings: WebSettings, pool: ConnectionPool, pages: PageFiles) {
        self.settings = settings
        self.pool = pool
        self.pages = pages
    }

    private var isSecure: Bool { settings.address?.isSecure == true }
    private var scheme: String { isSecure ? "https://" : "http://" }
    /// The parent domain of workspaces.
    ///
    /// Without HTTPS it is `localhost`, whose subdomains browsers resolve without DNS.
    private var domain: String? { isSecure ? settings.workspaceDomain : "localhost" }
    /// The `__Host-` prefix keeps other workspaces from setting this cookie.
    private var cookieName: String { isSecure ? "__Host-godwit-workspace" : "godwit-workspace" }

    private func host(of request: Request) -> String {
        WebSettings.Address.withoutDefaultPort(request.host?.lowercased() ?? "", isSecure: isSecure)
    }

    /// The request's port as `:PORT`, or an empty string for the scheme's default port.
    private func port(of request: Request) -> String {
        host(of: request).split(separator: ":").last.flatMap { UInt16($0) }.map { ":\($0)" } ?? ""
    }

    // MARK: Signing in and out

    /// Creates a single-use URL that signs a browser in to the workspace.
    func link(to workspace: WireWorkspace, _ call: APICall) throws -> String {
        guard let domain else {
            throw APIError(
                .conflict,
                "this server has no --workspace-domain; ask an administrator for one, or use 'godwit workspace open'"
            )
        }
        guard try call.agent.user == workspace.user else {
            throw APIError(.forbidden, "only its owner can enter a workspace")
        }
        // On localhost the host name must be unguessable. Otherwise any local user could listen on another port and
        // receive the cookie.
        let suffix = isSecure ? "" : "-\(try WorkspaceSessions.digest(hostSecret + workspace.id).prefix(24))"
        let session = Session(
            credential: try call.credential,
            user: workspace.user,
            workspace: workspace.id,
            host: "\(workspace.id)\(suffix).\(domain)\(port(of: call.request))",
            path: workspace.path
        )
        let ticket = try sessions.withLock { try $0.issue(.ticket, for: session) }
        return "\(scheme)\(session.host)/\(ProxyRules.reservedPath)/enter?\(ticket)"
    }

    func signOut(_ credential: Credential) { sessions.withLock { $0.signOut(credential) } }

    private func redeemTicket(_ request: Request) throws -> Response {
        let host = host(of: request)
        guard let session = sessions.withLock({ $0.session(.ticket, request.query, at: host) }) else {
            throw Sessions.notSignedIn
        }
        let cookie = try sessions.withLock { try $0.issue(.cookie, for: session) }
        var response = Response.redirect(to: scheme + host + session.path).withSecurityHeaders()
        let attributes = "Path=/; HttpOnly; SameSite=Lax" + (isSecure ? "; Secure" : "")
        response.headers.add(name: "set-cookie", value: "\(cookieName)=\(cookie); \(attributes)")
        return response
    }

    private func session(_ cookie: String, at host: String) -> Session? {
        sessions.withLock { $0.session(.cookie, cookie, at: host) }
    }

    // MARK: Requests

    /// Answers a request for a workspace's host name, or returns nil for any other host.
    func respond(to request: Request) async -> Response? {
        let host = host(of: request)
        let port = port(of: request)
        let label = String(host.prefix { $0 != "." })
        guard let domain, isDNSLabel(label), host == "\(label).\(domain)\(port)", host != settings.address?.host else {
            return nil
        }
        do { return try await route(request, at: host) } catch {
            let problem = APIError(error)
            guard ProxyRules.isNavigation(request) else { return problem.response.withSecurityHeaders() }
            let page = settings.address?.text ?? "http://127.0.0.1\(port)/"
            return Self.page(for: problem, signIn: "\(page)#/workspaces/\(label.prefix { $0 != "-" })")
        }
    }

    private func route(_ request: Request, at host: String) async throws -> Response {
        guard ProxyRules.isAllowed(request, origin: scheme + host) else {
            throw APIError(.forbidden, "requests from other sites' pages are refused", code: .foreignOrigin)
        }
        if request.path == [ProxyRules.reservedPath, "enter"] { return try redeemTicket(request) }
        let prefix = cookieName + "="
        let cookies = ProxyRules.cookies(of: request).filter { $0.hasPrefix(prefix) }.map {
            String($0.dropFirst(prefix.count))
        }
        guard let cookie = cookies.first(where: { self.session($0, at: host) != nil }),
            let session = session(cookie, at: host)
        else { throw APIError(.unauthorized, "open the workspace from Godwit's page") }
        let agent = try await PooledConnection(session.credential, from: pool)
        request.countAgainstUser(session.user)
        switch request.path {
        case [ProxyRules.reservedPath, "workspace-tab.js"]:
            return try pages.response(for: [request.path[1]], to: request)
        case [ProxyRules.reservedPath, "state"]:
            return Response(.ok, try await Self.state(session, agent, isUsed: request.method == .POST))
                .withSecurityHeaders()
        case [ProxyRules.reservedPath, "wake"]:
            try await Self.wake(session, agent)
            return Response(.noContent).withSecurityHeaders()
        default:
            if ProxyRules.isNavigation(request) { try await Self.wake(session, agent) }
            return try await forward(request, session, agent) { self.session(cookie, at: host) != nil }
        }
    }

    private static func state(_ session: Session, _ agent: PooledConnection, isUsed: Bool) async throws -> String {
        try await agent.call(
            .workspaceShow,
            .with {
                $0.workspace = session.workspace
                $0.isUsed = isUsed
            }
        ).state
    }

    private static func wake(_ session: Session, _ agent: PooledConnection) async throws {
        // Check the state first, so that a running workspace stays reachable without a leader.
        guard try await state(session, agent, isUsed: true) != "running" else { return }
        let workspace = try await agent.call(
            .workspaceOpen,
            .with {
                $0.workspace = session.workspace
                $0.waitSeconds = 5
            }
        )
        guard workspace.state != "running" else { return }
        throw APIError(.serviceUnavailable, "The workspace is \(workspace.state). \(workspace.message)")
    }

    /// Forwards a request, and retries a GET that a migration interrupted.
    ///
    /// If that fails, the status is 503, because the app would take a 404 to mean a missing file.
    private func forward(
        _ request: Request,
        _ session: Session,
        _ agent: PooledConnection,
        isSignedIn: @escaping @Sendable () -> Bool
    ) async throws -> Response {
        func isTransient(_ error: any Error) -> Bool { [.notFound, .conflict].contains((error as? RPCFailure)?.code) }
        let attempts = request.method == .GET && !request.headers.contains(name: "content-length") ? 3 : 1
        do {
            return try await withRetries(.constant(.milliseconds(250)), attempts: attempts, if: isTransient) {
                try await forwardOnce(request, session, agent, isSignedIn: isSignedIn)
            }
        } catch let failure as RPCFailure where isTransient(failure) {
            throw APIError(.serviceUnavailable, failure.message)
        }
    }

    private func forwardOnce(
        _ request: Request,
        _ session: Session,
        _ agent: PooledConnection,
        isSignedIn: @escaping @Sendable () -> Bool
    ) async throws -> Response {
        let head = try ProxyRules.head(of: request, isSecure: isSecure)
        // Each WebSocket gets its own connection, because agents limit the streams per connection and each open
        // notebook keeps several.
        let dedicatedClient =
            ProxyRules.isWebSocket(request) ? try await pool.separateClient(for: session.credential) : nil
        do {
            let exchange = ProxyExchange(
                request: request,
                connection: try await connector.connect(
                    to: session.workspace,
                    through: agent,
                    dedicatedClient: dedicatedClient
                ),
                dedicatedClient: dedicatedClient,
                isSignedIn: isSignedIn,
                recordActivity: { _ = try? await Self.state(session, agent, isUsed: true) }
            )
            return try await exchange.response(sending: head)
        } catch {
            await dedicatedClient?.close()
            // After a failover, the pool may use an agent at a site that must not handle this workspace's data. Such
            // an agent refuses the connection, so go back to the configured agents.
            if (error as? RPCFailure)?.code == .forbidden { await pool.returnToFirstAgent(session.credential) }
            throw error
        }
    }

    /// The error page shown in place of the workspace.
    ///
    /// It reloads itself if the error is temporary.
    private static func page(for problem: APIError, signIn: String) -> Response {
        let status = HTTPResponseStatus(statusCode: Int(problem.details.status))
        let text =
            status == .unauthorized
            ? #"You are not signed in here. <a href="\#(signIn)">Open the workspace through Godwit</a>."#
            : problem.details.detail.replacing("&", with: "&amp;").replacing("<", with: "&lt;")
        let head =
            #"<!doctype html><html lang="en"><meta name="color-scheme" content="light dark"><title>Godwit</title>"#
        var response = Response(status, "\(head)<p>\(text)</p>\n", type: "text/html").withSecurityHeaders()
        if status == .serviceUnavailable { response.headers.add(name: "refresh", value: "1") }
        return response
    }
}
