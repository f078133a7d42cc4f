import COpenSSL
import CShims
package import ClusterModel
import Glibc

/// The certificate of an HTTPS port, with its key.
package struct ServerCertificate: Sendable {
    let certificate: Certificate
    let key: PrivateKey
    private var chain: [Certificate] = []

    /// Reads a certificate chain and its key from PEM files, which may be the same file.
    package init(certificateFile: String, keyFile: String) throws {
        let remedy = "name a PEM file"
        let certificates = try PEMContents(SecretFile.read(certificateFile, isSecret: false, missingHint: remedy))
            .certificates
        // The file's mode is not checked, because administrators often make HTTPS keys group-readable.
        guard let key = try PEMContents(SecretFile.read(keyFile, isSecret: false, missingHint: remedy)).key else {
            throw TLSError(.file, "\(keyFile) holds no private key: name a PEM file without a passphrase")
        }
        guard let certificate = certificates.first, certificate.matches(key) else {
            throw TLSError(.file, "\(certificateFile) does not begin with the certificate of the key in \(keyFile)")
        }
        self.certificate = certificate
        self.key = key
        chain = Array(certificates.dropFirst())
    }

    /// Reads `https.key` and `https.crt` from a folder, and first creates whichever is missing.
    ///
    /// The node certificate cannot serve HTTPS: HTTP clients require a DNS name, and agents refuse node certificates
    /// that have one. The agent therefore presents this self-signed certificate, which clients pin. It needs no CA key
    /// or renewal, and no agent accepts it as an identity. Its DNS name is `godwit` on every node, so one client
    /// configuration fits all agents.
    package init(folder: String, node: NodeID, now: Timestamp) throws {
        let keyPath = folder + "/https.key"
        let path = folder + "/https.crt"
        let remedy =
            "delete https.key and https.crt in \(folder), restart the agent, and give clients the new https.crt"
        if unsafe access(keyPath, F_OK) != 0 {
            try SecretFile.create(keyPath, mode: 0o600, Array(PrivateKey.random().pem.utf8), replaceHint: remedy)
        }
        guard let key = try PEMContents(SecretFile.read(keyPath, isSecret: true, missingHint: remedy)).key else {
            throw TLSError(.file, "\(keyPath) holds no private key: \(remedy)")
        }
        if unsafe access(path, F_OK) != 0 {
            let newCertificate = try CertificateDraft(
                subject: [(NID_organizationName, "Godwit HTTPS"), (NID_commonName, node.rawValue)],
                notBefore: now - CertificateAuthority.clockTolerance,
                notAfter: now + CertificateAuthority.defaultLifetime,
                extensions: [
                    (NID_basic_constraints, "critical,CA:FALSE"), (NID_ext_key_usage, "serverAuth"),
                    (NID_subject_key_identifier, "hash"), (NID_subject_alt_name, "DNS:godwit"),
                ]
            ).signed(key: key, by: nil, issuerKey: key)
            try SecretFile.create(path, mode: 0o644, Array(newCertificate.pem.utf8), replaceHint: remedy)
        }
        let contents = try PEMContents(SecretFile.read(path, isSecret: false, missingHint: remedy))
        guard let certificate = contents.certificates.first, certificate.matches(key) else {
            throw TLSError(.file, "\(path) is not the certificate of \(keyPath): \(remedy)")
        }
        self.certificate = certificate
        self.key = key
    }

    /// Makes a libssl connection present this certificate instead of the one in its context.
    func install(in ssl: OpaquePointer) -> Bool {
        unsafe SSL_certs_clear(ssl)
        return unsafe SSL_use_certificate(ssl, certificate.pointer) == 1 && SSL_use_PrivateKey(ssl, key.pointer) == 1
            && chain.allSatisfy { unsafe SSL_ctrl(ssl, SSL_CTRL_CHAIN_CERT, 1, .init($0.pointer)) == 1 }
    }

    /// Creates a libssl server connection that requests no client certificate.
    ///
    /// The caller must free it.
    static func makeConnectionForAnyClient() throws -> OpaquePointer {
        LibSSL.prepareCall()
        guard let settings = unsafe SSL_CTX_new(TLS_server_method()) else {
            throw TLSError.library("making a TLS context")
        }
        // The connection keeps a reference of its own.
        defer { unsafe SSL_CTX_free(settings) }
        guard unsafe godwit_ctx_configure(settings, 1) == 1, let connection = unsafe SSL_new(settings) else {
            throw TLSError.library("making a TLS connection")
        }
        unsafe SSL_set_verify(connection, SSL_VERIFY_NONE, nil)
        return unsafe connection
    }
}
