/// The credentials of a node or user: a private key, its certificate, and the trusted CAs.
///
/// It is stored as one PEM file, so that an administrator has only one file to copy. The key comes first, then the
/// certificate, then the CA certificates.
package struct IdentityBundle: Sendable {
    /// The identity that the certificate was issued to.
    package let identity: PeerIdentity
    package let certificate: Certificate
    /// The root CAs that are trusted to issue peers' certificates.
    ///
    /// A bundle file has at least one.
    package let authorities: [Certificate]
    /// The intermediate CAs that are presented with the certificate; usually none.
    package let chain: [Certificate]
    let key: PrivateKey

    init(
        identity: PeerIdentity,
        certificate: Certificate,
        chain: [Certificate] = [],
        authorities: [Certificate],
        key: PrivateKey
    ) {
        self.identity = identity
        self.certificate = certificate
        self.authorities = authorities
        self.key = key
        self.chain = chain
    }

    /// Reads a bundle from PEM text; `place` names it in errors.
    ///
    /// - Throws: `TLSError` when a part is missing or the parts do not belong together.
    package init(pem: [UInt8], source: String) throws {
        let contents = try PEMContents(pem)
        guard let key = contents.key else {
            throw TLSError(
                .file,
                "\(source) holds no private key that can be read: make the file with `godwit ca issue`"
            )
        }
        guard let certificate = contents.certificates.first, !certificate.isAuthority else {
            throw TLSError(
                .file,
                "\(source) does not begin with the certificate of a node or user: make the file with `godwit ca issue`"
            )
        }
        guard certificate.matches(key) else {
            throw TLSError(
                .file,
                "the private key in \(source) does not belong to its certificate: "
                    + "make the file again with `godwit ca issue`"
            )
        }
        let issuers = contents.certificates.dropFirst().filter(\.isAuthority)
        let authorities = issuers.filter(\.isRoot)
        guard !authorities.isEmpty else {
            throw TLSError(
                .file,
                "\(source) holds no CA certificate: make the file with `godwit ca issue`, or append ca.crt to it"
            )
        }
        self.init(
            identity: try certificate.identity,
            certificate: certificate,
            chain: issuers.filter { !$0.isRoot },
            authorities: authorities,
            key: key
        )
    }

    /// The root CA in `authorities` that this bundle's certificate chains to, if any.
    package var ownAuthority: Certificate? { certificate.authority(among: authorities, through: chain) }

    /// Returns a copy that also trusts these CAs.
    package func trusting(_ more: [Certificate]) -> IdentityBundle {
        var known = Set(authorities.map(\.fingerprint))
        let added = more.filter { known.insert($0.fingerprint).inserted }
        return IdentityBundle(
            identity: identity,
            certificate: certificate,
            chain: chain,
            authorities: authorities + added,
            key: key
        )
    }

    /// Reads a bundle file.
    ///
    /// The file is refused if anyone but its owner can access it.
    package static func load(
        _ path: String,
        missingHint: String = "make an identity file with `godwit ca issue` and name it"
    ) throws -> IdentityBundle {
        let bytes = try SecretFile.read(path, isSecret: true, missingHint: missingHint)
        return try IdentityBundle(pem: bytes, source: path)
    }

    /// The bundle as PEM text.
    ///
    /// It holds the private key: keep it secret.
    package var pem: String {
        get throws {
            try key.pem + certificate.pem + (chain + authorities).map { try $0.pem }.joined()
        }
    }

    /// Atomically replaces an existing bundle file.
    ///
    /// The file keeps its owner and gets mode 0600. It must hold the same identity, or this node's bootstrap
    /// (`newcomer`) identity.
    package func replace(_ path: String) throws {
        let old = try IdentityBundle.load(path)
        let replacesBootstrapIdentity =
            if case .newcomer(_, _, let node, _) = old.identity { node == identity.node } else { false }
        guard old.identity == identity || replacesBootstrapIdentity else {
            throw TLSError(
                .argument,
                "\(path) holds the identity of \(old.identity), not of \(identity): name the file that is to be renewed"
            )
        }
        try SecretFile.replace(path, mode: 0o600, Array(pem.utf8))
    }

    /// Creates the bundle file with mode 0600; an existing file is never overwritten.
    package func save(to path: String) throws {
        try SecretFile.create(
            path,
            mode: 0o600,
            Array(pem.utf8),
            replaceHint: "remove it first if you want to replace that identity"
        )
    }
}

/// The certificates of CAs in a PEM text; other certificates are skipped.
///
/// `place` names the text in errors.
///
/// - Throws: `TLSError` when there is none.
package func readAuthorities(pem: [UInt8], source: String) throws -> [Certificate] {
    let authorities = try PEMContents(pem).certificates.filter(\.isAuthority)
    guard !authorities.isEmpty else {
        throw TLSError(.file, "\(source) holds no CA certificate: name a ca.crt")
    }
    return authorities
}

/// All certificates in a PEM text.
package func readCertificates(pem: [UInt8]) throws -> [Certificate] { try PEMContents(pem).certificates }

/// Reads the certificates in a PEM file, ignoring any other content.
///
/// - Throws: `TLSError` when there is none.
package func loadCertificates(_ path: String) throws -> [Certificate] {
    let bytes = try SecretFile.read(path, isSecret: false, missingHint: "name a PEM file that exists")
    let certificates = try PEMContents(bytes).certificates
    guard !certificates.isEmpty else {
        throw TLSError(.file, "\(path) holds no certificate: name a PEM file with one")
    }
    return certificates
}
