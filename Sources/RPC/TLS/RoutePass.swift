import COpenSSL
package import ClusterModel

/// Proves to an ingress node that the holder of a session or token has signed in at one host name.
///
/// The holder's key signs the pass, so the cluster stores nothing for it, and it ends when that key does. It contains
/// no private key, and no agent accepts it for anything else. It is valid only together with a secret that stays in
/// the client's cookie, so the link that carries it to a browser is of no use to others.
package struct RoutePass: Sendable {
    /// How long a pass lasts at most.
    package static let lifetime = Duration.seconds(12 * 3600)

    private static let keyBytes = 32
    private static let signatureBytes = 64

    /// The ``TokenKey/hash`` of the key that has signed the pass.
    package let keyHash: String
    package let expires: Timestamp

    /// A new secret for a client.
    package static func secret() throws -> String { try base64URL(SecureRandom.bytes(32)) }

    /// The public form of a client's secret.
    package static func challenge(of secret: String) throws -> String { try base64URL(digest(Array(secret.utf8))) }

    /// The value of a session's cookie.
    package static func session(pass: String, secret: String) -> String { "\(pass).\(secret)" }

    /// Signs a pass for a host name, which ends if that name goes to another user than `owner`.
    package static func issue(
        for host: String,
        of owner: UserID,
        challenge: String,
        by key: TokenKey,
        now: Timestamp
    ) throws -> String {
        let expiry = Int((now + lifetime).seconds)
        let message = signedBytes(host, owner, challenge, expiry)
        var publicKey = [UInt8](repeating: 0, count: keyBytes)
        var signature = [UInt8](repeating: 0, count: signatureBytes)
        var keyCount = keyBytes
        var signatureCount = signatureBytes
        LibSSL.prepareCall()
        let context = unsafe EVP_MD_CTX_new()
        defer {
            unsafe EVP_MD_CTX_free(context)
            withExtendedLifetime(key) {}
        }
        guard unsafe context != nil, unsafe EVP_PKEY_get_raw_public_key(key.key.pointer, &publicKey, &keyCount) == 1,
            unsafe EVP_DigestSignInit(context, nil, nil, nil, key.key.pointer) == 1,
            unsafe EVP_DigestSign(context, &signature, &signatureCount, message, message.count) == 1
        else { throw TLSError.library("signing a pass") }
        return "\(base64URL(publicKey + signature)).\(expiry)"
    }

    /// Verifies the value of a session's cookie; nil unless it is signed for this host name and has not expired.
    ///
    /// Anybody can sign with a key of their own, so the caller must ask the cluster whose key it is.
    package init?(session: String, for host: String, of owner: UserID, now: Timestamp) {
        let parts = session.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 3, let bytes = [UInt8](base64URL: parts[0]),
            bytes.count == Self.keyBytes + Self.signatureBytes, let expiry = UInt32(parts[1]),
            now.seconds < Double(expiry), let challenge = try? Self.challenge(of: String(parts[2]))
        else { return nil }
        let publicKey = Array(bytes.prefix(Self.keyBytes))
        let signature = Array(bytes.suffix(Self.signatureBytes))
        let message = Self.signedBytes(host, owner, challenge, Int(expiry))
        LibSSL.prepareCall()
        let key = unsafe EVP_PKEY_new_raw_public_key(NID_ED25519, nil, publicKey, publicKey.count)
        let context = unsafe EVP_MD_CTX_new()
        defer {
            unsafe EVP_MD_CTX_free(context)
            unsafe EVP_PKEY_free(key)
        }
        guard unsafe key != nil, unsafe context != nil, unsafe EVP_DigestVerifyInit(context, nil, nil, nil, key) == 1,
            unsafe EVP_DigestVerify(context, signature, signature.count, message, message.count) == 1,
            let digest = try? Self.digest(publicKey)
        else { return nil }
        keyHash = digest.map(hexadecimal).joined()
        expires = Timestamp(seconds: Double(expiry))
    }

    /// The first line keeps the signature from being valid as that of a request, a handshake or a certificate.
    private static func signedBytes(_ host: String, _ owner: UserID, _ challenge: String, _ expiry: Int) -> [UInt8] {
        Array("godwit route pass 1\n\(host)\n\(owner)\n\(challenge)\n\(expiry)\n".utf8)
    }

    private static func digest(_ bytes: [UInt8]) throws -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        LibSSL.prepareCall()
        guard unsafe EVP_Digest(bytes, bytes.count, &digest, nil, EVP_sha256(), nil) == 1 else {
            throw TLSError.library("computing a digest")
        }
        return digest
    }
}
