import COpenSSL
import ClusterModel
import Synchronization

/// A signature with its certificate chain, which authenticates a forwarded message.
package struct Signature: Sendable {
    /// The signer's certificate and any intermediate CAs, in PEM.
    package var certificates: [UInt8]
    /// The signature in libcrypto's format, which is DER for ECDSA.
    package var bytes: [UInt8]

    package init(certificates: [UInt8], bytes: [UInt8]) {
        self.certificates = certificates
        self.bytes = bytes
    }

    /// The signer's certificate and its root CA among `authorities`; nil if the certificate cannot be parsed.
    package func certificate(among authorities: [Certificate]) -> (own: Certificate, authority: Certificate?)? {
        guard let chain = try? PEMContents(certificates).certificates, let own = chain.first else { return nil }
        return (own, own.authority(among: authorities, through: Array(chain.dropFirst())))
    }
}

/// Signs messages as one identity, and verifies the signatures of others.
package protocol Signer: Sendable {
    /// The identity that signs.
    var identity: PeerIdentity { get }

    /// Signs a message; throws `TLSError`.
    func sign(_ message: [UInt8]) throws -> Signature

    /// Verifies a signature and returns the signer.
    ///
    /// Throws `TLSError` unless a handshake would accept the signer's certificate now.
    func signer(of message: [UInt8], _ signature: Signature) throws -> PeerIdentity

    /// Looks up the signer's key, if it is a token or login that this agent does not know.
    func lookUpKey(of signature: Signature) async
}

extension Signer {
    package func lookUpKey(of signature: Signature) async {}
}

extension TLSContext: Signer {
    package func lookUpKey(of signature: Signature) async {
        guard let own = signature.certificate(among: [])?.own, revocations.mayLookUp(own) else { return }
        _ = await revocations.lookUp(keyHash: own.keyHash)
    }

    package func sign(_ message: [UInt8]) throws -> Signature {
        let settings = settings.withLock { $0 }
        defer { withExtendedLifetime(settings) {} }
        LibSSL.prepareCall()
        let (context, key) = unsafe (EVP_MD_CTX_new(), settings.bundle.key.pointer)
        defer { unsafe EVP_MD_CTX_free(context) }
        var count = unsafe Int(EVP_PKEY_get_size(key))
        var bytes = [UInt8](repeating: 0, count: count)
        // Use the key's default digest: SHA-256 for ECDSA, and none for Ed25519.
        guard unsafe context != nil, unsafe EVP_DigestSignInit(context, nil, nil, nil, key) == 1,
            unsafe EVP_DigestSign(context, &bytes, &count, message, message.count) == 1
        else { throw TLSError.library("signing a request") }
        return Signature(certificates: settings.certificates, bytes: Array(bytes.prefix(count)))
    }

    package func signer(of message: [UInt8], _ signature: Signature) throws -> PeerIdentity {
        let chain = try settings.withLock { $0.signers }
            .chain(signature.certificates, under: revocations, verify: requireTrusted)
        defer { withExtendedLifetime(chain) {} }
        let (context, key) = unsafe (EVP_MD_CTX_new(), X509_get0_pubkey(chain[0].pointer))
        defer { unsafe EVP_MD_CTX_free(context) }
        guard unsafe context != nil, unsafe EVP_DigestVerifyInit(context, nil, nil, nil, key) == 1,
            unsafe EVP_DigestVerify(context, signature.bytes, signature.bytes.count, message, message.count) == 1
        else { throw TLSError(.certificateRefused, "the signature does not match the request") }
        let signer =
            try chain[0].isSelfIssued
            ? revocations.summary(of: chain[0], issuer: nil, anchor: nil).identity : chain[0].identity
        guard signer.cluster == identity.cluster else {
            throw TLSError(.wrongCluster, "it was signed in cluster \(signer.cluster)")
        }
        return signer
    }

    /// Verifies a client's chain with a handshake's trust store, limits and callback, so both accept the same chains.
    private func requireTrusted(_ chain: [Certificate]) throws {
        let connection = try unsafe makeConnection()
        let (check, others) = unsafe (X509_STORE_CTX_new(), OPENSSL_sk_new_null())
        defer {
            unsafe X509_STORE_CTX_free(check)
            unsafe OPENSSL_sk_free(others)
            unsafe SSL_free(connection)
        }
        let store = unsafe SSL_CTX_get_cert_store(SSL_get_SSL_CTX(connection))
        guard unsafe check != nil, unsafe others != nil,
            chain.dropFirst().allSatisfy({ unsafe OPENSSL_sk_push(others, UnsafeRawPointer($0.pointer)) > 0 }),
            unsafe X509_STORE_CTX_init(check, store, chain[0].pointer, others) == 1,
            unsafe X509_STORE_CTX_set_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx(), .init(connection)) == 1,
            unsafe X509_STORE_CTX_set_default(check, "ssl_client") == 1,
            unsafe X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(check), SSL_get0_param(connection)) == 1
        else { throw TLSError.library("checking a certificate") }
        unsafe X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check), SSL_get_security_level(connection))
        unsafe X509_STORE_CTX_set_verify_cb(check, SSL_get_verify_callback(connection))
        guard unsafe X509_verify_cert(check) != 1 else { return }
        let error = unsafe X509_STORE_CTX_get_error(check)
        let reason = unsafe String(cString: X509_verify_cert_error_string(Int(error)))
        throw TLSError(
            error == X509_V_ERR_CERT_REVOKED ? .certificateRevoked : .certificateRefused,
            "its certificate is not trusted: \(reason)"
        )
    }
}

/// Caches recent signers' certificate chains, because parsing and verifying a chain costs more than a signature check.
final class SignerCache: Sendable {
    private struct VerifiedChain {
        var chain: [Certificate]
        /// The second for which the result is valid, since certificates expire at whole seconds.
        var second: Int
        var revocations: RevocationList.Contents
    }

    private static let limit = 256
    /// The maximum size of a chain, the same as in a handshake.
    private static let byteLimit = 16 << 10
    private let verifiedChains = Mutex<[[UInt8]: VerifiedChain]>([:])

    /// Returns a non-empty chain that `verify` has accepted.
    ///
    /// The verdict is cached for the current second, unless the revocations change.
    func chain(
        _ pem: [UInt8],
        under list: RevocationList,
        verify: ([Certificate]) throws -> Void
    ) throws -> [Certificate] {
        let known = verifiedChains.withLock { $0[pem] }
        let revocations = list.current
        let second = time(nil)
        if let known, known.second == second, known.revocations == revocations { return known.chain }
        let chain = try known?.chain ?? ((1...Self.byteLimit).contains(pem.count) ? PEMContents(pem).certificates : [])
        guard !chain.isEmpty else { throw TLSError(.certificateRefused, "its certificate cannot be read") }
        try verify(chain)
        verifiedChains.withLock { trusted in
            if trusted.count >= Self.limit { trusted = [:] }
            trusted[pem] = VerifiedChain(chain: chain, second: second, revocations: revocations)
        }
        return chain
    }
}
