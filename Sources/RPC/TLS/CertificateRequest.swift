import COpenSSL
import CShims
package import ClusterModel
import Glibc

/// A certificate signing request (CSR; PKCS #10, RFC 2986) with one URI name.
@safe
final class CertificateRequest {
    private let pointer: OpaquePointer

    private init(owning pointer: OpaquePointer) { unsafe self.pointer = pointer }

    deinit { unsafe X509_REQ_free(pointer) }

    /// Creates a request for this identity and key.
    init(for identity: PeerIdentity, key: PrivateKey) throws {
        LibSSL.prepareCall()
        guard let pointer = unsafe godwit_new_request(key.pointer, identity.uri) else {
            throw TLSError.library("asking for a certificate")
        }
        unsafe self.pointer = pointer
    }

    /// Parses a request and verifies its signature, which proves possession of the private key.
    ///
    /// - Throws: `TLSError` with code `argument`.
    convenience init(pem: [UInt8]) throws {
        LibSSL.prepareCall()
        guard pem.count <= 16 << 10 else {
            throw TLSError(.argument, "the request for a certificate has \(pem.count) bytes; the limit is 16 KiB")
        }
        let read = unsafe pem.withUnsafeBufferPointer { bytes -> OpaquePointer? in
            guard let bio = unsafe BIO_new_mem_buf(bytes.baseAddress, Int32(bytes.count)) else { return nil }
            defer { unsafe BIO_free(bio) }
            return unsafe PEM_read_bio_X509_REQ(bio, nil, nil, nil)
        }
        guard let pointer = unsafe read else {
            throw TLSError(.argument, "the request for a certificate cannot be read: upgrade the older agent")
        }
        unsafe self.init(owning: pointer)
        let key = try publicKey
        guard unsafe X509_REQ_verify(pointer, key.pointer) == 1 else {
            throw TLSError(
                .argument,
                "the request for a certificate is not signed with its own key: do not trust its sender"
            )
        }
    }

    /// The request in PEM.
    var pem: [UInt8] {
        get throws {
            Array(
                try unsafe withTextBIO("asking for a certificate") { bio in
                    unsafe PEM_write_bio_X509_REQ(bio, pointer) == 1
                }.utf8
            )
        }
    }

    /// The public half of the key.
    var publicKey: PrivateKey {
        get throws {
            LibSSL.prepareCall()
            guard let key = unsafe X509_REQ_get_pubkey(pointer) else {
                throw TLSError(.argument, "the request for a certificate holds no key: upgrade the older agent")
            }
            return unsafe PrivateKey(owning: key)
        }
    }

    /// The requested URI subject alternative name.
    ///
    /// - Throws: `TLSError` with code `identityInvalid` when there is not exactly one.
    var uri: String {
        get throws {
            LibSSL.prepareCall()
            var text = [CChar](repeating: 0, count: 1024)
            let count = unsafe godwit_request_uri_names(pointer, &text, text.count)
            let lines = String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
                .split(separator: "\n")
            guard count == 1, lines.count == 1 else {
                throw TLSError(.identityInvalid, "a request for a certificate must have exactly one name, a URI")
            }
            return String(lines[0])
        }
    }
}

/// The public key in a request for a certificate, in PEM.
///
/// - Throws: `TLSError` unless whoever made the request has the private key.
package func publicKey(inRequest pem: [UInt8]) throws -> String {
    let key = try CertificateRequest(pem: pem).publicKey
    return try unsafe withTextBIO("writing a public key") { bio in unsafe PEM_write_bio_PUBKEY(bio, key.pointer) == 1 }
}

/// The public key of a certificate, in the same form as that of its request; throws `TLSError`.
package func publicKey(of certificate: Certificate) throws -> String {
    try unsafe withTextBIO("writing a public key") { bio in
        unsafe PEM_write_bio_PUBKEY(bio, X509_get0_pubkey(certificate.pointer)) == 1
    }
}

/// The URI name that a request for a certificate asks for; throws `TLSError`.
package func uriName(inRequest pem: [UInt8]) throws -> String { try CertificateRequest(pem: pem).uri }

/// A certificate request in progress, with the new private key, which the issuer never sees.
package struct PendingCertificate: Sendable {
    /// The PKCS #10 request in PEM, to send to an agent that can issue certificates.
    package let request: [UInt8]
    private let oldBundle: IdentityBundle
    private let requestedIdentity: PeerIdentity
    private let key: PrivateKey

    /// Generates a key and a request for the identity `other`, or by default for the bundle's own identity.
    ///
    /// The new identity inherits the bundle's trusted CAs.
    ///
    /// If `keyFile` is given, an existing key in that file is reused, and a new key is saved there.
    package init(of bundle: IdentityBundle, for other: PeerIdentity? = nil, keyFile: String? = nil) throws {
        oldBundle = bundle
        requestedIdentity = other ?? bundle.identity
        let storedKey = keyFile.flatMap { try? PEMContents(SecretFile.read($0, isSecret: true, missingHint: "")).key }
        key = try storedKey ?? PrivateKey.random()
        if let keyFile, storedKey == nil {
            // Delete any key file that a crash left half written. That key cannot have been used in a request.
            _ = unsafe unlink(keyFile)
            try SecretFile.create(keyFile, mode: 0o600, Array(key.pem.utf8), replaceHint: "remove it")
        }
        request = try CertificateRequest(for: requestedIdentity, key: key).pem
    }

    /// Creates a request for the identity `other` with a key that the caller can make again.
    package init(of bundle: IdentityBundle, for other: PeerIdentity, key: TokenKey) throws {
        oldBundle = bundle
        requestedIdentity = other
        self.key = key.key
        request = try CertificateRequest(for: other, key: key.key).pem
    }

    /// Verifies the issuer's reply and returns the new identity bundle.
    ///
    /// The certificate must match the requested identity and the new key, come from a trusted CA, and be valid now. A
    /// renewed certificate must expire later than the old one. The old bundle's CAs are kept.
    ///
    /// `authorities` are trusted in addition to the old bundle's CAs. `revocations` is the list that peers will check
    /// the certificate against.
    ///
    /// - Throws: `TLSError`, which names the check that failed.
    package func completed(
        with pem: [UInt8],
        trusting authorities: [Certificate] = [],
        revocations: RevocationList = RevocationList(),
        now: Timestamp
    ) throws -> IdentityBundle {
        func refuse(_ reason: String) -> TLSError {
            TLSError(
                .certificateRefused,
                "the issuer's answer is not used: \(reason); look at the issuer of the agent that answered"
            )
        }
        let certificates = try PEMContents(pem).certificates
        guard let certificate = certificates.first, !certificate.isAuthority else {
            throw refuse("it has no certificate")
        }
        guard certificate.matches(key) else { throw refuse("its certificate is for another key") }
        let identity = try certificate.identity
        // An autoscaled machine always requests a worker identity. Its machine class may make it a user-owned node or a
        // gateway instead.
        let mayDiffer = if case .newcomer = oldBundle.identity { true } else { identity.owner != nil }
        let isAssigned = mayDiffer && identity.uri == requestedIdentity.uri && requestedIdentity != oldBundle.identity
        guard identity == requestedIdentity || isAssigned else {
            throw refuse("its certificate is for \(identity)")
        }
        guard certificate.notAfter > oldBundle.certificate.notAfter || requestedIdentity != oldBundle.identity,
            certificate.notAfter > now
        else {
            throw refuse("its certificate expires at \(certificate.notAfter), no later than the current one")
        }
        let issuers = certificates.dropFirst().filter(\.isAuthority)
        let chain = issuers.filter { !$0.isRoot }
        guard let authority = certificate.authority(among: oldBundle.authorities + authorities, through: chain) else {
            throw refuse("its certificate was not issued by a CA that this node trusts")
        }
        for link in [certificate] + chain + [authority] {
            guard link.notBefore <= now else {
                throw refuse("\(link.subject) is not valid before \(link.notBefore), so one of the clocks is wrong")
            }
            guard link.notAfter > now, !revocations.revokes(link) else {
                throw refuse("\(link.subject) has expired or was revoked")
            }
        }
        guard chain.count <= 1, revocations.allows(certificate, issuer: chain.first ?? authority, anchor: authority)
        else {
            throw refuse("its certificate comes from a CA that may not sign for \(identity)")
        }
        return IdentityBundle(
            identity: identity,
            certificate: certificate,
            chain: chain,
            authorities: [authority],
            key: key
        ).trusting(oldBundle.authorities)
    }
}

extension Certificate {
    /// Returns the CA in `authorities` that this certificate chains to, ignoring validity periods; nil if none.
    package func authority(among authorities: [Certificate], through chain: [Certificate]) -> Certificate? {
        LibSSL.prepareCall()
        let intermediates = unsafe chain.map { unsafe Optional($0.pointer) }
        let anchors = unsafe authorities.map { unsafe Optional($0.pointer) }
        var found: OpaquePointer?
        let result = unsafe intermediates.withUnsafeBufferPointer { intermediates in
            unsafe anchors.withUnsafeBufferPointer { anchors in
                unsafe godwit_find_anchor(
                    pointer,
                    intermediates.baseAddress,
                    intermediates.count,
                    anchors.baseAddress,
                    anchors.count,
                    &found
                )
            }
        }
        guard result == X509_V_OK else { return nil }
        return authorities.first { unsafe $0.pointer == found }
    }

    /// The path length constraint: how many intermediate CAs may follow it.
    var pathLengthLimit: Int { unsafe Int(X509_get_pathlen(pointer)) }
}
