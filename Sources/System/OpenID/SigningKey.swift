import COpenSSL
import ClusterModel

/// A provider's public key, from a JSON Web Key (RFC 7517).
struct SigningKey: Sendable {
    let id: String?
    /// `RS256` or `ES256`.
    let algorithm: String
    /// SubjectPublicKeyInfo in DER.
    private let publicKeyInfo: [UInt8]

    /// ASN.1 tags.
    private enum Tag {
        static let integer: UInt8 = 2
        static let bitString: UInt8 = 3
        static let sequence: UInt8 = 0x30
    }

    /// The OID `rsaEncryption` and its NULL parameters, in DER.
    private static let rsa: [UInt8] = [6, 9, 0x2A, 0x86, 0x48, 0x86, 0xF7, 0x0D, 1, 1, 1, 5, 0]
    /// The OIDs `id-ecPublicKey` and `prime256v1`, in DER.
    private static let p256: [UInt8] = [
        6, 7, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 2, 1, 6, 8, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 3, 1, 7,
    ]

    /// Parses a key; returns nil for an unsupported type, an encryption key, or an RSA key shorter than 2048 bits.
    init?(_ key: Claims) {
        func bytes(_ name: String) -> [UInt8] { key[name]?.text.flatMap { [UInt8](base64URL: $0) } ?? [] }
        let algorithmIdentifier: [UInt8]
        let content: [UInt8]
        switch key["kty"]?.text {
        case "RSA" where (256...1025).contains(bytes("n").count) && (1...8).contains(bytes("e").count):
            algorithm = "RS256"
            algorithmIdentifier = Self.rsa
            content = Self.der(Tag.sequence, Self.integer(bytes("n")) + Self.integer(bytes("e")))
        case "EC" where key["crv"]?.text == "P-256":
            // Some providers drop leading zeros.
            let point = ["x", "y"].flatMap { ([UInt8](repeating: 0, count: 32) + bytes($0)).suffix(32) }
            algorithm = "ES256"
            algorithmIdentifier = Self.p256
            content = [4] + point  // 4 marks an uncompressed point.
        default: return nil
        }
        guard key["use"]?.text ?? "sig" == "sig", key["alg"]?.text ?? algorithm == algorithm else { return nil }
        id = key["kid"]?.text
        publicKeyInfo = Self.der(
            Tag.sequence,
            Self.der(Tag.sequence, algorithmIdentifier) + Self.der(Tag.bitString, [0] + content)
        )
    }

    func verifies(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        var signature = signature
        if algorithm == "ES256" {
            // JOSE concatenates r and s, but libcrypto expects them in DER.
            guard signature.count == 64 else { return false }
            signature = Self.der(
                Tag.sequence,
                Self.integer(Array(signature[..<32])) + Self.integer(Array(signature[32...]))
            )
        }
        let key = unsafe publicKeyInfo.withUnsafeBufferPointer { bytes in
            var cursor = bytes.baseAddress
            return unsafe d2i_PUBKEY(nil, &cursor, bytes.count)
        }
        let context = unsafe EVP_MD_CTX_new()
        defer {
            unsafe EVP_MD_CTX_free(context)
            unsafe EVP_PKEY_free(key)
            ERR_clear_error()
        }
        return unsafe key != nil && context != nil && EVP_DigestVerifyInit(context, nil, EVP_sha256(), nil, key) == 1
            && EVP_DigestVerify(context, signature, signature.count, message, message.count) == 1
    }

    private static func der(_ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
        let high = UInt8(content.count >> 8)
        let low = UInt8(content.count & 0xFF)
        return [tag] + (high > 0 ? [0x82, high, low] : low > 127 ? [0x81, low] : [low]) + content
    }

    private static func integer(_ bytes: [UInt8]) -> [UInt8] {
        let digits = Array(bytes.drop { $0 == 0 })
        return der(Tag.integer, (digits.first ?? 128) > 127 ? [0] + digits : digits)
    }
}
