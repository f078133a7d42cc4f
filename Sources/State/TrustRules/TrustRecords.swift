package import JobModel
package import StateCore

/// The cluster's name, trusted CAs, revocations and gossip keyring.
package struct TrustRecords: Sendable, Codable, Equatable {
    package private(set) var clusterID: ClusterID?
    package private(set) var keyring: StoredKeyring?
    /// The additional CAs, oldest first.
    package private(set) var authorities: [TrustedAuthority] = []
    package private(set) var revocations = RevocationTable()

    package init() {}

    /// The records that a user-owned node may see.
    ///
    /// They omit the keyring, the revocations of other users, and the author and reason of each revocation.
    package func restricted(to user: UserID) -> TrustRecords {
        var records = TrustRecords()
        records.clusterID = clusterID
        records.authorities = authorities
        for revocation in revocations.all {
            if case .identity(let uri) = revocation.subject, uri.split(separator: "/").dropLast().last == "user",
                !uri.hasSuffix("/\(user)")
            {
                continue
            }
            records.revocations.set(Revocation(revocation.subject, by: user, time: revocation.time, reason: ""))
        }
        return records
    }
}

/// The revocations, oldest first, with at most one per subject.
///
/// Only the list is stored, without its index.
package struct RevocationTable: Sendable, Codable, Equatable {
    package private(set) var all: [Revocation] = []
    /// An index, so that adding a revocation does not scan thousands of others.
    private var subjects: Set<Revocation.Subject> = []

    init() {}

    package init(from decoder: any Decoder) throws {
        all = try decoder.singleValueContainer().decode([Revocation].self)
        subjects = Set(all.map(\.subject))
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(all)
    }

    /// The revocation of a subject; nil when it is not revoked.
    package subscript(subject: Revocation.Subject) -> Revocation? {
        subjects.contains(subject) ? all.first { $0.subject == subject } : nil
    }

    /// Appends a revocation, and removes any older revocation of the same subject.
    mutating func set(_ revocation: Revocation) {
        if !subjects.insert(revocation.subject).inserted { all.removeAll { $0.subject == revocation.subject } }
        all.append(revocation)
    }

    /// Removes expired revocations, and returns whether there were any.
    mutating func prune(at time: Timestamp) -> Bool {
        let count = all.count
        all.removeAll { revocation in revocation.expires.map { $0 <= time } ?? false }
        guard all.count < count else { return false }
        subjects = Set(all.map(\.subject))
        return true
    }
}

extension TrustRecords {
    /// The maximum number of additional CAs.
    package static let authorityLimit = 256
    /// The maximum number of revocations.
    ///
    /// A revocation is removed once its certificates have expired.
    package static let revocationLimit = 10_000
    /// The maximum size of a stored keyring in bytes.
    package static let keyringByteLimit = 65_536

    /// Applies a command, or refuses it and changes nothing.
    ///
    /// `neededKeys` returns the numbers of the checkpoint keys that are still in use.
    package mutating func apply(
        _ command: TrustCommand,
        keys: inout CheckpointKeys,
        neededKeys: () -> Set<UInt64>,
        audit: inout AuditLog
    ) throws(Refusal) -> Acceptance {
        switch command {
        case .nameCluster(let id, let time): try nameCluster(id, at: time, audit: &audit)
        case .revoke(let revocation): try revoke(revocation, audit: &audit)
        case .setKeyring(let keyring): try setKeyring(keyring, audit: &audit)
        case .addCheckpointKey(let key): try keys.add(key, audit: &audit)
        case .dropCheckpointKeys(let numbers, let time):
            try keys.drop(numbers, needed: neededKeys(), at: time, audit: &audit)
        case .trust(let authority): try trust(authority, audit: &audit)
        case .distrust(let fingerprint, let user, let time):
            try distrust(fingerprint, by: user, at: time, audit: &audit)
        case .auditEntry(let author, let sentence, let time, let reason):
            try addAuditEntry(sentence, reason: reason, by: author, at: time, audit: &audit)
        }
    }

    private func addAuditEntry(
        _ sentence: String,
        reason: Reason?,
        by author: String,
        at time: Timestamp,
        audit: inout AuditLog
    ) throws(Refusal) -> Acceptance {
        for text in [sentence, author] where !(1...512).contains(text.utf8.count) {
            throw Refusal(.invalid, "An audit entry and its author each have 1 to 512 characters.")
        }
        audit.add(sentence, reason: reason, by: author, at: time)
        return Acceptance()
    }

    private mutating func nameCluster(
        _ id: ClusterID,
        at time: Timestamp,
        audit: inout AuditLog
    ) throws(Refusal) -> Acceptance {
        guard isDNSLabel(id.rawValue) else {
            throw Refusal(
                .invalid,
                "'\(id)' cannot name a cluster: use 1 to 63 of a-z, 0-9 and -, with no hyphen first or last."
            )
        }
        var acceptance = Acceptance()
        if let existing = clusterID {
            guard existing == id else {
                throw Refusal(.conflict, "This cluster is named '\(existing)', and a name cannot be changed.")
            }
            return acceptance
        }
        clusterID = id
        acceptance.changedTrust = true
        audit.add("The cluster is named \(id).", by: "leader", at: time)
        return acceptance
    }

    private mutating func revoke(_ revocation: Revocation, audit: inout AuditLog) throws(Refusal) -> Acceptance {
        var acceptance = Acceptance()
        let existing = revocations[revocation.subject]
        if let existing {
            // Revoking a certificate again changes nothing. Revoking an identity again also covers the certificates
            // issued since.
            guard case .identity = revocation.subject, existing.time < revocation.time else { return acceptance }
        }
        guard existing != nil || revocations.all.count < Self.revocationLimit else {
            throw Refusal(
                .exhausted,
                "\(Self.revocationLimit) certificates are revoked, which is the limit. Replace the CA instead."
            )
        }
        try checkText(revocation.subject.description, "The revoked serial number or identity")
        if let reason = revocation.reason { try checkText(reason, "The reason for a revocation") }
        revocations.set(revocation)
        acceptance.changedTrust = true
        let why = revocation.reason.map { ": \($0)" } ?? ""
        let reason = Reason(.certificateRevoked, node: revocation.subject.node)
        audit.add(
            "Revoked \(revocation.subject)\(why).",
            reason: reason,
            by: revocation.by.rawValue,
            at: revocation.time
        )
        return acceptance
    }

    /// Removes the revocations whose certificates have expired.
    package mutating func pruneRevocations(at time: Timestamp, into acceptance: inout Acceptance) {
        if revocations.prune(at: time) { acceptance.changedTrust = true }
    }

    private mutating func setKeyring(_ keyring: StoredKeyring, audit: inout AuditLog) throws(Refusal) -> Acceptance {
        let currentVersion = self.keyring?.version ?? 0
        guard keyring.version == currentVersion + 1 else {
            throw Refusal(
                .conflict,
                "The keyring is at version \(currentVersion), so version \(keyring.version) does not follow it: somebody else "
                    + "changed it. Read it again and repeat the rotation."
            )
        }
        guard (1...Self.keyringByteLimit).contains(keyring.secret.bytes.count) else {
            throw Refusal(.invalid, "A keyring has 1 to \(Self.keyringByteLimit) bytes.")
        }
        self.keyring = keyring
        var acceptance = Acceptance()
        acceptance.changedTrust = true
        audit.add(
            "The gossip keyring is at version \(keyring.version).",
            by: keyring.by?.rawValue ?? "leader",
            at: keyring.time
        )
        return acceptance
    }

    private mutating func trust(_ authority: TrustedAuthority, audit: inout AuditLog) throws(Refusal) -> Acceptance {
        guard authority.fingerprint.utf8.count == 64, authority.fingerprint.utf8.allSatisfy(Self.isHexadecimal) else {
            throw Refusal(
                .invalid,
                "A CA's fingerprint is the SHA-256 of its certificate: 64 hexadecimal digits."
            )
        }
        guard (1...65_536).contains(authority.pem.utf8.count) else {
            throw Refusal(.invalid, "A CA certificate has at most 64 KiB.")
        }
        var acceptance = Acceptance()
        if let existing = authorities.first(where: { $0.fingerprint == authority.fingerprint }) {
            guard existing.site == authority.site else {
                throw Refusal(
                    .conflict,
                    "That CA is trusted for \(Self.scope(existing.site)). Remove it first, then add it for "
                        + "\(Self.scope(authority.site))."
                )
            }
            return acceptance
        }
        guard authorities.count < Self.authorityLimit else {
            throw Refusal(
                .exhausted,
                "\(Self.authorityLimit) CAs are trusted, which is the limit. Remove one first."
            )
        }
        authorities.append(authority)
        acceptance.changedTrust = true
        audit.add(
            "Trusts authority \(authority.fingerprint.prefix(16)) for \(Self.scope(authority.site)).",
            by: authority.by.rawValue,
            at: authority.time
        )
        return acceptance
    }

    private mutating func distrust(
        _ fingerprint: String,
        by user: UserID,
        at time: Timestamp,
        audit: inout AuditLog
    ) throws(Refusal) -> Acceptance {
        guard let index = authorities.firstIndex(where: { $0.fingerprint == fingerprint }) else {
            throw Refusal(.notFound, "No trusted CA has the fingerprint \(fingerprint.prefix(64)).")
        }
        authorities.remove(at: index)
        var acceptance = Acceptance()
        acceptance.changedTrust = true
        audit.add("Does not trust authority \(fingerprint.prefix(16)) any more.", by: user.rawValue, at: time)
        return acceptance
    }

    private func checkText(_ text: String, _ what: String) throws(Refusal) {
        guard (1...512).contains(text.utf8.count) else {
            throw Refusal(.invalid, "\(what) has 1 to 512 characters.")
        }
    }

    private static func isHexadecimal(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains(byte)
    }

    private static func scope(_ site: SiteID?) -> String { site.map { "site \($0)" } ?? "every site" }
}
