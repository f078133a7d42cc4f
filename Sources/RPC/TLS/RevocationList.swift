import COpenSSL
package import ClusterModel
import Synchronization

/// A revoked certificate or identity.
package enum Revocation: Sendable, Hashable {
    /// One certificate, by its serial number in hexadecimal.
    case serial(String)
    /// All certificates of an identity issued up to `issuedUntil`.
    ///
    /// Later certificates are valid.
    ///
    /// The identity is a certificate's URI name.
    case identity(String, issuedUntil: Timestamp)

    /// Parses a serial number copied from `godwit ca show`, `openssl` or a browser, ignoring colons and case.
    ///
    /// Fails if the text is not a serial number.
    package init?(serial text: String) {
        let digits = text.lowercased().filter { $0 != ":" }
        // RFC 5280, section 4.1.2.2: at most 20 octets.
        guard (1...40).contains(digits.count), digits.allSatisfy({ $0.isASCII && $0.isHexDigit }) else { return nil }
        self = .serial(Self.canonical(digits))
    }

    /// Whether the revocation could apply to a node.
    ///
    /// This is always true for a serial number, which does not reveal whose certificate it is.
    package var mayConcernNode: Bool {
        guard case .identity(let uri, _) = self else { return true }
        return PeerIdentity.node(inURI: uri) != nil
    }

    /// An FNV-1a hash, which unlike Swift's `Hasher` gives the same value in every process.
    fileprivate var digest: UInt64 {
        let text =
            switch self {
            case .serial(let serial): serial
            case .identity(let uri, let time): "\(uri) \(time.rawValue)"
            }
        return text.utf8.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
    }

    /// Strips leading zeros, which only some programs write.
    static func canonical(_ serial: String) -> String {
        let digits = serial.drop { $0 == "0" }
        return digits.isEmpty ? "0" : String(digits)
    }
}

/// The registered keys and disabled users that handshakes consult.
package struct RegisteredUsers: Sendable, Equatable {
    /// How long an anonymous connection for logging in may stay open.
    static let anonymousConnectionLimit = Duration.seconds(60)

    /// The holder of each token, link, session and login, by the hash of its key.
    package var keys: [String: PeerIdentity] = [:]
    /// Users whose certificates are refused.
    package var disabled: Set<UserID> = []
    /// Whether anonymous clients may connect in order to log in.
    package var allowsAnonymous = false

    /// Starts with no registered keys and no disabled users.
    package init() {}
}

/// The revocations that handshakes consult; shared by all TLS contexts of an agent.
///
/// The agent updates the list from the replicated state. Code that holds open connections uses `revokes(_:)` to find
/// the connections that it must close.
package final class RevocationList: Sendable {
    struct Contents: Equatable {
        var serials: Set<String> = []
        var identities: [String: Timestamp] = [:]
        /// Fingerprints of CAs that are trusted only for the nodes of one site.
        var authoritySites: [String: SiteID] = [:]
        /// Fingerprints of CAs that are no longer trusted, even if an identity file contains them.
        var distrustedAuthorities: Set<String> = []
        /// The site of each node of the cluster.
        var nodeSites: [NodeID: SiteID] = [:]
        /// Hashes of the public keys of invitations.
        var invitations: Set<String> = []
        var users = RegisteredUsers()
        var digest: UInt64 = 0
    }
    private let contents = Mutex(Contents())
    private let keyLookup = Mutex<KeyLookup?>(nil)

    /// Asks another agent about the key with a hash and binds it if it is valid; returns false if none answers.
    package typealias KeyLookup = @Sendable (_ hash: String) async -> Bool

    /// A snapshot of the list.
    var current: Contents { contents.withLock { $0 } }

    /// Creates an empty list.
    package init() {}

    /// Replaces all revocations.
    package func replace(with revocations: some Sequence<Revocation>) {
        var fresh = Contents()
        for revocation in revocations {
            if revocation.mayConcernNode { fresh.digest &+= revocation.digest }
            switch revocation {
            case .serial(let serial): fresh.serials.insert(Revocation.canonical(serial))
            case .identity(let uri, let time):
                fresh.identities[uri] = max(fresh.identities[uri] ?? time, time)
            }
        }
        let replacement = fresh
        contents.withLock {
            $0.serials = replacement.serials
            $0.identities = replacement.identities
            $0.digest = replacement.digest
        }
    }

    /// A hash of the revocations that may apply to nodes; 0 if there are none.
    package var digest: UInt64 { contents.withLock(\.digest) }

    /// Restricts CAs, by fingerprint, to the nodes of one site each, and distrusts those in `removed`.
    ///
    /// This replaces the previous call's settings.
    package func bind(authorities sites: [String: SiteID], removed: Set<String> = []) {
        contents.withLock { ($0.authoritySites, $0.distrustedAuthorities) = (sites, removed) }
    }

    /// Sets each node's site.
    ///
    /// Agents identify each other by name, so one site's CA must not issue for the node names of another site.
    package func bind(nodes: [NodeID: SiteID]) { contents.withLock { $0.nodeSites = nodes } }

    /// Lets the holders of these invitations, named by the hashes of their keys, finish a handshake.
    package func bind(invitations: Set<String>) { contents.withLock { $0.invitations = invitations } }

    /// Replaces the registered keys, the disabled users and the setting for anonymous logins.
    package func bind(users: RegisteredUsers) { contents.withLock { $0.users = users } }

    /// Sets how unknown keys are looked up; nil means that the list has all keys.
    package func bind(keyLookup lookup: KeyLookup?) { keyLookup.withLock { $0 = lookup } }

    /// Whether a certificate is self-signed with a key that this list does not admit.
    func lacksKey(of certificate: Certificate) -> Bool {
        certificate.isSelfIssued && !certificate.isAuthority && !admits(selfSigned: certificate)
    }

    /// Whether libssl may accept a certificate for now, so that its key can be looked up afterwards.
    func mayLookUp(_ certificate: Certificate) -> Bool {
        guard keyLookup.withLock({ $0 != nil }), let claimed = try? certificate.identity else { return false }
        return claimed.node == nil && !claimed.isAnonymous && lacksKey(of: certificate)
    }

    /// Looks up a key, and returns whether the list now has the cluster's answer.
    func lookUp(keyHash: String) async -> Bool {
        guard let lookup = keyLookup.withLock({ $0 }) else { return true }
        return await lookup(keyHash)
    }

    /// Whether a self-signed certificate has a key that the cluster knows, and names the identity that holds that key.
    func admits(selfSigned certificate: Certificate) -> Bool {
        guard certificate.isSelfIssued, let claimed = try? certificate.identity else { return false }
        let hash = certificate.keyHash
        return contents.withLock { contents in
            let isRegistered = contents.users.keys[hash]?.uri == claimed.uri
            guard case .invitee(_, let id) = claimed else { return isRegistered }
            // Refuse a one-time login link whose ID equals an invitation's ID. IDs are short enough to brute-force, and
            // any user can register a link's key, so the user could otherwise pose as the invitee.
            if isRegistered { return !contents.invitations.contains { InvitationID(keyHash: $0) == id } }
            if id == .login { return contents.users.allowsAnonymous }
            return contents.invitations.contains(hash) && id == InvitationID(keyHash: hash)
        }
    }

    /// Summarises a verified certificate; a registered key gets its role from the cluster, not from the certificate.
    func summary(of certificate: Certificate, issuer: Certificate?, anchor: Certificate?) throws -> CertificateSummary {
        let claimed = try certificate.summary(issuer: issuer, anchor: anchor)
        guard certificate.isSelfIssued else { return claimed }
        // libssl may have accepted the certificate only so that its key could be looked up.
        guard admits(selfSigned: certificate) else { throw TLSError.unknownKey(.authorityUnknown) }
        if claimed.identity.isAnonymous {
            let end = Timestamp(seconds: Double(time(nil))) + RegisteredUsers.anonymousConnectionLimit
            return CertificateSummary(identity: claimed.identity, serial: "", issuedAt: .epoch, notAfter: end)
        }
        if case .invitee = claimed.identity { return claimed }
        let hash = certificate.keyHash
        // The key may have expired or been revoked since it was verified.
        guard let holder = contents.withLock({ $0.users.keys[hash] }), holder.uri == claimed.identity.uri else {
            throw TLSError(.certificateRevoked, "this token or login has expired or was revoked; get a new one")
        }
        var summary = CertificateSummary(identity: holder, serial: "", issuedAt: .epoch, notAfter: claimed.notAfter)
        summary.keyHash = hash
        return summary
    }

    /// The site to which a CA is restricted, if any.
    package func site(of authority: String) -> SiteID? { contents.withLock { $0.authoritySites[authority] } }

    /// Whether a CA may issue for an identity, directly or through an intermediate.
    ///
    /// `authority` is the CA's fingerprint without colons.
    package func allows(
        _ identity: PeerIdentity,
        of authority: String,
        through delegation: IntermediateScope? = nil
    ) -> Bool {
        contents.withLock { contents in
            guard !contents.distrustedAuthorities.contains(authority), delegation?.allows(identity) ?? true else {
                return false
            }
            guard let bound = contents.authoritySites[authority] ?? delegation?.site else { return true }
            guard let (site, node) = identity.siteAndNode else { return false }
            return site == bound && contents.nodeSites[node, default: site] == site
        }
    }

    /// Whether the CAs in a peer's chain may issue its certificate.
    func allows(_ certificate: Certificate, issuer: Certificate, anchor: Certificate) -> Bool {
        // The identity is checked after the handshake, which rejects a certificate without one.
        guard let identity = try? certificate.identity else { return true }
        let isBound = contents.withLock { !$0.authoritySites.isEmpty || !$0.distrustedAuthorities.isEmpty }
        let authority = isBound ? anchor.fingerprintDigits : ""
        if unsafe X509_cmp(issuer.pointer, anchor.pointer) == 0 { return allows(identity, of: authority) }
        // Require that the root itself has signed the intermediate CA. The path length constraint does not ensure that,
        // because it does not count self-issued certificates (RFC 5280, section 4.2.1.9).
        guard let delegation = issuer.delegation,
            unsafe X509_verify(issuer.pointer, X509_get0_pubkey(anchor.pointer)) == 1
        else { return false }
        return allows(identity, of: authority, through: delegation)
    }

    /// Whether a peer with this certificate is refused.
    package func revokes(_ certificate: CertificateSummary) -> Bool {
        contents.withLock { contents in
            if let hash = certificate.keyHash { return contents.users.keys[hash] != certificate.identity }
            if case .user(_, let user, _) = certificate.identity, contents.users.disabled.contains(user) { return true }
            if contents.serials.contains(Revocation.canonical(certificate.serial)) { return true }
            if !certificate.issuerSerial.isEmpty,
                contents.serials.contains(Revocation.canonical(certificate.issuerSerial))
            {
                return true
            }
            guard let time = contents.identities[certificate.identity.uri] else { return false }
            return certificate.issuedAt <= time
        }
    }

    /// Whether a certificate of a peer's chain is refused.
    ///
    /// A CA has no identity; it can be revoked by its serial number.
    func revokes(_ certificate: Certificate) -> Bool {
        let isEmpty = contents.withLock { $0.serials.isEmpty && $0.identities.isEmpty && $0.users.disabled.isEmpty }
        // Most clusters revoke nothing, most of the time.
        guard !isEmpty else { return false }
        // A registered key is revoked by deleting it, and an earlier revocation of its user does not affect it.
        if certificate.isSelfIssued, !certificate.isAuthority { return false }
        if let summary = try? certificate.summary { return revokes(summary) }
        let serial = Revocation.canonical(certificate.serial)
        return contents.withLock { $0.serials.contains(serial) }
    }
}
