package import ClusterModel

/// A certificate's identity, validity period and issuer.
package struct CertificateSummary: Sendable, Hashable {
    package let identity: PeerIdentity
    /// The serial number in lower-case hexadecimal.
    package let serial: String
    /// When it was issued, without the backdating by `CertificateAuthority.clockTolerance`.
    package let issuedAt: Timestamp
    /// Last moment at which it is valid.
    package let notAfter: Timestamp
    /// The SHA-256 fingerprint (64 hexadecimal digits) of the root CA of the chain that a handshake has verified.
    ///
    /// Empty when the certificate was read from a file.
    package let rootFingerprint: String
    /// The serial number of the issuer's certificate in that chain.
    package let issuerSerial: String
    /// The issuer's scope, if it is an intermediate CA.
    package let delegation: IntermediateScope?
    /// The hash of the registered key, if this is a user's token or login; otherwise nil.
    package internal(set) var keyHash: String?

    package init(
        identity: PeerIdentity,
        serial: String,
        issuedAt: Timestamp,
        notAfter: Timestamp,
        rootFingerprint: String = "",
        issuerSerial: String = "",
        delegation: IntermediateScope? = nil
    ) {
        self.identity = identity
        self.serial = serial
        self.issuedAt = issuedAt
        self.notAfter = notAfter
        self.rootFingerprint = rootFingerprint
        self.issuerSerial = issuerSerial
        self.delegation = delegation
    }

    /// The time from issue to expiry.
    package var lifetime: Duration { notAfter - issuedAt }

    /// Whether it is time to renew.
    package enum Renewal: Sendable, Equatable {
        case notDue
        /// Half of its life is over.
        case due
        case expired
    }

    /// Renewal is due halfway through the certificate's lifetime.
    package func renewal(at now: Timestamp) -> Renewal {
        if now > notAfter { return .expired }
        return now - issuedAt > (notAfter - issuedAt) / 2 ? .due : .notDue
    }

    /// A renewal warning with its remedy, for `status` and the log; nil if renewal is not due.
    ///
    /// `file` is where the agent reads its identity.
    package func renewalProblem(at now: Timestamp, file: String) -> String? {
        let remedy =
            "renew it with `godwit ca renew FILE` on the machine that has the CA, and replace \(file) with the "
            + "result; the agent reloads it without a restart"
        switch renewal(at: now) {
        case .notDue: return nil
        case .due:
            return "The certificate of \(identity) is past half of its life and expires at \(notAfter): \(remedy)."
        case .expired:
            return
                "The certificate of \(identity) expired at \(notAfter), so other agents and clients refuse this "
                + "agent: \(remedy)."
        }
    }
}

extension Certificate {
    /// The certificate's identity and validity period.
    ///
    /// - Throws: `TLSError` with code `identityInvalid`.
    package var summary: CertificateSummary {
        get throws {
            try summary(issuer: nil, anchor: nil)
        }
    }

    /// The summary, including the issuer and root that a handshake has verified.
    func summary(issuer: Certificate?, anchor: Certificate?) throws -> CertificateSummary {
        CertificateSummary(
            identity: try identity,
            serial: serial,
            issuedAt: notBefore + CertificateAuthority.clockTolerance,
            notAfter: notAfter,
            rootFingerprint: anchor?.fingerprintDigits ?? "",
            issuerSerial: issuer?.serial ?? "",
            delegation: issuer?.delegation
        )
    }
}
