package import ClusterModel
import Digests
import HTTPClient

/// An OpenID Connect ID token with validated claims.
///
/// Callers obtain a token only from ``IDTokenVerifier``, which also checks the signature.
package struct IDToken: Sendable {
    /// How far the provider's clock may differ from ours, in seconds.
    static let clockTolerance = 60.0
    /// The maximum age of a token at login, in seconds.
    ///
    /// It bounds how long used tokens must be remembered to prevent replay.
    static let ageLimit = 600.0
    static let byteLimit = 128 << 10

    package let claims: Claims
    /// The user's ID at the provider (the `sub` claim).
    package let subject: String
    /// The time after which no leader accepts the token.
    package let expires: Timestamp
    /// The hash of the token's header and payload, used to detect a replay.
    ///
    /// The signature is excluded, because anyone can turn an ECDSA signature into a different valid signature.
    package let hash: String
    private let header: Claims
    private let signed: [UInt8]
    private let signature: [UInt8]

    /// Checks all but the signature (OpenID Connect Core, section 3.1.3.7).
    init(_ text: String, of provider: OpenIDProvider, now: Timestamp) throws(OpenIDError) {
        guard text.utf8.count <= Self.byteLimit else {
            throw OpenIDError("the ID token has more than 128 KiB; have the groups read from userinfo")
        }
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        let decoded = parts.compactMap { [UInt8](base64URL: $0) }
        guard parts.count == 3, decoded.count == 3, let header = Claims(json: decoded[0]),
            let claims = Claims(json: decoded[1])
        else {
            throw OpenIDError("the ID token is not a signed JSON Web Token; turn its encryption off at the provider")
        }
        guard ["RS256", "ES256"].contains(header["alg"]?.text), header["crit"] == nil else {
            throw OpenIDError(
                "the ID token is signed with \(printable(header["alg"]?.text ?? "nothing")); have the provider use RS256 or ES256"
            )
        }
        guard ["jwt", "application/jwt", "jose"].contains(header["typ"]?.text?.lowercased() ?? "jwt"),
            claims["typ"]?.text != "Bearer"
        else { throw OpenIDError("this token is not an ID token") }
        guard claims["iss"]?.text == provider.issuer else {
            throw OpenIDError(
                "the ID token was issued by \(printable(claims["iss"]?.text ?? "nobody")), not by \(provider.issuer)"
            )
        }
        guard claims["aud"]?.texts.contains(provider.clientID) == true,
            claims["azp"]?.text ?? provider.clientID == provider.clientID
        else { throw OpenIDError("the ID token was not issued for client \(provider.clientID)") }
        guard let subject = claims["sub"]?.text, (1...255).contains(subject.utf8.count),
            !subject.unicodeScalars.contains(where: \.isControl)
        else { throw OpenIDError("the ID token has no valid subject") }
        let signed = "\(parts[0]).\(parts[1])"
        do { hash = try RunningDigest.of(text: signed) } catch { throw OpenIDError("\(error)") }
        self.claims = claims
        self.header = header
        self.subject = subject
        self.signed = Array(signed.utf8)
        signature = decoded[2]
        expires = try Self.expiry(of: claims, now: now.seconds)
    }

    private static func expiry(of claims: Claims, now: Double) throws(OpenIDError) -> Timestamp {
        guard let issued = claims["iat"]?.number, let expiry = claims["exp"]?.number else {
            throw OpenIDError("the ID token does not say when it was issued and when it expires")
        }
        func timeError(_ what: String, by seconds: Double) -> OpenIDError {
            OpenIDError(
                "the ID token \(what) by \(Int(min(seconds, 1e12))) s; log in again, or compare the clocks of the provider and the leader"
            )
        }
        let start = max(issued, claims["nbf"]?.number ?? issued)
        let end = min(expiry, issued + ageLimit)
        guard start <= now + clockTolerance else { throw timeError("is too early", by: start - now) }
        guard now < end + clockTolerance else { throw timeError("is too old", by: now - end) }
        // Add the clock tolerance twice, because the next leader's clock may be behind.
        return Timestamp(seconds: end + 2 * clockTolerance)
    }

    func isSigned(byOneOf keys: [SigningKey]) -> Bool {
        keys.contains { key in
            key.algorithm == header["alg"]?.text && (key.id == nil || header["kid"]?.text ?? key.id == key.id)
                && key.verifies(signature, of: signed)
        }
    }
}
