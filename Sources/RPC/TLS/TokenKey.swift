import COpenSSL
package import ClusterModel

/// The Ed25519 key that is the secret of an invitation, token or login.
///
/// The cluster stores only a hash of the public key. The holder presents a self-signed certificate in the handshake, so
/// the secret is never sent.
package struct TokenKey: Sendable {
    /// The private key, 32 bytes.
    package let secret: [UInt8]
    /// SHA-256 of the public key, 64 hexadecimal digits.
    package let hash: String
    let key: PrivateKey

    /// Creates the key from a token's secret.
    package init(secret: [UInt8]) throws {
        LibSSL.prepareCall()
        guard let pointer = unsafe EVP_PKEY_new_raw_private_key(NID_ED25519, nil, secret, secret.count) else {
            throw TLSError.library("reading the key of a token")
        }
        let key = unsafe PrivateKey(owning: pointer)
        self.secret = secret
        self.key = key
        hash = try Self.certificate(for: key, subject: [(NID_commonName, "invitation")], names: []).keyHash
    }

    /// Generates a random key.
    package static func random() throws -> TokenKey {
        LibSSL.prepareCall()
        var secret = [UInt8](repeating: 0, count: 32)
        guard unsafe RAND_priv_bytes(&secret, 32) == 1 else { throw TLSError.library("generating a key") }
        return try TokenKey(secret: secret)
    }

    /// The identity bundle with which the holder of an invitation connects to request a certificate.
    ///
    /// The bundle has no CA, so the agent is not verified. The caller must check the reply against the CA fingerprint
    /// in the token.
    package func bundle(in cluster: ClusterID) throws -> IdentityBundle {
        try bundle(as: .invitee(cluster: cluster, invitation: InvitationID(keyHash: hash)))
    }

    /// An identity with a self-signed certificate.
    ///
    /// Agents grant it only the access that the cluster has registered for the key.
    package func bundle(
        as identity: PeerIdentity,
        trusting authorities: [Certificate] = [],
        until expiry: Timestamp? = nil
    ) throws -> IdentityBundle {
        let certificate = try Self.certificate(
            for: key,
            subject: [
                (NID_organizationalUnitName, identity.organizationalUnit), (NID_commonName, identity.commonName),
            ],
            names: [identity.uri],
            expiry: expiry
        )
        return IdentityBundle(identity: identity, certificate: certificate, authorities: authorities, key: key)
    }

    /// Creates a self-signed certificate that by default is always valid.
    ///
    /// The leader decides when an invitation expires, so a new machine's clock does not matter.
    private static func certificate(
        for key: PrivateKey,
        subject: [(kind: Int32, text: String)],
        names: [String],
        expiry: Timestamp? = nil
    ) throws -> Certificate {
        try CertificateDraft(
            subject: subject,
            notBefore: .epoch,
            notAfter: expiry ?? Timestamp(seconds: 8e9),
            extensions: [(NID_basic_constraints, "critical,CA:FALSE"), (NID_ext_key_usage, "clientAuth")]
                + names.map { (NID_subject_alt_name, "critical,URI:\($0)") }
        ).signed(key: key, by: nil, issuerKey: key)
    }
}

extension Certificate {
    /// Whether the subject is also the issuer, as in a ``TokenKey``'s certificate.
    package var isSelfIssued: Bool {
        unsafe X509_NAME_cmp(X509_get_subject_name(pointer), X509_get_issuer_name(pointer)) == 0
    }

    /// SHA-256 of its public key, 64 hexadecimal digits; empty when that cannot be read.
    package var keyHash: String {
        var digest = [UInt8](repeating: 0, count: 32)
        var count: UInt32 = 32
        guard unsafe X509_pubkey_digest(pointer, EVP_sha256(), &digest, &count) == 1 else { return "" }
        return digest.map(hexadecimal).joined()
    }
}
