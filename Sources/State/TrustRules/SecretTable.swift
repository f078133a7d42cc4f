package import JobModel
package import StateCore

/// A user's secret for jobs, which only voters can decrypt.
package struct StoredSecret: Sendable, Codable, Equatable {
    package var owner: UserID
    /// The name, which is unique among the owner's secrets.
    package var name: String
    /// The number of the checkpoint key from which the encryption key is derived.
    package var key: UInt64
    /// The ciphertext in base64.
    package var box: String
    /// When its owner set it.
    package var time: Timestamp

    package init(owner: UserID, name: String, key: UInt64, box: String, time: Timestamp) {
        self.owner = owner
        self.name = name
        self.key = key
        self.box = box
        self.time = time
    }
}

/// Changes the secrets of users, and the keys and certificates that the leader gets with ACME.
package enum SecretCommand: SubsystemCommand {
    /// Stores a secret, replacing the one with the same owner and name.
    case setSecret(StoredSecret)
    case removeSecret(String, owner: UserID, by: UserID, time: Timestamp)
    /// Re-encrypts a secret with a newer key, unless it has changed since it was read.
    case resealSecret(StoredSecret)
    /// Sets the ACME account; `key` is nil if the leader reads it from a file.
    case setACMEAccount(thumbprint: String, key: StoredSecret?)
    /// Replaces the record of a host name, and stores the certificate of a successful order with it.
    case setCertificateOrder(CertificateOrder, certificate: StoredSecret?)
    /// Forgets a host name and its certificate.
    case removeCertificateOrder(host: String)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setSecret, removeSecret, resealSecret, setACMEAccount, setCertificateOrder, removeCertificateOrder
    }

    package var requiredVersion: Int {
        switch self {
        case .setSecret, .removeSecret, .resealSecret: 9
        case .setACMEAccount, .setCertificateOrder, .removeCertificateOrder: 11
        }
    }

    package var time: Timestamp? {
        switch self {
        case .setSecret(let secret): secret.time
        case .removeSecret(_, _, _, let time): time
        case .resealSecret, .setACMEAccount, .setCertificateOrder, .removeCertificateOrder: nil
        }
    }
}

/// The secrets of all users.
package struct SecretTable: Sendable, Codable, Equatable {
    /// Limits on the count and encrypted size per user and per cluster, because every snapshot holds all secrets.
    private static let limits = (ofUser: (count: 500, bytes: 2 << 20), all: (count: 20_000, bytes: 32 << 20))

    /// All secrets, sorted by owner and then by name.
    package private(set) var all: [StoredSecret] = []
    /// Nil until ACME is first used.
    package private(set) var acme: ACMERecords?

    package init() {}

    /// One secret of a user.
    package func secret(_ name: String, of owner: UserID) -> StoredSecret? {
        position(name, owner).map { all[$0] }
    }

    /// An error message if a job uses a secret that its owner lacks.
    package func missingSecretMessage(for job: JobSpecification, owner: UserID) -> String? {
        job.files.secretNames.first { position($0, owner) == nil }.map {
            Self.missingSecretMessage(for: $0, owner: owner)
        }
    }

    /// The error message for a missing secret.
    package static func missingSecretMessage(for name: String, owner: UserID) -> String {
        "\(owner) has no secret '\(name)'; store it with `godwit secret set \(name)`"
    }

    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(
        _ command: SecretCommand,
        keys: CheckpointKeys,
        audit: inout AuditLog
    ) throws(Refusal) -> Acceptance {
        func requireKey(of secret: StoredSecret) throws(Refusal) {
            guard keys.all.contains(where: { $0.number == secret.key && $0.isPerJob }) else {
                throw Refusal(.stale, "Checkpoint key \(secret.key) cannot encrypt secrets; try again.")
            }
        }
        switch command {
        case .setSecret(let secret):
            try requireKey(of: secret)
            let others = all.filter { $0.owner != secret.owner || $0.name != secret.name }
            try Self.requireWithinLimit(
                others.filter { $0.owner == secret.owner } + [secret],
                Self.limits.ofUser,
                "A user"
            )
            try Self.requireWithinLimit(others + [secret], Self.limits.all, "A cluster")
            store(secret)
            audit.add("Secret '\(secret.name)' of \(secret.owner) is set.", by: secret.owner.rawValue, at: secret.time)
        case .removeSecret(let name, let owner, let user, let time):
            guard let index = position(name, owner) else {
                throw Refusal(.notFound, "\(owner) has no secret '\(name)'; `godwit secret list` has the names.")
            }
            all.remove(at: index)
            audit.add("Secret '\(name)' of \(owner) is removed.", by: user.rawValue, at: time)
        case .resealSecret(let secret):
            try requireKey(of: secret)
            guard let index = position(secret.name, secret.owner), all[index].time == secret.time else {
                throw Refusal(.stale, "Secret '\(secret.name)' has changed.")
            }
            all[index] = secret
        case .setACMEAccount(let thumbprint, let key):
            if let key {
                try requireKey(of: key)
                store(key)
            }
            var records = acme ?? ACMERecords()
            records.thumbprint = thumbprint
            acme = records
        case .setCertificateOrder(let order, let certificate):
            var records = acme ?? ACMERecords()
            records.orders.removeAll { $0.host == order.host }
            guard records.orders.count < ACMERecords.hostLimit else {
                throw Refusal(.exhausted, "A cluster has ACME certificates for at most \(ACMERecords.hostLimit) hosts.")
            }
            // The limits on users' secrets do not apply, because a refused certificate would be ordered again.
            if let certificate {
                try requireKey(of: certificate)
                store(certificate)
                let what = "\(order.server) issued a certificate for \(order.host)."
                audit.add(what, by: certificate.owner.rawValue, at: certificate.time)
            }
            records.orders.insert(order, at: records.orders.count { $0.host < order.host })
            acme = records
        case .removeCertificateOrder(let host):
            acme?.orders.removeAll { $0.host == host }
            all.removeAll { $0.owner == .acme && $0.name == host }
        }
        return Acceptance()
    }

    private mutating func store(_ secret: StoredSecret) {
        all.removeAll { $0.owner == secret.owner && $0.name == secret.name }
        all.insert(secret, at: all.count { ($0.owner, $0.name) < (secret.owner, secret.name) })
    }

    private func position(_ name: String, _ owner: UserID) -> Int? {
        all.firstIndex { $0.name == name && $0.owner == owner }
    }

    private static func requireWithinLimit(
        _ secrets: [StoredSecret],
        _ limit: (count: Int, bytes: Int),
        _ subject: String
    ) throws(Refusal) {
        guard secrets.count > limit.count || secrets.reduce(0, { $0 + $1.box.utf8.count }) > limit.bytes else { return }
        throw Refusal(
            .exhausted,
            "\(subject) has at most \(limit.count) secrets, of \(limit.bytes >> 20) MiB in total; delete some with `godwit secret remove`."
        )
    }
}
