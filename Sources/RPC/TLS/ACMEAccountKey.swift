import COpenSSL
import ClusterModel

/// The P-256 key of an account at an ACME server.
package struct ACMEAccountKey: Sendable {
    /// The private key in the PEM form of SEC 1, the only one for such a key that lego 4.9 reads.
    package let pem: String
    /// The JWK thumbprint of the public key (RFC 7638), which is part of the answer to every challenge.
    package let thumbprint: String

    /// The DER of a P-256 public key, up to its two coordinates.
    private static let publicKeyPrefix: [UInt8] = [
        0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 0x02, 0x01, 0x06, 0x08, 0x2A, 0x86, 0x48,
        0xCE, 0x3D, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00, 0x04,
    ]
    private static let unusable = TLSError(.argument, "an ACME account needs an unencrypted P-256 key in PEM")

    /// Generates a key.
    package static func random() throws -> ACMEAccountKey { try ACMEAccountKey(PrivateKey.random()) }

    /// Parses a key; the error never quotes the text.
    package init(pem text: [UInt8]) throws {
        guard !text.isEmpty, let key = try PEMContents(text).key else { throw Self.unusable }
        try self.init(key)
    }

    private init(_ key: PrivateKey) throws {
        LibSSL.prepareCall()
        var encoded: UnsafeMutablePointer<UInt8>?
        let count = unsafe i2d_PUBKEY(key.pointer, &encoded)
        defer { unsafe CRYPTO_free(encoded, nil, 0) }
        let publicKey = unsafe [UInt8](UnsafeBufferPointer(start: encoded, count: Int(max(0, count))))
        guard publicKey.count == Self.publicKeyPrefix.count + 64, publicKey.starts(with: Self.publicKeyPrefix) else {
            throw Self.unusable
        }
        let x = base64URL(Array(publicKey.suffix(64).prefix(32)))
        let y = base64URL(Array(publicKey.suffix(32)))
        let jwk = Array(#"{"crv":"P-256","kty":"EC","x":"\#(x)","y":"\#(y)"}"#.utf8)
        var digest = [UInt8](repeating: 0, count: 32)
        guard unsafe EVP_Digest(jwk, jwk.count, &digest, nil, EVP_sha256(), nil) == 1 else {
            throw TLSError.library("computing a thumbprint")
        }
        thumbprint = base64URL(digest)
        pem = try unsafe withTextBIO("writing a private key") { bio in
            unsafe PEM_write_bio_PrivateKey_traditional(bio, key.pointer, nil, nil, 0, nil, nil) == 1
        }
    }
}
