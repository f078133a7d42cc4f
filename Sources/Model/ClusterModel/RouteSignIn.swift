/// A browser's request to sign in at a route, which an ingress node passes to the web server in a link.
package struct RouteSignIn: Sendable, Equatable, LosslessStringConvertible {
    /// The name of the session's cookie; no cookie whose name begins with it reaches an application.
    ///
    /// `__Host-` keeps the applications on neighbouring host names from setting it.
    package static let cookie = "__Host-godwit-route"
    /// The path at which a sign-in ends, on each host name with a login.
    package static let entryPath = "/.godwit/enter"

    /// The route's host name.
    package let host: String
    /// The port that the browser uses; nil for the default.
    package let port: UInt16?
    /// The digest of a secret that only this browser has, in base64url.
    package let challenge: String

    /// Returns nil unless the authority is `HOST` or `HOST:PORT`, and the challenge is a digest.
    package init?(authority: String, challenge: String) {
        let parts = authority.lowercased().split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        host = String(parts[0])
        port = parts.count == 2 ? UInt16(parts[1]) : nil
        self.challenge = challenge
        guard parts.count == 1 || port != nil, [UInt8](base64URL: challenge)?.count == 32,
            host.split(separator: ".", omittingEmptySubsequences: false).allSatisfy({ isDNSLabel(String($0)) })
        else { return nil }
    }

    /// Reads `HOST[:PORT]~CHALLENGE`; nil otherwise.
    package init?(_ text: String) {
        let parts = text.split(separator: "~")
        guard parts.count == 2 else { return nil }
        self.init(authority: String(parts[0]), challenge: String(parts[1]))
    }

    /// The host name with the port.
    package var authority: String { host + (port.map { ":\($0)" } ?? "") }

    package var description: String { "\(authority)~\(challenge)" }
}
