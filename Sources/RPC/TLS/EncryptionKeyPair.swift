import COpenSSL

/// A key pair for public-key encryption of short messages.
///
/// Uses X25519 (RFC 7748) with an ephemeral key per message, HKDF with SHA-256 (RFC 5869) and AES-256-GCM.
package struct EncryptionKeyPair: Sendable, CustomReflectable {
    /// The size of the public key and of the private key.
    package static let byteCount = 32

    /// The X25519 public key.
    package let publicKey: [UInt8]
    private let secret: [UInt8]

    /// Hides the key from reflection.
    package var customMirror: Mirror { Mirror(self, children: []) }

    /// Creates the key pair from a private key of `byteCount` random bytes.
    package init(secret: [UInt8]) throws(TLSError) {
        LibSSL.prepareCall()
        let key = unsafe EVP_PKEY_new_raw_private_key(NID_X25519, nil, secret, secret.count)
        defer { unsafe EVP_PKEY_free(key) }
        var bytes = [UInt8](repeating: 0, count: Self.byteCount)
        var count = Self.byteCount
        guard unsafe key != nil, unsafe EVP_PKEY_get_raw_public_key(key, &bytes, &count) == 1 else {
            throw TLSError.library("reading a sealing key")
        }
        self.secret = secret
        publicKey = bytes
    }

    /// Encrypts a message to a public key.
    ///
    /// Decryption requires the same `purpose`.
    package static func encrypt(_ message: [UInt8], for recipient: [UInt8], purpose: String) throws(TLSError) -> [UInt8]
    {
        let ephemeral = try EncryptionKeyPair(secret: SecureRandom.bytes(byteCount))
        let key = try ephemeral.deriveSharedKey(with: recipient, salt: ephemeral.publicKey + recipient)
        return try ephemeral.publicKey + SymmetricEncryption.encrypt(message, under: key, purpose: purpose)
    }

    /// Decrypts a message; nil if it was altered, or encrypted for a different key or purpose.
    package func decrypt(_ box: [UInt8], purpose: String) -> [UInt8]? {
        let ephemeral = Array(box.prefix(Self.byteCount))
        guard let key = try? deriveSharedKey(with: ephemeral, salt: ephemeral + publicKey) else { return nil }
        return SymmetricEncryption.decrypt(Array(box.dropFirst(Self.byteCount)), under: key, purpose: purpose)
    }

    /// Derives the shared key with the owner of the public key `other`.
    package func deriveSharedKey(with other: [UInt8], salt: [UInt8]) throws(TLSError) -> [UInt8] {
        LibSSL.prepareCall()
        let own = unsafe EVP_PKEY_new_raw_private_key(NID_X25519, nil, secret, secret.count)
        defer { unsafe EVP_PKEY_free(own) }
        let peer = unsafe EVP_PKEY_new_raw_public_key(NID_X25519, nil, other, other.count)
        defer { unsafe EVP_PKEY_free(peer) }
        guard unsafe own != nil, unsafe peer != nil, let context = unsafe EVP_PKEY_CTX_new(own, nil) else {
            throw TLSError.library("reading a sealing key")
        }
        defer { unsafe EVP_PKEY_CTX_free(context) }
        var shared = [UInt8](repeating: 0, count: Self.byteCount)
        var count = Self.byteCount
        // libcrypto refuses points of small order here.
        guard unsafe EVP_PKEY_derive_init(context) == 1, unsafe EVP_PKEY_derive_set_peer(context, peer) == 1,
            unsafe EVP_PKEY_derive(context, &shared, &count) == 1
        else { throw TLSError.library("agreeing on a key") }
        // An HMAC keyed with the salt serves as HKDF's extraction step.
        return try KeyDerivation.expand(salt, info: shared)
    }
}

/// Symmetric encryption with a key derived per purpose.
///
/// The output is a random nonce, the ciphertext and the tag.
package enum SymmetricEncryption {
    /// Encrypts a message with a `key` that must be uniformly random.
    package static func encrypt(_ message: [UInt8], under key: [UInt8], purpose: String) throws(TLSError) -> [UInt8] {
        let nonce = try SecureRandom.bytes(AuthenticatedCipher.nonceByteCount)
        var box = nonce + message
        try cipher(key, purpose).seal(&box, from: nonce.count, nonce: nonce, additional: [])
        return box
    }

    /// Decrypts a message; nil if it was altered, or encrypted with a different key or purpose.
    package static func decrypt(_ box: [UInt8], under key: [UInt8], purpose: String) -> [UInt8]? {
        let start = AuthenticatedCipher.nonceByteCount
        var bytes = box
        guard box.count >= start, let cipher = try? cipher(key, purpose),
            cipher.open(&bytes, from: start, nonce: Array(box[..<start]), additional: [])
        else { return nil }
        return Array(bytes[start...])
    }

    private static func cipher(_ key: [UInt8], _ purpose: String) throws(TLSError) -> AuthenticatedCipher {
        try AuthenticatedCipher(key: KeyDerivation.expand(key, info: Array(purpose.utf8)))
    }
}
