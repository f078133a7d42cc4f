import ControlAPI
import ControlMessages
import HTTPClient
import HTTPServer
import LoginClient
import NIOHTTP1
import SwiftProtobuf
import Transport
import WebMessages

extension Endpoint {
    static var logins: [Endpoint] {
        [
            Endpoint(
                .GET,
                "/login",
                "List the providers for signing in",
                calls: [],
                output: .json([WireLoginOptionsReply.self])
            ) {
                (_: WireEmpty, call) in
                let names = try await call.server.logins.providers().map(\.name)
                return try .json(
                    WireLoginOptionsReply.with { $0.providers = names.map { name in .with { $0.name = name } } }
                )
            },
            navigation("/login/callback", "Finish a login") { (_: WireEmpty, call) in try await finishLogin(call) },
            navigation("/login/{provider}", "Begin a login", beginLogin),
            Endpoint(
                .POST,
                "/device-logins",
                "Begin a login that is confirmed on any device",
                calls: [],
                body: .json,
                output: .json([WireDeviceLogin.self]),
                handler: beginDeviceLogin
            ),
            Endpoint(
                .POST,
                "/device-logins/finish",
                "Get the token of a confirmed login",
                calls: [],
                body: .json,
                fields: ["id"],
                output: .pending([WireTokenReply.self]),
                handler: finishDeviceLogin
            ),
            Endpoint(
                .POST,
                "/join",
                "Accept a user's invitation, and get a token",
                calls: [],
                body: .json,
                output: .json([WireTokenReply.self])
            ) { (request: WireInvitationAcceptRequest, call) in
                try .json(await call.server.invitations.accept(request, at: call.server.pool.cluster))
            },
        ].map { $0.withoutCredential() }
    }

    /// Declares an endpoint that the browser navigates to.
    ///
    /// An error redirects back to the web page, which displays it.
    private static func navigation<Input: Message>(
        _ path: String,
        _ summary: String,
        _ answer: @escaping @Sendable (Input, APICall) async throws -> Response
    ) -> Endpoint {
        Endpoint(.GET, path, summary, calls: [], fields: [], status: .seeOther, output: .redirect) {
            (input: Input, call) in
            do { return try await answer(input, call) } catch {
                return .redirect(
                    to: call.server.settings.basePath + "#error=" + percentEncoded(APIError(error).details.detail)
                )
            }
        }
    }

    private static func beginLogin(_ request: WireLoginStart, _ call: APICall) async throws -> Response {
        let login = try await call.server.logins.begin(at: request.provider)
        var response = Response.redirect(to: login.address)
        let cookie = call.server.sessions.setCookieHeader(
            "login",
            to: login.state,
            seconds: Logins.timeoutSeconds,
            for: call.request
        )
        response.headers.add(name: "set-cookie", value: cookie)
        return response
    }

    private static func beginDeviceLogin(_ request: WireLoginStart, _ call: APICall) async throws -> Response {
        let login = try await call.server.logins.beginOnDevice(at: request.provider)
        return try .json(
            WireDeviceLogin.with {
                $0.id = login.state
                $0.address = login.address
                $0.userCode = login.userCode ?? ""
            }
        )
    }

    private static func finishDeviceLogin(_ request: WireDeviceLogin, _ call: APICall) async throws -> Response {
        let reply = try await call.server.logins.deviceLogins.outcome(of: request.id)
        var response = try Response.json(reply ?? WireTokenReply())
        if reply == nil { response.status = .accepted }
        return response
    }

    private static func finishLogin(_ call: APICall) async throws -> Response {
        let server = call.server
        let query = Dictionary(call.query.map { ($0.name, $0.value) }) { first, _ in first }
        // The cookie prevents login CSRF, in which an attacker makes a victim's browser finish the attacker's login.
        guard let state = query["state"], server.sessions.cookies("login", of: call.request).contains(state[...]),
            let login = await server.logins.take(state)
        else {
            throw APIError(.badRequest, "this login was started in another browser, or too long ago; sign in again")
        }
        let reply = try await login.finish(
            query: query,
            at: server.pool.cluster,
            isSession: true,
            software: ConnectionPool.software
        )
        let session = Sessions.CookieContent(kind: .session, secret: reply.secret)
        let link = try await server.sessions.link(to: session, lifetime: .seconds(60))
        return .redirect(to: server.settings.basePath + "#token=" + link)
    }
}
