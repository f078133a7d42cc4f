import COpenSSL
package import ClusterModel
import Glibc

/// The self-signed certificate of an agent's HTTPS port; clients pin it.
///
/// HTTP clients verify a DNS name, and agents refuse a node certificate with any name besides its URI. Being
/// self-signed, this one needs neither the CA's key nor renewals, and no agent accepts it as an identity.
package struct ServerCertificate: Sendable {
    let certificate: Certificate
    let key: PrivateKey

    /// Reads `https.key` and `https.crt` from a folder, and first creates whichever is missing.
    ///
    /// The DNS name is `godwit` on every node, so one client configuration fits all agents.
    package init(folder: String, node: NodeID, now: Timestamp) throws {
        let (keyPath, path) = (folder + "/https.key", folder + "/https.crt")
        let remedy =
            "delete https.key and https.crt in \(folder), restart the agent, and give clients the new https.crt"
        if unsafe access(keyPath, F_OK) != 0 {
            try SecretFile.create(keyPath, mode: 0o600, Array(PrivateKey.random().pem.utf8), replaceHint: remedy)
        }
        guard let key = try PEMContents(SecretFile.read(keyPath, isSecret: true, missingHint: remedy)).key else {
            throw TLSError(.file, "\(keyPath) holds no private key: \(remedy)")
        }
        if unsafe access(path, F_OK) != 0 {
            let made = try CertificateDraft(
                subject: [(NID_organizationName, "Godwit HTTPS"), (NID_commonName, node.rawValue)],
                notBefore: now - CertificateAuthority.clockTolerance,
                notAfter: now + CertificateAuthority.defaultLifetime,
                extensions: [
                    (NID_basic_constraints, "critical,CA:FALSE"), (NID_ext_key_usage, "serverAuth"),
                    (NID_subject_key_identifier, "hash"), (NID_subject_alt_name, "DNS:godwit"),
                ]
            ).signed(key: key, by: nil, issuerKey: key)
            try SecretFile.create(path, mode: 0o644, Array(made.pem.utf8), replaceHint: remedy)
        }
        let contents = try PEMContents(SecretFile.read(path, isSecret: false, missingHint: remedy))
        guard let certificate = contents.certificates.first, certificate.matches(key) else {
            throw TLSError(.file, "\(path) is not the certificate of \(keyPath): \(remedy)")
        }
        (self.certificate, self.key) = (certificate, key)
    }

    /// Makes a connection of libssl show this certificate instead of its context's.
    func install(in ssl: OpaquePointer) -> Bool {
        unsafe SSL_certs_clear(ssl)
        return unsafe SSL_use_certificate(ssl, certificate.pointer) == 1 && SSL_use_PrivateKey(ssl, key.pointer) == 1
    }
}
