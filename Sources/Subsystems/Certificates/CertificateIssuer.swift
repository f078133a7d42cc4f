package import ClusterModel
import ClusterState
package import Logging
package import Replication
package import TLS
import Transport

/// Renews nodes' certificates, on an agent that has an issuing CA.
///
/// It signs only for the authenticated caller: the same node, site, role and lifetime, with a new key. The CA's files
/// are read and their modes checked for each request, so they can be replaced while the agent runs.
package struct CertificateIssuer: Sendable {
    /// The node that signs.
    package let node: NodeID
    /// The folder that contains `ca.crt` and `ca.key`.
    package let folder: String
    package let replica: Replica
    package let revocations: RevocationList
    package let logger: Logger
    let now: @Sendable () -> Timestamp

    package init(
        node: NodeID,
        folder: String,
        replica: Replica,
        revocations: RevocationList,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.folder = folder
        self.replica = replica
        self.revocations = revocations
        self.logger = logger
        self.now = now
    }

    /// The fraction of a certificate's lifetime before which renewal is refused.
    ///
    /// Nodes request renewal halfway through the lifetime.
    private static let earliest = 0.4

    /// Signs a renewal request, and returns the new certificate with its chain in PEM.
    ///
    /// - Throws: `RPCFailure`; nothing was signed then that anybody has seen.
    func answer(
        _ request: [UInt8],
        from identity: PeerIdentity,
        _ certificate: CertificateSummary?
    ) async throws -> [UInt8] {
        guard let certificate, let asking = identity.node else {
            throw RPCFailure(
                .forbidden,
                "a certificate is renewed over a connection that shows the old one, and for nodes only"
            )
        }
        let moment = now()
        let record = await replica.state.node(asking)
        if let objection = Self.objection(
            to: identity,
            certificate,
            record,
            isSelf: asking == node,
            isRevoked: revocations.revokes(certificate),
            now: moment
        ) {
            logger.warning("certificate.renewal.refused", metadata: ["node": "\(asking)", "reason": "\(objection)"])
            throw RPCFailure(.forbidden, objection)
        }
        let signed: (pem: [UInt8], certificate: Certificate)
        do {
            let authority = try CertificateAuthority.load(from: folder)
            // Otherwise a node could exchange a certificate from its site's CA for one from the cluster's CA, which
            // would stay valid after the site's CA is removed.
            if let site = revocations.site(of: certificate.authority),
                authority.root.fingerprintDigits != certificate.authority
            {
                throw TLSError(
                    .wrongPeer,
                    "node \(asking) has a certificate from the CA of site \(site), and this issuer belongs to "
                        + "another CA: give an agent an intermediate of that CA (`godwit ca intermediate`), or use "
                        + "`godwit ca renew FILE`"
                )
            }
            signed = try authority.answer(
                request,
                from: identity,
                now: moment,
                lifetime: certificate.lifetime
            )
        } catch let error as TLSError {
            logger.warning("certificate.renewal.refused", metadata: ["node": "\(asking)", "reason": "\(error)"])
            throw RPCFailure(
                error.code == .wrongPeer || error.code == .argument ? .forbidden : .unavailable,
                error.message
            )
        }
        try await auditRenewal(asking, signed.certificate)
        return signed.pem
    }

    /// The reason to refuse a node's renewal; nil if it is allowed.
    ///
    /// `record` is the node as the cluster knows it; a single agent that could not register yet has none.
    static func objection(
        to identity: PeerIdentity,
        _ certificate: CertificateSummary,
        _ record: NodeRecord?,
        isSelf: Bool,
        isRevoked: Bool,
        now: Timestamp
    ) -> String? {
        guard let node = identity.node, let site = identity.place?.site, certificate.identity == identity else {
            return "\(identity) is no node that shows its own certificate"
        }
        if isRevoked { return "the certificate of node \(node) was revoked" }
        if now > certificate.notAfter {
            return "the certificate of node \(node) has expired: renew it with `godwit ca renew FILE`"
        }
        if certificate.issued + certificate.lifetime * earliest > now {
            return "the certificate of node \(node) is not half-way through its life yet"
        }
        guard let record else { return isSelf ? nil : "node \(node) is not of this cluster yet" }
        guard record.state.isLive else { return "node \(node) is \(record.state.rawValue)" }
        let known = record.owner == nil ? record.role.rawValue : PeerIdentity.ownedUnit
        let role = identity.organizationalUnit
        guard record.site == site, known == role else {
            return
                "node \(node) is known as \(known) of site \(record.site), and its certificate says \(role) of site \(site)"
        }
        return nil
    }

    /// Writes the renewal to the audit log before the certificate is returned.
    private func auditRenewal(_ asking: NodeID, _ certificate: Certificate) async throws {
        let sentence =
            "Renewed the certificate of node \(asking) until \(certificate.notAfter) (serial \(certificate.serial))."
        logger.notice(
            "certificate.renewed",
            metadata: ["node": "\(asking)", "expires": "\(certificate.notAfter)", "serial": "\(certificate.serial)"]
        )
        do {
            let outcome = try await replica.propose(
                .trust(
                    .auditEntry(
                        by: "node:\(node)",
                        what: sentence,
                        time: now(),
                        reason: Reason(.certificateRenewed, node: asking)
                    )
                )
            )
            // While some node is too old for this audit command, the renewal appears only in the agent's own log.
            if let refusal = outcome.refusal {
                logger.info("certificate.renewal.unaudited", metadata: ["reason": "\(refusal)"])
            }
        } catch let error as ReplicationError {
            throw RPCFailure(.unavailable, "the renewal cannot be put into the audit now: \(error)")
        }
    }
}
