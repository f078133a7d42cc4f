import ClusterModel
import HAProxy
import HTTPServer
import NIOHTTP1
import TLS

/// Answers the proxy's checks of logins, and the clients that it has not admitted, as `LoginExchange` describes.
///
/// A browser gets a secret in a cookie, and is sent to the web server with the secret's digest. It returns with a
/// `RoutePass` for that digest, which becomes its session together with the secret.
struct LoginPages: Sendable {
    typealias Request = HTTPListener.Request
    typealias Response = HTTPListener.Response

    /// Holds the secret and the page that was asked for, while the browser is signing in.
    private static let pendingCookie = RouteSignIn.cookie + "-pending"
    private static let pendingSeconds = 3600
    private static let unavailable = page(.serviceUnavailable, "Your login cannot be checked now. Try again shortly.")

    let logins: RouteLogins
    /// The address of the web server; nil if the node has none.
    let loginURL: String?

    func respond(to request: Request) async -> Response {
        let pool = request.headers.first(name: LoginExchange.poolHeader) ?? ""
        let session = request.cookie(RouteSignIn.cookie) ?? ""
        if let connection = request.headers.first(name: LoginExchange.connectionHeader) {
            let user = await logins.admit(session, to: ClientStream(connection: connection, pool: pool))
            return user.map { Response(.ok, headers: [LoginExchange.userHeader: $0.rawValue]) } ?? Response(.forbidden)
        }
        do {
            // A browser with several tabs keeps one secret.
            let pending = request.cookie(Self.pendingCookie)?.split(separator: ".").map { String($0) } ?? []
            let secret =
                try pending.first.flatMap { [UInt8](base64URL: $0)?.count == 32 ? $0 : nil } ?? RoutePass.secret()
            guard
                let signIn = RouteSignIn(authority: request.host ?? "", challenge: try RoutePass.challenge(of: secret)),
                let target = await logins.target(pool: pool, host: signIn.host)
            else { return Self.unavailable }
            guard request.target.hasPrefix(RouteSignIn.entryPath + "?") else {
                let verdict = await logins.verdict(on: session, at: target)
                return refusal(verdict, of: request, signIn, secret: secret)
            }
            let wanted = pending.dropFirst().first.flatMap { [UInt8](base64URL: $0) }.flatMap(
                Self.requestedPage(named:)
            )
            return await enter(
                RoutePass.session(pass: request.query, secret: secret),
                at: target,
                page: "https://" + signIn.authority + (wanted ?? target.path)
            )
        } catch { return Self.unavailable }
    }

    private func enter(_ session: String, at target: RouteLogins.Target, page: String) async -> Response {
        switch await logins.verdict(on: session, at: target) {
        case .admitted, .refused:
            var response = Self.redirect(to: page)
            response.setCookie(RouteSignIn.cookie, to: session, seconds: Int(RoutePass.lifetime.inSeconds))
            return response
        case .notSignedIn:
            // No redirect, which would never end in a browser that keeps no cookies.
            let text = "This sign-in has expired, or was begun in another browser."
            return Self.page(.forbidden, text + Self.link(to: page, "Try again"))
        case .unknown: return Self.unavailable
        }
    }

    private func refusal(
        _ verdict: RouteLogins.Verdict,
        of request: Request,
        _ signIn: RouteSignIn,
        secret: String
    ) -> Response {
        let isPage = request.method == .GET && request.headers["accept"].contains { $0.contains("text/html") }
        // The web page signs in, and then follows the link that it gets for this name, as for a workspace.
        let address = isPage ? loginURL.map { "\($0.hasSuffix("/") ? $0 : $0 + "/")#/workspaces/\(signIn)" } : nil
        var response: Response
        switch verdict {
        case .admitted, .unknown: return Self.unavailable
        case .refused(let user):
            let text = "You are signed in as \(user), whom this service does not admit. Ask its owner for access."
            response = Self.page(.forbidden, text + Self.link(to: address, "Sign in again"))
        case .notSignedIn where isPage:
            let text = "This service needs a login. Ask an administrator to set <code>ingress.login</code>."
            response = address.map(Self.redirect) ?? Self.page(.serviceUnavailable, text)
        case .notSignedIn:
            let text = "Sign in with a browser, or send the cookie that POST /api/v1/route-sessions of Godwit gives."
            response = Self.page(.unauthorized, text)
        }
        guard address != nil else { return response }
        let wanted = Self.requestedPage(named: Array(request.target.utf8)).map { "." + base64URL(Array($0.utf8)) } ?? ""
        response.setCookie(Self.pendingCookie, to: secret + wanted, seconds: Self.pendingSeconds)
        return response
    }

    /// A path with its query, if it fits into a cookie and is safe in a header.
    private static func requestedPage(named bytes: [UInt8]) -> String? {
        guard bytes.first == UInt8(ascii: "/"), bytes.count <= 2000, bytes.allSatisfy({ (0x21...0x7E).contains($0) })
        else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }

    private static func link(to address: String?, _ label: String) -> String {
        guard let address else { return "" }
        return #" <a href="\#(address.replacing("&", with: "&amp;").replacing("\"", with: "%22"))">\#(label)</a>."#
    }

    private static func redirect(to address: String) -> Response {
        Response(.seeOther, headers: ["location": address, "cache-control": "no-store"])
    }

    private static func page(_ status: HTTPResponseStatus, _ html: String) -> Response {
        let head =
            #"<!doctype html><html lang="en"><meta name="color-scheme" content="light dark"><title>Godwit</title>"#
        var response = Response(status, "\(head)<p>\(html)</p>\n", type: "text/html")
        response.headers.add(contentsOf: [
            ("cache-control", "no-store"), ("content-security-policy", "default-src 'none'"),
            ("referrer-policy", "no-referrer"),
        ])
        return response
    }
}

extension HTTPListener.Request {
    fileprivate func cookie(_ name: String) -> String? {
        let fields: [String] = headers["cookie"]
        let pairs: [Substring] = fields.joined(separator: ";").split(separator: ";").map { $0.drop { $0 == " " } }
        return pairs.last { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
    }
}

extension HTTPListener.Response {
    fileprivate mutating func setCookie(_ name: String, to value: String, seconds: Int) {
        let attributes = "Path=/; Max-Age=\(seconds); Secure; HttpOnly; SameSite=Lax"
        headers.add(name: "set-cookie", value: "\(name)=\(value); \(attributes)")
    }
}
