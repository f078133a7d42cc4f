package import JobModel
import StateCore

/// Changes the cluster's trusted certificate authorities, revocations and keys.
package enum TrustCommand: SubsystemCommand {
    /// Gives the cluster its name, once.
    case nameCluster(ClusterID, time: Timestamp)
    case revoke(Revocation)
    /// Replaces the keyring; its version must be the next one, so that one of two concurrent rotations is refused.
    case setKeyring(StoredKeyring)
    /// Adds the key that encrypts new checkpoints, which must have the next key number.
    ///
    /// Needs state format 4.
    case addCheckpointKey(CheckpointKey)
    /// Destroys keys that no checkpoint needs.
    ///
    /// Needs state format 4.
    case dropCheckpointKeys(numbers: [UInt64], time: Timestamp)
    case trust(TrustedAuthority)
    case distrust(fingerprint: String, by: UserID, time: Timestamp)
    /// Adds an audit entry of at most 512 characters for an event outside the replicated state.
    ///
    /// Needs state format 3.
    case auditEntry(by: String, what: String, time: Timestamp, reason: Reason? = nil)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case nameCluster, revoke, setKeyring, addCheckpointKey, dropCheckpointKeys, trust, distrust, auditEntry
    }

    package var requiredVersion: Int {
        switch self {
        case .addCheckpointKey, .dropCheckpointKeys: 4
        case .auditEntry: 3
        case .nameCluster, .revoke, .setKeyring, .trust, .distrust: StateVersion.oldest
        }
    }

    package var time: Timestamp? {
        switch self {
        case .nameCluster(_, let time), .dropCheckpointKeys(_, let time), .distrust(_, _, let time),
            .auditEntry(_, _, let time, _):
            time
        case .revoke(let revocation): revocation.time
        case .setKeyring(let keyring): keyring.time
        case .addCheckpointKey(let key): key.time
        case .trust(let authority): authority.time
        }
    }
}

/// The replicated gossip keyring, whose bytes only the gossip code interprets.
package struct StoredKeyring: Sendable, Codable, Equatable {
    /// The keyring's version, which starts at 1 and increases by one with each change.
    package var version: UInt64
    package var secret: SecretBytes
    package var by: UserID?
    package var time: Timestamp

    package init(version: UInt64, secret: SecretBytes, by: UserID? = nil, time: Timestamp) {
        self.version = version
        self.secret = secret
        self.by = by
        self.time = time
    }
}

/// Certificates that are not to be trusted any more.
package struct Revocation: Sendable, Codable, Equatable {
    /// The certificate or identity that is revoked.
    package enum Subject: Sendable, Codable, Hashable, CustomStringConvertible {
        /// One certificate, by its serial number in lower-case hexadecimal digits and the fingerprint of its issuer.
        case certificate(serial: String, issuer: String)
        /// Every certificate of an identity (a URI SAN) that was issued up to the moment of the revocation.
        case identity(String)

        /// The node of an identity that ends in `/node/NAME`.
        var node: NodeID? {
            guard case .identity(let identity) = self else { return nil }
            let parts = identity.split(separator: "/").suffix(2)
            return parts.first == "node" ? parts.last.map { NodeID(rawValue: String($0)) } : nil
        }

        package var description: String {
            switch self {
            case .certificate(let serial, _): "certificate \(serial)"
            case .identity(let identity): identity
            }
        }
    }

    package var subject: Subject
    package var by: UserID
    package var time: Timestamp
    /// The reason that the revoking user gave, if any.
    package var reason: String?
    /// When the last affected certificate expires, so that the revocation can be deleted; nil keeps it permanently.
    package var expires: Timestamp?

    package init(
        _ subject: Subject,
        by: UserID,
        time: Timestamp,
        reason: String? = nil,
        expires: Timestamp? = nil
    ) {
        self.subject = subject
        self.by = by
        self.time = time
        self.reason = reason
        self.expires = expires
    }
}

/// A certificate authority that the cluster trusts in addition to its original CA.
package struct TrustedAuthority: Sendable, Codable, Equatable {
    /// The site whose nodes it may certify; nil allows every site.
    package var site: SiteID?
    /// SHA-256 of the certificate in lower-case hexadecimal digits: 64 characters.
    package var fingerprint: String
    /// One certificate, at most 64 KiB.
    package var pem: String
    package var by: UserID
    package var time: Timestamp

    /// Does not validate the values; `apply(_:)` does.
    package init(site: SiteID?, fingerprint: String, pem: String, by: UserID, time: Timestamp) {
        self.site = site
        self.fingerprint = fingerprint
        self.pem = pem
        self.by = by
        self.time = time
    }
}
