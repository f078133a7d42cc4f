import ClusterModel
import ControlAPI
import ControlMessages
import HTTPServer
import JobClient
import Joining
import LinuxSystem
import Methods
import NIOHTTP1
import SwiftProtobuf
import TLS
import Transport
import WebMessages

extension Endpoint {
    /// The lifetime of the session cookie.
    ///
    /// The session ends earlier if its token expires.
    private static let cookieSeconds = 366 * 86400
    /// A renewable token with less time left is renewed; the leader would not extend it more than once a day.
    private static let renewalSeconds = 365.0 * 86400

    static var sessions: [Endpoint] {
        [
            Endpoint(
                .POST,
                "/session",
                "Sign in a browser",
                calls: [Method.sessionOpen.descriptor],
                body: .json,
                output: .json([WireSession.self, WireSignInRequest.self]),
                handler: signIn
            )
            .withoutCredential(),
            Endpoint(
                .GET,
                "/session",
                "Show the caller, and renew the token of an invitation",
                calls: [Method.userShow.descriptor, Method.tokenRenew.descriptor],
                output: .json([WireSession.self]),
                handler: resume
            ),
            Endpoint(.DELETE, "/session", "Sign out a browser", calls: [], output: .json([]), handler: signOut),
            Endpoint(.GET, "/tokens", .tokenList, "List tokens"),
            Endpoint(
                .POST,
                "/tokens",
                "Create a token",
                calls: [Method.tokenCreate.descriptor],
                body: .json,
                fields: ["name", "role", "lifetimeSeconds", "isLink"],
                status: .created,
                output: .json([WireTokenReply.self])
            ) { (request: WireTokenCreateRequest, call) in
                let agent = try call.agent
                guard !request.isLink else {
                    return try .json(await AccessToken.create(request) { try await agent.call(.tokenCreate, $0) })
                }
                let key = try TokenKey.random()
                var request = request
                request.keyHash = key.hash
                let reply = try await agent.call(.tokenCreate, request)
                return try .json(
                    await call.server.pool.cluster.waitUntilAccepted(reply, key: key, software: ConnectionPool.software)
                )
            },
            Endpoint(
                .DELETE,
                "/tokens/{id}",
                "Revoke a token",
                calls: [Method.tokenRevoke.descriptor],
                output: .json([WireTokenReply.self]),
                handler: revoke
            ),
            Endpoint(.GET, "/users", .userList, "List users"),
            Endpoint(.GET, "/users/{name}", .userShow, "Show a user"),
            Endpoint(.POST, "/users/{name}/disable", .userDisable, "Disable a user"),
            Endpoint(.POST, "/users/{name}/enable", .userDisable, "Enable a user", fields: []) { $0.enable = true },
            Endpoint(.POST, "/users/{name}/transfer", .userTransfer, "Transfer a user's data, or remove the user"),
            Endpoint(.GET, "/access/login", .accessLoginShow, "List login providers"),
            Endpoint(.PUT, "/access/login/{name}", .accessLogin, "Create or change a login provider"),
            Endpoint(.DELETE, "/access/login/{name}", .accessLogin, "Remove a login provider", fields: []) {
                $0.remove = true
            },
        ]
    }

    private static func signIn(_ request: WireSignInRequest, _ call: APICall) async throws -> Response {
        let sessions = call.server.sessions
        let pool = call.server.pool
        let content = try await sessions.signIn(with: request.token, at: pool.cluster)
        let credential = try await sessions.credential(content)
        let agent = try await PooledConnection(credential, from: pool)
        var reply = try await session(of: credential, through: agent, call.server).reply
        if let current = call.request.headers.first(name: "godwit-current-user"), current != reply.user {
            // The page asks before it changes the user. A one-time link is used up by now, so it gets another.
            var next = WireSignInRequest()
            if content.kind != .token { next.token = try await sessions.link(to: content, lifetime: .seconds(300)) }
            return try Response.json(reply, next)
        }
        let (cookie, key) = try sessions.encrypt(content)
        reply.sessionKey = key
        var response = try Response.json(reply)
        let cookieHeader = sessions.setCookieHeader("session", to: cookie, seconds: cookieSeconds, for: call.request)
        response.headers.add(name: "set-cookie", value: cookieHeader)
        return response
    }

    private static func resume(_: WireEmpty, _ call: APICall) async throws -> Response {
        let sessions = call.server.sessions
        let (reply, isRenewable) = try await session(of: call.credential, through: call.agent, call.server)
        var response = try Response.json(reply)
        if isRenewable, let cookie = sessions.sessionCookie(of: call)?.value {
            let header = sessions.setCookieHeader("session", to: cookie, seconds: cookieSeconds, for: call.request)
            response.headers.add(name: "set-cookie", value: header)
        }
        return response
    }

    private static func revoke(_ request: WireTokenRevokeRequest, _ call: APICall) async throws -> Response {
        let isCallersToken = try call.credential.token?.id == request.id
        do { return try .json(await call.agent.call(.tokenRevoke, request)) } catch let failure as RPCFailure
            where isCallersToken && failure.reason.code == .keyUnknown
        {
            // When a token revokes itself, the agent closes the connection before it replies, so this error means
            // success.
            return try .json(WireTokenReply.with { $0.token.id = request.id })
        }
    }

    private static func signOut(_: WireEmpty, _ call: APICall) async throws -> Response {
        let sessions = call.server.sessions
        if let content = sessions.content(of: call) {
            call.server.workspaces.signOut(try call.credential)
            await sessions.signOut(content)
            if content.kind == .session, let token = try? AccessToken(content.secret) {
                // Revocation fails without a leader. That is tolerable, because the token's only copy is in the cookie
                // that is cleared below.
                _ = try? await revoke(.with { $0.id = token.id }, call)
            }
        }
        var response = try Response.json()
        response.headers.add(
            name: "set-cookie",
            value: sessions.setCookieHeader("session", to: "", seconds: 0, for: call.request)
        )
        return response
    }

    /// Describes the caller, and renews the caller's token if that is possible and due.
    private static func session(
        of credential: Credential,
        through agent: PooledConnection,
        _ server: WebServer
    ) async throws -> (reply: WireSession, isRenewable: Bool) {
        if credential.token == nil, let owner = server.pool.owner, let role = owner.right {
            return (WireSession(user: agent.user ?? "", role: role.rawValue, cluster: owner.cluster.rawValue), false)
        }
        let reply = try await agent.call(.userShow)
        let id = credential.token?.id
        let renewable = reply.tokens.first { $0.isRenewable && $0.id == id }
        if let renewable, renewable.expiresUnixSeconds - WallClock.now().seconds < renewalSeconds {
            // This fails without a leader, and the next visit tries again.
            _ = try? await agent.call(.tokenRenew, WireTokenRenewRequest())
        }
        return (WireSession(user: reply.user.name, role: reply.user.role, cluster: reply.cluster), renewable != nil)
    }
}

extension WireSession {
    /// Describes a caller, with the permissions from which the page builds its menus.
    init(user: String, role: String, cluster: String) {
        self.init()
        self.user = user
        self.role = role
        self.cluster = cluster
        let granted: UserPermissions = AccessRole(role: role)?.permissions ?? []
        let names: [(UserPermissions, String)] = [
            (.view, "view"), (.call, "call"), (.run, "run"), (.administer, "administer"),
        ]
        permissions = names.filter { granted.contains($0.0) }.map { $0.1 }
    }
}
