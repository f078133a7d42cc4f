internal import COpenSSL

/// Computes 128-bit fingerprints of pages under a secret key; each thread has its own instance.
///
/// A collision would corrupt a job's memory. That memory may hold data crafted to collide, which rules out a
/// non-cryptographic hash such as XXH64. SHA-256 can be as slow as sending the page. GMAC is fast, and its fixed nonce
/// is safe because no fingerprint leaves the process.
@safe final class PageFingerprinter {
    private let context: OpaquePointer
    private let nonce = [UInt8](repeating: 0, count: 12)

    static func makeKey() -> [UInt8] { (0..<16).map { _ in UInt8.random(in: 0 ... .max) } }

    init(key: [UInt8]) throws {
        guard let context = unsafe EVP_CIPHER_CTX_new() else { throw Self.failure }
        unsafe self.context = context
        guard unsafe EVP_EncryptInit_ex(context, EVP_aes_128_gcm(), nil, key, nil) == 1 else { throw Self.failure }
    }

    deinit { unsafe EVP_CIPHER_CTX_free(context) }

    func fingerprint(_ page: UnsafeRawBufferPointer) throws -> UInt128 {
        let bytes = unsafe page.baseAddress?.assumingMemoryBound(to: UInt8.self)
        var length: Int32 = 0
        var noOutput: UInt8 = 0
        var tag: UInt128 = 0
        guard unsafe EVP_EncryptInit_ex(context, nil, nil, nil, nonce) == 1,
            unsafe EVP_EncryptUpdate(context, nil, &length, bytes, Int32(page.count)) == 1,
            unsafe EVP_EncryptFinal_ex(context, &noOutput, &length) == 1,
            unsafe EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, 16, &tag) == 1
        else { throw Self.failure }
        return tag
    }

    private static var failure: ImageStoreError { ImageStoreError(.system, "libcrypto cannot compute a GMAC.") }
}
