internal import COpenSSL
internal import Checkpointing

/// The authenticated encryption of one checkpoint, under a key that no other checkpoint has.
///
/// The key is derived from a cluster key and a random salt (HKDF-Expand with SHA-256, RFC 5869 section 2.3). A region's
/// offset in the data file can therefore be its nonce: it is unique, and a region that was moved or taken from another
/// checkpoint fails to decrypt. The index is encrypted as a single message under the same key, and holds the job, the
/// generation and each region's offset.
struct CheckpointEncryption: Sendable {
    /// The number of the cluster's key.
    let keyNumber: UInt64
    let salt: [UInt8]
    private let derivedKey: [UInt8]
    /// The cluster key, from which the keys of data shared with earlier checkpoints are derived too.
    private let clusterKey: [UInt8]
    /// Whether the index file includes an outline: an unencrypted copy of the index without its content hashes.
    private var hasOutline = false

    /// Bytes before the encrypted index in its file.
    static let prefixByteCount = 56
    private static let saltByteCount = 32
    static let magic = Array("GODWITSX".utf8)
    private static let formats: (bare: UInt8, outlined: UInt8) = (1, 2)
    /// The index's nonce, which no offset can produce.
    private static let indexNonce = [UInt8](repeating: 0xFF, count: ImageCipher.nonceByteCount)

    /// Derives the key of a new checkpoint from a random salt.
    init(_ key: CheckpointKeychain.Key) throws {
        var salt = [UInt8](repeating: 0, count: Self.saltByteCount)
        guard unsafe RAND_bytes(&salt, Int32(Self.saltByteCount)) == 1 else {
            throw ImageStoreError(.system, "libcrypto could not generate a random salt for a checkpoint.")
        }
        try self.init(keyNumber: key.number, salt: salt, key.bytes)
        hasOutline = key.isPerJob
    }

    /// Derives the key of an existing checkpoint.
    init(keyNumber: UInt64, salt: [UInt8], _ bytes: [UInt8]) throws {
        self.keyNumber = keyNumber
        self.salt = salt
        clusterKey = bytes
        let info = Array("godwit image".utf8) + salt + [1]
        var derived = [UInt8](repeating: 0, count: CheckpointKeychain.keyByteCount)
        var count = 0
        let succeeded = unsafe EVP_Q_mac(
            nil,
            "HMAC",
            nil,
            "SHA256",
            nil,
            bytes,
            bytes.count,
            info,
            info.count,
            &derived,
            derived.count,
            &count
        )
        guard unsafe succeeded != nil, count == derived.count else {
            throw ImageStoreError(.system, "libcrypto could not derive the key of a checkpoint.")
        }
        derivedKey = derived
    }

    /// The encryption of an earlier generation whose data this checkpoint shares.
    func encryption(of source: DataSource) throws -> CheckpointEncryption {
        try CheckpointEncryption(keyNumber: keyNumber, salt: source.salt, clusterKey)
    }

    /// A cipher for one thread.
    func cipher() throws -> ImageCipher { try ImageCipher(key: derivedKey) }

    /// The nonce of the region that begins at this byte of the data file.
    static func nonce(at offset: UInt64) -> [UInt8] {
        var nonce = [UInt8](repeating: 0, count: ImageCipher.nonceByteCount)
        for index in 0..<8 { nonce[4 + index] = UInt8(truncatingIfNeeded: offset >> UInt64(8 * index)) }
        return nonce
    }

    // MARK: The index

    /// The index file: magic, format (2), zero (6), the key's number (8), the salt (32), all little-endian; then the
    /// encrypted index and its tag.
    ///
    /// Format 2 adds the unencrypted outline, preceded by its length (8), before the encrypted index. It ends with an
    /// XXH64 of all preceding bytes (8). Sizes are in bytes.
    func encrypted(index: ImageIndex) throws -> [UInt8] {
        var bytes = Self.magic
        bytes += Self.bytes(of: UInt64(hasOutline ? Self.formats.outlined : Self.formats.bare))
        bytes += Self.bytes(of: keyNumber) + salt
        if hasOutline {
            let outline = index.outline.encoded()
            bytes += Self.bytes(of: UInt64(outline.count)) + outline
        }
        let prefix = bytes
        bytes += index.encoded()
        bytes += [UInt8](repeating: 0, count: ImageCipher.tagByteCount)
        let cipher = try cipher()
        try unsafe bytes.withUnsafeMutableBytes { buffer in
            let encrypted = unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[prefix.count...])
            try unsafe cipher.encrypt(encrypted, nonce: Self.indexNonce, additional: prefix)
        }
        return hasOutline ? bytes + Self.bytes(of: XXHash64.hash(bytes.span)) : bytes
    }

    private static func bytes(of number: UInt64) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: number >> UInt64(8 * $0)) }
    }

    private static func number(in bytes: ArraySlice<UInt8>) -> UInt64 {
        bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Whether a file starts with the magic number of an encrypted index.
    static func isEncrypted(_ file: [UInt8]) -> Bool { file.starts(with: magic) }

    /// Decrypts an index file; with `orOutline` and a missing key, returns the unencrypted outline instead.
    ///
    /// - Throws: `ImageStoreError` with code `damaged` if the index was modified, or encrypted by another cluster.
    static func decrypt(
        index file: [UInt8],
        of location: CheckpointLocation,
        keychain: CheckpointKeychain,
        orOutline: Bool
    ) throws -> (key: UInt64, encryption: CheckpointEncryption?, index: [UInt8]) {
        func damageError(_ what: String) -> ImageStoreError { .damaged(location, what) }
        let (outline, encrypted) = try parts(of: file, at: location)
        let number = number(in: file[16..<24])
        guard let key = keychain.bytes(number, for: location.job) else {
            if orOutline, let outline { return (number, nil, Array(file[outline])) }
            if keychain.isWithheld(number) {
                throw ImageStoreError(
                    .unsuitable,
                    "This node was not given the key of checkpoint \(location.generation) of job \(location.job)."
                )
            }
            throw damageError(
                "it is encrypted with checkpoint key \(number), which this cluster does not have, so it comes "
                    + "from another cluster"
            )
        }
        let encryption = try CheckpointEncryption(keyNumber: number, salt: Array(file[24..<prefixByteCount]), key)
        let cipher = try encryption.cipher()
        var body = Array(file[encrypted])
        let isAuthentic = unsafe body.withUnsafeMutableBytes {
            unsafe cipher.decrypt($0, nonce: indexNonce, additional: Array(file[..<encrypted.lowerBound]))
        }
        guard isAuthentic else {
            throw damageError(
                "its index cannot be decrypted with checkpoint key \(number): it was changed, or comes from "
                    + "another cluster"
            )
        }
        body.removeLast(ImageCipher.tagByteCount)
        return (number, encryption, body)
    }

    /// Where the outline and the encrypted index lie in an index file.
    private static func parts(
        of file: [UInt8],
        at location: CheckpointLocation
    ) throws -> (outline: Range<Int>?, encrypted: Range<Int>) {
        func damageError(_ what: String) -> ImageStoreError { .damaged(location, what) }
        guard file.count > prefixByteCount + ImageCipher.tagByteCount else { throw damageError("its index is cut off") }
        let format = number(in: file[8..<10])
        if format == formats.bare { return (nil, prefixByteCount..<file.count) }
        guard format == formats.outlined else {
            throw damageError(
                "its index is encrypted in format \(format), which this release does not know; upgrade this node's agent"
            )
        }
        let start = prefixByteCount + 8
        let end = file.count - 8
        let length = number(in: file[prefixByteCount..<start])
        guard length <= end - start, number(in: file[end...]) == XXHash64.hash(file.span.extracting(first: end)) else {
            throw damageError("its index cannot be decrypted: it was changed, or is cut off")
        }
        return (start..<start + Int(length), start + Int(length)..<end)
    }

    /// SHA-256 in lower-case hexadecimal digits.
    static func digest(of bytes: [UInt8]) throws -> String {
        var hash = [UInt8](repeating: 0, count: 32)
        var count: UInt32 = 0
        guard unsafe EVP_Digest(bytes, bytes.count, &hash, &count, EVP_sha256(), nil) == 1, count == 32 else {
            throw ImageStoreError(.system, "libcrypto could not make a digest.")
        }
        let digits = Array("0123456789abcdef".utf8)
        return String(decoding: hash.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }
}

/// AES-256-GCM (NIST SP 800-38D) in place, under one key, for one thread at a time.
@safe final class ImageCipher {
    static let nonceByteCount = 12
    static let tagByteCount = ImageIndex.authTagBytes
    private let encryptContext: OpaquePointer
    private let decryptContext: OpaquePointer

    init(key: [UInt8]) throws {
        let failure = ImageStoreError(.system, "libcrypto has no memory for a cipher.")
        guard let encryptContext = unsafe EVP_CIPHER_CTX_new() else { throw failure }
        guard let decryptContext = unsafe EVP_CIPHER_CTX_new() else {
            unsafe EVP_CIPHER_CTX_free(encryptContext)
            throw failure
        }
        unsafe self.encryptContext = encryptContext
        unsafe self.decryptContext = decryptContext
        guard unsafe EVP_EncryptInit_ex(encryptContext, EVP_aes_256_gcm(), nil, key, nil) == 1,
            unsafe EVP_DecryptInit_ex(decryptContext, EVP_aes_256_gcm(), nil, key, nil) == 1
        else { throw failure }
    }

    deinit {
        // Freeing a context also erases its key.
        unsafe EVP_CIPHER_CTX_free(encryptContext)
        unsafe EVP_CIPHER_CTX_free(decryptContext)
    }

    /// Encrypts all but the last `tagByteCount` bytes and writes the tag there.
    func encrypt(_ bytes: UnsafeMutableRawBufferPointer, nonce: [UInt8], additional: [UInt8] = []) throws {
        let count = bytes.count - Self.tagByteCount
        precondition(count >= 0 && nonce.count == Self.nonceByteCount)
        let data = unsafe bytes.baseAddress?.assumingMemoryBound(to: UInt8.self)
        var written: Int32 = 0
        let succeeded =
            unsafe EVP_EncryptInit_ex(encryptContext, nil, nil, nil, nonce) == 1
            && (additional.isEmpty
                || EVP_EncryptUpdate(encryptContext, nil, &written, additional, Int32(additional.count)) == 1)
            && EVP_EncryptUpdate(encryptContext, data, &written, data, Int32(count)) == 1
            && EVP_EncryptFinal_ex(encryptContext, data.map { unsafe $0 + count }, &written) == 1
            && EVP_CIPHER_CTX_ctrl(
                encryptContext,
                EVP_CTRL_AEAD_GET_TAG,
                Int32(Self.tagByteCount),
                data.map { unsafe $0 + count }
            )
                == 1
        guard succeeded else { throw ImageStoreError(.system, "libcrypto could not encrypt a checkpoint.") }
    }

    /// Decrypts all but the last `tagByteCount` bytes, and returns whether the tag is valid.
    ///
    /// If it is not, the bytes must be discarded.
    func decrypt(_ bytes: UnsafeMutableRawBufferPointer, nonce: [UInt8], additional: [UInt8] = []) -> Bool {
        let count = bytes.count - Self.tagByteCount
        guard count >= 0, nonce.count == Self.nonceByteCount else { return false }
        let data = unsafe bytes.baseAddress?.assumingMemoryBound(to: UInt8.self)
        var written: Int32 = 0
        let isAuthentic =
            unsafe EVP_DecryptInit_ex(decryptContext, nil, nil, nil, nonce) == 1
            && (additional.isEmpty
                || EVP_DecryptUpdate(decryptContext, nil, &written, additional, Int32(additional.count)) == 1)
            && EVP_DecryptUpdate(decryptContext, data, &written, data, Int32(count)) == 1
            && EVP_CIPHER_CTX_ctrl(
                decryptContext,
                EVP_CTRL_AEAD_SET_TAG,
                Int32(Self.tagByteCount),
                data.map { unsafe $0 + count }
            )
                == 1
            && EVP_DecryptFinal_ex(decryptContext, data.map { unsafe $0 + count }, &written) == 1
        if !isAuthentic { ERR_clear_error() }
        return isAuthentic
    }
}

extension ImageIndex {
    /// The part of the index that may be stored unencrypted, which is enough to verify the stored bytes.
    ///
    /// Content hashes are omitted, because they could confirm a guess of the content.
    fileprivate var outline: ImageIndex {
        var outline = self
        for file in files.indices {
            for region in files[file].regions.indices { outline.files[file].regions[region].contentHash = nil }
        }
        return outline
    }
}
