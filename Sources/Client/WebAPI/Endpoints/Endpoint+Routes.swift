import ClusterModel
import ControlMessages
import FoundationEssentials
import HTTPServer
import Joining
import Methods
import NIOHTTP1
import SwiftProtobuf
import TLS

extension Endpoint {
    static var routes: [Endpoint] {
        [
            Endpoint(.GET, "/services/{service}/access-log", .serviceAccessLog, "Read a service's access log"),
            Endpoint(
                .POST,
                "/route-sessions",
                "Get the cookie for a route with a login",
                calls: [Method.routeLogin.descriptor],
                body: .json,
                fields: ["host"],
                output: .json([WireRouteSession.self])
            ) { (request: WireRouteLoginRequest, call) in
                let secret = try RoutePass.secret()
                guard let signIn = RouteSignIn(authority: request.host, challenge: try RoutePass.challenge(of: secret))
                else { throw APIError(.badRequest, #"name the route's host, as in {"host": "shop.example.org"}"#) }
                let session = RoutePass.session(pass: try await pass(for: signIn, call), secret: secret)
                return try .json(WireRouteSession.with { $0.cookie = "\(RouteSignIn.cookie)=\(session)" })
            },
        ]
    }

    /// The address at which a browser ends its sign-in at a route.
    static func link(for signIn: RouteSignIn, _ call: APICall) async throws -> String {
        "https://\(signIn.authority)\(RouteSignIn.entryPath)?\(try await pass(for: signIn, call))"
    }

    private static func pass(for signIn: RouteSignIn, _ call: APICall) async throws -> String {
        guard let key = try call.credential.token?.key else {
            throw APIError(.conflict, "a certificate cannot sign in at a route; use a token from 'godwit token create'")
        }
        var request = WireRouteLoginRequest()
        request.host = signIn.host
        request.keyHash = key.hash
        let admission = try await call.agent.call(.routeLogin, request)
        return try RoutePass.issue(
            for: signIn.host,
            of: UserID(rawValue: admission.owner),
            challenge: signIn.challenge,
            by: key,
            now: Timestamp(seconds: Date().timeIntervalSince1970)
        )
    }
}
