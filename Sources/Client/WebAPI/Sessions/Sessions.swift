import ClusterModel
import ControlAPI
import ControlMessages
import FoundationEssentials
import HTTPServer
import Joining
import NIOHTTP1
import TLS
import Transport

/// The identity with which a request is forwarded to the cluster.
struct Credential: Sendable {
    static let owner = Credential(token: nil)

    /// The access token, or nil on a private (single-user) server that uses its owner's certificate.
    let token: AccessToken?

    /// A non-secret identifier of the credential.
    var id: String { token.map { $0.key.hash + " " + ($0.user?.rawValue ?? "") } ?? "owner" }
}

/// Authenticates requests by session cookie or bearer token, and exchanges login links for session cookies.
///
/// Browsers send a cookie to every port of its host, so other servers there could read it. The cookie is therefore
/// encrypted, with a key that the page stores where only its own origin can read it. This also prevents cross-site
/// request forgery, and lets token sessions survive a restart of the server.
actor Sessions {
    /// The decrypted content of a session cookie.
    struct CookieContent: Sendable {
        enum Kind: Character {
            /// A session of the owner of a private (single-user) server; the secret is an entry of `ownerSessions`.
            case owner = "o"
            /// The secret is a session token, which is revoked when the user signs out.
            case session = "s"
            /// The secret is an API token.
            case token = "t"
        }

        let kind: Kind
        let secret: String
    }

    /// The query parameter for the cookie's key in event streams and downloads, where the page cannot set a header.
    static let keyParameter = "sessionKey"
    static let notSignedIn = APIError(
        .unauthorized,
        "sign in, or send 'Authorization: Bearer TOKEN' with a token from 'godwit token create'"
    )
    /// The limit on `ownerSessions` and on `finishedLogins`.
    ///
    /// The oldest entries are dropped first.
    private static let capacity = 256
    /// The maximum number of login links that are verified with agents concurrently.
    private static let verificationLimit = 16
    /// A constant nonce is safe, because each key encrypts only one cookie.
    private static let nonce = [UInt8](repeating: 0, count: AuthenticatedCipher.nonceByteCount)

    private let settings: WebSettings
    private let showLoginToken: @Sendable (String) -> Void
    private var verificationCount = 0
    private var ownerLink: String?
    private var ownerSessions: [String] = []
    private var finishedLogins: [(link: String, session: CookieContent, expiry: ContinuousClock.Instant)] = []

    init(_ settings: WebSettings, showLoginToken: @escaping @Sendable (String) -> Void) {
        self.settings = settings
        self.showLoginToken = showLoginToken
    }

    // MARK: Signing in and out

    func issueOwnerLoginToken() throws {
        let link = try base64URL(SecureRandom.bytes(32))
        ownerLink = link
        showLoginToken(link)
    }

    /// Creates a single-use token for a new session, to keep the session's own secret out of the browser history.
    func link(to session: CookieContent, lifetime: Duration) throws -> String {
        let link = try base64URL(SecureRandom.bytes(32))
        finishedLogins = finishedLogins.suffix(Self.capacity) + [(link, session, .now + lifetime)]
        return link
    }

    /// Signs in with a single-use login link or an API token.
    func signIn(with text: String, at cluster: ClusterEndpoint) async throws -> CookieContent {
        if let ownerLink, Self.constantTimeEquals(text, ownerLink) {
            let secret = try base64URL(SecureRandom.bytes(32))
            ownerSessions = ownerSessions.suffix(Self.capacity) + [secret]
            try issueOwnerLoginToken()
            return CookieContent(kind: .owner, secret: secret)
        }
        if let index = finishedLogins.firstIndex(where: { Self.constantTimeEquals(text, $0.link) && $0.expiry > .now })
        {
            return finishedLogins.remove(at: index).session
        }
        let refusal = APIError(.unauthorized, "this link was used already, has expired or is incomplete; get a new one")
        guard let token = try? AccessToken(text) else { throw refusal }
        guard token.user == nil else { return CookieContent(kind: .token, secret: text) }
        guard verificationCount < Self.verificationLimit else { throw ConnectionPool.busyError }
        verificationCount += 1
        defer { verificationCount -= 1 }
        do {
            let reply = try await cluster.openSession(link: token, software: ConnectionPool.software)
            return CookieContent(kind: .session, secret: reply.secret)
        } catch let failure as RPCFailure where failure.code == .forbidden { throw refusal }
    }

    func signOut(_ content: CookieContent) { ownerSessions.removeAll { $0 == content.secret } }

    // MARK: Requests

    func credential(of call: APICall) throws -> Credential {
        guard let header = call.request.headers.first(name: "authorization"), header.lowercased().hasPrefix("bearer ")
        else {
            guard let content = content(of: call) else { throw Self.notSignedIn }
            return try credential(content)
        }
        return try credential(CookieContent(kind: .token, secret: String(header.dropFirst(7).drop { $0 == " " })))
    }

    /// Like `credential(of:)`, but also accepts a token as the password of HTTP basic authentication.
    ///
    /// Some clients of the GA4GH Task Execution Service (TES) API, and Ceph's notifications, support no other scheme.
    func basicOrBearerCredential(of call: APICall) throws -> Credential {
        guard let header = call.request.headers.first(name: "authorization"), header.lowercased().hasPrefix("basic ")
        else { return try credential(of: call) }
        let login = Data(base64Encoded: header.dropFirst(6).filter { $0 != " " }) ?? Data()
        let password = login.drop { $0 != UInt8(ascii: ":") }.dropFirst()
        return try credential(CookieContent(kind: .token, secret: String(decoding: password, as: UTF8.self)))
    }

    func credential(_ content: CookieContent) throws -> Credential {
        guard content.kind != .owner else {
            guard ownerSessions.contains(where: { Self.constantTimeEquals($0, content.secret) }) else {
                throw Self.notSignedIn
            }
            return .owner
        }
        guard let token = try? AccessToken(content.secret), token.user != nil else {
            throw APIError(.unauthorized, "that is not an API token; copy the whole token or link")
        }
        return Credential(token: token)
    }

    /// Compares two secrets of equal length in constant time.
    private static func constantTimeEquals(_ one: String, _ other: String) -> Bool {
        one.utf8.count == other.utf8.count && zip(one.utf8, other.utf8).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }

    // MARK: Cookies

    nonisolated func content(of call: APICall) -> CookieContent? { sessionCookie(of: call)?.content }

    /// The cookie that the request's key decrypts.
    nonisolated func sessionCookie(of call: APICall) -> (value: String, content: CookieContent)? {
        let text =
            call.request.headers.first(name: "godwit-session-key")
            ?? call.query.first { $0.name == Self.keyParameter }?.value
        guard let text, let key = [UInt8](base64URL: text), key.count == AuthenticatedCipher.keyByteCount,
            let cipher = try? AuthenticatedCipher(key: key)
        else { return nil }
        for cookie in cookies("session", of: call.request) {
            guard var bytes = [UInt8](base64URL: cookie),
                cipher.open(&bytes, from: 0, nonce: Self.nonce, additional: []),
                let kind = bytes.first.flatMap({ CookieContent.Kind(rawValue: Character(Unicode.Scalar($0))) })
            else { continue }
            let secret = String(decoding: bytes.dropFirst(), as: UTF8.self)
            return (String(cookie), CookieContent(kind: kind, secret: secret))
        }
        return nil
    }

    /// Encrypts a session with a new random key, and returns the cookie's value and that key.
    nonisolated func encrypt(_ content: CookieContent) throws -> (cookie: String, key: String) {
        let key = try SecureRandom.bytes(AuthenticatedCipher.keyByteCount)
        var bytes = Array("\(content.kind.rawValue)\(content.secret)".utf8)
        try AuthenticatedCipher(key: key).seal(&bytes, from: 0, nonce: Self.nonce, additional: [])
        return (base64URL(bytes), base64URL(key))
    }

    /// A value for `Set-Cookie`; a lifetime of 0 deletes the cookie.
    nonisolated func setCookieHeader(_ purpose: String, to value: String, seconds: Int, for request: Request) -> String
    {
        // The login cookie must be Lax: a Strict cookie is not sent when the provider redirects back.
        "\(cookieName(purpose, request))=\(value); Path=\(settings.basePath)api/; Max-Age=\(seconds); HttpOnly; "
            + "SameSite="
            + (purpose == "session" ? "Strict" : "Lax") + (settings.address?.isSecure == true ? "; Secure" : "")
    }

    nonisolated func cookies(_ purpose: String, of request: Request) -> [Substring] {
        let prefix = cookieName(purpose, request) + "="
        return request.headers["cookie"].flatMap { $0.split(separator: ";") }.map { $0.drop { $0 == " " } }
            .filter { $0.hasPrefix(prefix) }.map { $0.dropFirst(prefix.count) }
    }

    /// The cookie's name, which includes the port so that two servers on one host do not overwrite each other's
    /// cookies.
    private nonisolated func cookieName(_ purpose: String, _ request: Request) -> String {
        let port = request.host?.split(separator: ":").last.flatMap { UInt16($0) }
        return "godwit-\(purpose)" + (port.map { "-\($0)" } ?? "")
    }
}
