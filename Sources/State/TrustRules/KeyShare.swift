package import JobModel
package import StateCore

/// The secret of a checkpoint key, encrypted for one node.
package struct KeyShare: Sendable, Codable, Equatable {
    /// That node's public encryption key, in base64.
    package var recipient: String
    /// The ciphertext in base64.
    package var box: String

    package init(recipient: String, box: String) {
        self.recipient = recipient
        self.box = box
    }
}

extension CheckpointKey {
    /// The public keys of the nodes for which this checkpoint key is encrypted.
    package var recipients: Set<String> { Set((shares ?? []).map(\.recipient)) }
}

extension CheckpointKeys {
    /// Whether the newest key is encrypted for the voters.
    ///
    /// Once one key is encrypted, all later keys must be too.
    package var areEncrypted: Bool { all.last?.shares != nil }

    /// Adds a key whose secret never appears in the log in plaintext.
    package mutating func addEncrypted(
        _ number: UInt64,
        shares: [KeyShare],
        gossipKey: UInt16,
        at time: Timestamp,
        audit: inout AuditLog
    ) throws(Refusal) {
        guard number == (all.last?.number ?? 0) + 1 else {
            throw Refusal(.stale, "Checkpoint key \(number) does not follow the newest one.")
        }
        try Self.validateShares(shares)
        var key = CheckpointKey(number: number, secret: SecretBytes([]), gossipKey: gossipKey, time: time)
        key.shares = shares
        key.isPerJob = true
        all.append(key)
        audit.add("New checkpoints are sealed under checkpoint key \(number).", by: "leader", at: time)
    }

    /// Replaces a key's encrypted shares or its plaintext secret with new shares, and returns the key as it was before.
    package mutating func replaceShares(_ number: UInt64, as shares: [KeyShare]) throws(Refusal) -> CheckpointKey {
        guard areEncrypted, let index = all.firstIndex(where: { $0.number == number }) else {
            throw Refusal(.stale, "Checkpoint key \(number) does not exist, or the newest key is not encrypted.")
        }
        try Self.validateShares(shares)
        defer {
            all[index].secret = SecretBytes([])
            all[index].shares = shares
        }
        return all[index]
    }

    private static func validateShares(_ shares: [KeyShare]) throws(Refusal) {
        guard !shares.isEmpty else { throw Refusal(.invalid, "A key that is encrypted for no voter would be lost.") }
    }
}
