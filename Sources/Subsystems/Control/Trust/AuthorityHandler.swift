import Certificates
import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import SubsystemCore
import TLS
import Transport
import Waiting

/// Answers `ca trust`: adds, removes and lists certificate authorities.
struct AuthorityHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let trust: TrustView?
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [
            Route(.authorityAdd, addAuthority), Route(.authorityList, authorities),
            Route(.authorityRemove, removeAuthority),
        ]
    }

    /// Trusts a CA in addition to those in the agents' identity files.
    func addAuthority(_ request: WireAuthorityAddRequest, _ call: RPCCall) async throws -> WireAuthorityAddReply {
        let certificates: [Certificate]
        do {
            certificates = try readAuthorities(pem: Array(request.pem.utf8), source: "the file")
        } catch let error as TLSError {
            throw RPCFailure(.invalid, error.message)
        }
        guard let certificate = certificates.first, certificates.count == 1 else {
            throw RPCFailure(.invalid, "the file holds \(certificates.count) CA certificates; add one at a time")
        }
        guard certificate.authorityCluster == node.cluster, certificate.delegation == nil else {
            throw RPCFailure(
                .invalid,
                "\(certificate.subject) is not a CA of cluster \(node.cluster): make one for a site with `godwit ca init --cluster "
                    + "\(node.cluster) --folder ...`; an intermediate CA is trusted automatically"
            )
        }
        guard certificate.notAfter > now() else {
            throw RPCFailure(.invalid, "\(certificate.subject) expired at \(certificate.notAfter)")
        }
        let authority = TrustedAuthority(
            site: request.site.isEmpty ? nil : SiteID(rawValue: request.site),
            fingerprint: certificate.fingerprintDigits,
            pem: try certificate.pem,
            by: call.user,
            time: now()
        )
        if let site = authority.site, !isDNSLabel(site.rawValue) {
            throw RPCFailure(
                .invalid,
                "'\(site)' cannot name a site: use 1 to 63 of a-z, 0-9 and -, with no hyphen first or last"
            )
        }
        if authority.site != nil, trust?.tls.bundle.ownAuthority?.fingerprintDigits == authority.fingerprint {
            throw RPCFailure(
                .conflict,
                "this agent's own certificate comes from this CA, so binding it to a site would lock out other nodes"
            )
        }
        _ = try await replica.commit(.trust(.trust(authority)))
        var reply = WireAuthorityAddReply()
        reply.authority = try wire(authority)
        return reply
    }

    /// The connected nodes whose certificates come from this CA.
    ///
    /// It waits up to 3 seconds for such a node to connect. A node is briefly disconnected while its network route
    /// changes, but reconnects soon, because it renews its lease every second.
    private func nodes(certifiedBy authority: String) async throws -> [NodeID] {
        guard let trust, await replica.state.nodes.count > 1 else { return [] }
        var nodes: [NodeID] = []
        try await waitUntil(within: .seconds(3), every: .milliseconds(100)) {
            nodes = trust.nodes(of: authority)
            return !nodes.isEmpty
        }
        return nodes
    }

    /// Stops trusting a CA; runs on the leader.
    func removeAuthority(
        _ request: WireAuthorityRemoveRequest,
        _ call: RPCCall
    ) async throws -> WireAuthorityRemoveReply {
        let digits = request.fingerprint.lowercased().filter { $0 != ":" }
        guard digits.count >= 8 else {
            throw RPCFailure(
                .invalid,
                "name the CA by at least 8 digits of its fingerprint; `godwit ca trust list` shows them"
            )
        }
        let found = await replica.state.authorities.filter { $0.fingerprint.hasPrefix(digits) }
        guard let authority = found.first, found.count == 1 else {
            let inFile = trust?.tls.bundle.authorities.contains { $0.fingerprintDigits.hasPrefix(digits) } ?? false
            throw RPCFailure(
                found.isEmpty ? .notFound : .invalid,
                !found.isEmpty
                    ? "\(found.count) CAs begin with \(digits): write more digits"
                    : inFile
                        ? "that CA is trusted because it is in the agents' identity files; reissue those files without it"
                        : "no added CA has a fingerprint that starts with \(digits); `godwit ca trust list` shows them"
            )
        }
        let nodes = request.force ? [] : try await nodes(certifiedBy: authority.fingerprint)
        if let objection = TrustView.refusalReason(
            forRemoving: authority.fingerprint,
            own: trust?.tls.bundle.ownAuthority?.fingerprintDigits,
            nodes: nodes,
            isForced: request.force
        ) {
            throw RPCFailure(.conflict, objection)
        }
        var reply = WireAuthorityRemoveReply()
        reply.authority = try wire(authority)
        // A full revocation list must not prevent the removal of a CA.
        if authority.site != nil, await replica.state.revocations.count < TrustRecords.revocationLimit {
            let removal = ClusterState::Revocation(.authority(authority.fingerprint), by: call.user, time: now())
            _ = try await replica.commit(.trust(.revoke(removal)))
        }
        _ = try await replica.commit(.trust(.distrust(fingerprint: authority.fingerprint, by: call.user, time: now())))
        return reply
    }

    /// Lists the trusted CAs, beginning with those in this agent's identity file.
    func authorities(_ request: WireAuthorityListRequest, _ call: RPCCall) async throws -> WireAuthorityListReply {
        let added = await replica.state.authorities
        var reply = WireAuthorityListReply()
        for certificate in trust?.tls.bundle.authorities ?? []
        where !added.contains(where: { $0.fingerprint == certificate.fingerprintDigits }) {
            var wire = wire(certificate)
            wire.isInFile = true
            reply.authorities.append(wire)
        }
        for authority in added { reply.authorities.append(try wire(authority)) }
        return reply
    }

    private func wire(_ certificate: Certificate) -> WireAuthority {
        var wire = WireAuthority()
        wire.fingerprint = certificate.fingerprintDigits
        wire.subject = certificate.subject
        wire.expiresUnixSeconds = certificate.notAfter.seconds
        wire.nodes = trust?.nodes(of: wire.fingerprint).map(\.rawValue) ?? []
        return wire
    }

    private func wire(_ authority: TrustedAuthority) throws -> WireAuthority {
        var wire = WireAuthority()
        if let certificate = try readAuthorities(pem: Array(authority.pem.utf8), source: "an authority").first {
            wire = self.wire(certificate)
        }
        wire.site = authority.site?.rawValue ?? ""
        wire.isReplicated = true
        wire.isInFile =
            trust?.tls.bundle.authorities.contains { $0.fingerprintDigits == authority.fingerprint } ?? false
        wire.timeUnixSeconds = authority.time.seconds
        wire.by = authority.by.rawValue
        return wire
    }
}
