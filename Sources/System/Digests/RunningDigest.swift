internal import COpenSSL
internal import Glibc
package import LinuxSystem

/// An incrementally computed digest, SHA-256 by default.
@safe package final class RunningDigest {
    /// The hash algorithm.
    ///
    /// MD5 and SHA-1 are used only as checksums, where a protocol requires them.
    package enum Algorithm { case sha256, md5, sha1 }

    private let context: OpaquePointer

    /// Starts an empty digest.
    package init(_ algorithm: Algorithm = .sha256) throws(SystemError) {
        guard let context = unsafe EVP_MD_CTX_new() else { throw SystemError("begin", "a digest", code: ENOMEM) }
        unsafe self.context = context
        let kind = unsafe algorithm == .md5 ? EVP_md5() : algorithm == .sha1 ? EVP_sha1() : EVP_sha256()
        guard unsafe EVP_DigestInit_ex(context, kind, nil) == 1 else {
            throw SystemError("begin", "a digest", code: ENOTSUP)
        }
    }

    deinit { unsafe EVP_MD_CTX_free(context) }

    /// Adds bytes.
    package func update(_ bytes: [UInt8]) {
        unsafe bytes.withUnsafeBytes { unsafe update($0) }
    }

    /// Adds bytes from a raw buffer.
    package func update(_ bytes: UnsafeRawBufferPointer) {
        _ = unsafe EVP_DigestUpdate(context, bytes.baseAddress, bytes.count)
    }

    /// Finalizes and returns the digest.
    ///
    /// No bytes may be added afterwards.
    package func bytes() -> [UInt8] {
        var hash = [UInt8](repeating: 0, count: 32)
        var count: UInt32 = 0
        _ = unsafe EVP_DigestFinal_ex(context, &hash, &count)
        return Array(hash.prefix(Int(count)))
    }

    /// The digest in lower-case hexadecimal.
    package func text() -> String {
        let hash = bytes()
        let digits = Array("0123456789abcdef".utf8)
        return String(decoding: hash.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }

    /// The SHA-256 of a text.
    package static func of(text: String) throws(SystemError) -> String {
        let digest = try RunningDigest()
        digest.update(Array(text.utf8))
        return digest.text()
    }

    /// The SHA-256 of a file; it blocks its thread.
    package static func of(file path: String) throws(SystemError) -> String {
        let digest = try RunningDigest()
        let file = try OwnedDescriptor(opening: path, O_RDONLY)
        while case let bytes = try file.read(upTo: 1 << 20), !bytes.isEmpty { digest.update(bytes) }
        return digest.text()
    }
}
