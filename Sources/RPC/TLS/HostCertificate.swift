import COpenSSL
package import ClusterModel

/// The certificate chain and key that a proxy uses to serve TLS for a host name.
package struct HostCertificate: Sendable {
    /// The chain and then the key, re-encoded by libcrypto so that the text contains only those PEM blocks.
    package let pem: String
    /// When the first certificate expires.
    package let notAfter: Timestamp
    private let certificate: Certificate

    /// Parses a PEM chain and its key; the key may be anywhere, but the host's certificate must come first in the
    /// chain.
    ///
    /// - Throws: `TLSError`, which never quotes the text.
    package init(pem text: [UInt8]) throws {
        let contents = try text.isEmpty ? nil : PEMContents(text)
        guard let chain = contents?.certificates, let key = contents?.key, chain.first?.matches(key) == true else {
            throw TLSError(
                .argument,
                "it must hold the host's certificate, then any intermediate ones, and the unencrypted key, in PEM"
            )
        }
        try self.init(chain, key)
    }

    fileprivate init(_ chain: [Certificate], _ key: PrivateKey) throws {
        pem = try chain.map { try $0.pem }.joined() + key.pem
        notAfter = chain[0].notAfter
        certificate = chain[0]
    }

    /// Why clients would refuse the certificate for a host name, such as "expired at ..."; nil if they would not.
    ///
    /// Whether they trust its issuer is not checked.
    package func defect(for host: String, at now: Timestamp) -> String? {
        LibSSL.prepareCall()
        defer { ERR_clear_error() }
        let isForHost =
            unsafe X509_check_host(certificate.pointer, host, 0, 0, nil) == 1
            || X509_check_ip_asc(certificate.pointer, host, 0) == 1
        if !isForHost { return "is for other host names" }
        if notAfter < now { return "expired at \(notAfter)" }
        return certificate.notBefore > now ? "is valid only from \(certificate.notBefore)" : nil
    }
}

extension CertificateAuthority {
    /// Issues a certificate for a host name, for 90 days.
    ///
    /// It has no URI name, so agents and clients never accept it as a node's or user's identity.
    package func issue(host: String, now: Timestamp) throws -> HostCertificate {
        // Validate the name, because a comma in it would add another name to the subjectAltName extension.
        guard host.split(separator: ".", omittingEmptySubsequences: false).allSatisfy({ isDNSLabel(String($0)) }) else {
            throw TLSError(.argument, "\(quoted(host)) is not a host name")
        }
        let hostKey = try PrivateKey.random()
        let issued = try CertificateDraft(
            subject: [(NID_organizationName, cluster.rawValue), (NID_commonName, String(host.suffix(64)))],
            notBefore: now - Self.clockTolerance,
            notAfter: min(now + .seconds(90 * 86_400), certificate.notAfter),
            extensions: [
                (NID_basic_constraints, "critical,CA:FALSE"),
                (NID_key_usage, "critical,digitalSignature"),
                (NID_ext_key_usage, "serverAuth"),
                (NID_subject_key_identifier, "hash"),
                (NID_authority_key_identifier, "keyid:always"),
                (NID_subject_alt_name, "DNS:\(host)"),
            ]
        ).signed(key: hostKey, by: certificate, issuerKey: key)
        return try HostCertificate([issued] + (issuers.isEmpty ? [] : [certificate]), hostKey)
    }
}
