import COpenSSL
import CShims
import Synchronization

/// Client or server.
package enum TLSRole: Sendable {
    case client
    case server
}

/// The TLS settings of a client or server: mutual TLS 1.3 only, without tickets or a session cache.
///
/// Host names are not verified. The connection's user checks the identity in the peer's certificate instead. `use`
/// replaces the certificate, key and trusted CAs for new connections, without affecting open ones.
package final class TLSContext: Sendable {
    package let role: TLSRole
    /// Our identity, which stays the same when the certificate is replaced.
    package let identity: PeerIdentity
    /// The certificates that handshakes reject.
    package let revocations: RevocationList
    let settings: Mutex<LibSSLContext>

    /// Creates a context that presents the bundle's certificate, and trusts the bundle's CAs and `authorities`.
    package init(
        _ role: TLSRole,
        _ bundle: IdentityBundle,
        trusting authorities: [Certificate] = [],
        revocations: RevocationList = RevocationList()
    ) throws {
        self.role = role
        self.identity = bundle.identity
        self.revocations = revocations
        settings = Mutex(try LibSSLContext(role, bundle, authorities, revocations))
    }

    /// Skips the registration of legacy cipher names, which takes a fifth of libcrypto's startup time.
    ///
    /// Call it before the first use of libcrypto, in a process where nothing else uses that library.
    package static func skipLegacyCiphers() {
        OPENSSL_init_crypto(LibSSL.options | UInt64(OPENSSL_INIT_NO_ADD_ALL_CIPHERS), nil)
    }

    /// Replaces the certificate and trusted CAs for new connections.
    ///
    /// The identity must stay the same.
    ///
    /// - Throws: `TLSError`, leaving the context unchanged.
    package func use(_ bundle: IdentityBundle, trusting authorities: [Certificate] = []) throws {
        guard bundle.identity == identity else {
            throw TLSError(
                .argument,
                "the new certificate is for \(bundle.identity), but this process is \(identity): restart with it to change identity"
            )
        }
        let fresh = try LibSSLContext(role, bundle, authorities, revocations)
        settings.withLock { $0 = fresh }
    }

    /// Creates a libssl connection with the current settings.
    ///
    /// The caller must free it.
    func makeConnection() throws -> OpaquePointer {
        LibSSL.prepareCall()
        let settings = settings.withLock { $0 }
        guard let connection = unsafe SSL_new(settings.pointer) else {
            throw TLSError.library("making a TLS connection")
        }
        return unsafe connection
    }
}

/// An immutable `SSL_CTX`, which threads can share.
@safe
final class LibSSLContext: @unchecked Sendable {
    let pointer: OpaquePointer
    let bundle: IdentityBundle
    /// The certificate and its intermediate CAs in PEM, as attached to signatures.
    let certificates: [UInt8]
    /// The cache of verified signers, kept here so that it is discarded with this context when the trusted CAs change.
    let signers = SignerCache()

    init(
        _ role: TLSRole,
        _ bundle: IdentityBundle,
        _ authorities: [Certificate],
        _ revocations: RevocationList
    ) throws {
        self.bundle = bundle
        certificates = try ([bundle.certificate] + bundle.chain).flatMap { try $0.pem.utf8 }
        LibSSL.prepareCall()
        guard let pointer = unsafe SSL_CTX_new(role == .server ? TLS_server_method() : TLS_client_method()) else {
            throw TLSError.library("making a TLS context")
        }
        unsafe self.pointer = pointer
        guard unsafe godwit_ctx_configure(pointer, role == .server ? 1 : 0) == 1 else {
            throw TLSError.library("configuring TLS 1.3")
        }
        // A client that joins with an invitation knows only the CA's fingerprint, so it cannot verify the server in the
        // handshake. It sends no secret, and verifies the certificate in the reply instead.
        if role == .client, case .invitee = bundle.identity, (bundle.authorities + authorities).isEmpty {
            unsafe SSL_CTX_set_verify(pointer, SSL_VERIFY_NONE, nil)
        }
        // An unretained pointer is safe: each handler retains its TLSContext, which retains the list.
        let list = unsafe Unmanaged.passUnretained(revocations).toOpaque()
        guard unsafe godwit_ctx_set_revocations(pointer, isRevoked, acceptsSelfSigned, list) == 1 else {
            throw TLSError.library("configuring TLS 1.3")
        }
        guard unsafe SSL_CTX_use_certificate(pointer, bundle.certificate.pointer) == 1,
            unsafe SSL_CTX_use_PrivateKey(pointer, bundle.key.pointer) == 1,
            unsafe SSL_CTX_check_private_key(pointer) == 1,
            let store = unsafe SSL_CTX_get_cert_store(pointer)
        else { throw TLSError.library("using the identity of \(bundle.identity)") }
        for certificate in bundle.chain {
            guard unsafe godwit_ctx_add_chain(pointer, certificate.pointer) == 1 else {
                throw TLSError.library("showing the chain of \(bundle.identity)")
            }
        }
        for authority in bundle.authorities + authorities {
            guard unsafe X509_STORE_add_cert(store, authority.pointer) == 1 else {
                throw TLSError.library("trusting \(authority.subject)")
            }
        }
    }

    deinit { unsafe SSL_CTX_free(pointer) }
}

/// The libssl callback that checks a certificate of the peer's chain against a `RevocationList`.
private func isRevoked(
    _ list: UnsafeMutableRawPointer?,
    _ certificate: OpaquePointer?,
    _ issuer: OpaquePointer?,
    _ anchor: OpaquePointer?
) -> Int32 {
    guard let list = unsafe list, let certificate = unsafe Certificate(borrowing: certificate) else {
        // Fail closed.
        return 1
    }
    let revocations = unsafe Unmanaged<RevocationList>.fromOpaque(list).takeUnretainedValue()
    if revocations.revokes(certificate) { return 1 }
    guard let issuer = unsafe Certificate(borrowing: issuer), let anchor = unsafe Certificate(borrowing: anchor) else {
        return 0
    }
    // 0 accepts the certificate, 1 means revoked, and 2 means that its CA may not issue it.
    return revocations.allows(certificate, issuer: issuer, anchor: anchor) ? 0 : 2
}

/// The libssl callback that returns 1 if a client's self-signed certificate is accepted by a `RevocationList`.
private func acceptsSelfSigned(_ list: UnsafeMutableRawPointer?, _ certificate: OpaquePointer?) -> Int32 {
    guard let list = unsafe list, let certificate = unsafe Certificate(borrowing: certificate) else { return 0 }
    let revocations = unsafe Unmanaged<RevocationList>.fromOpaque(list).takeUnretainedValue()
    return revocations.mayLookUp(certificate) || revocations.admits(selfSigned: certificate) ? 1 : 0
}
