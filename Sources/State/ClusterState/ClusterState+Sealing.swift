package import JobModel

/// Encrypts ("seals") secrets so that only voters can read them; only the leader proposes these commands.
package enum SealingCommand: SubsystemCommand {
    /// Publishes the public key with which secrets are encrypted for a node while it is a voter.
    case publishSealingKey(node: NodeID, member: UInt64, publicKey: String)
    /// Adds the next checkpoint key.
    case addSealedKey(number: UInt64, shares: [KeyShare], gossipKey: UInt16, time: Timestamp)
    /// Replaces the set of voters that can decrypt a checkpoint key.
    case shareKey(number: UInt64, shares: [KeyShare])
    /// Replaces a job's environment variables, whether plain or already encrypted, with newly encrypted values.
    case sealEnvironment(job: JobID, environment: SealedEnvironment)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case publishSealingKey, addSealedKey, shareKey, sealEnvironment
    }

    package var requiredVersion: Int {
        if case .sealEnvironment(_, let environment) = self, environment.hasSensitiveFields {
            StateFeature.encryptedJobParts.version
        } else {
            StateFeature.encryptedSecrets.version
        }
    }

    package var time: Timestamp? { if case .addSealedKey(_, _, _, let time) = self { time } else { nil } }
}

/// The nodes' public encryption keys, and which nodes must erase old secrets from their logs and snapshots.
///
/// Erasures are numbered, so that an agent can record on its disk the last one that it has completed.
struct SealingRecords: Sendable, Codable, Equatable {
    struct Recipient: Sendable, Codable, Equatable {
        var node: NodeID
        var member: UInt64
        var publicKey: String
        /// The number of the erasure at which this node last lost a key share.
        var erasure = 0
    }

    var recipients: [Recipient] = []
    var lastErasure = 0
    /// The number of the last erasure that every agent must perform, because old logs hold a secret in plaintext.
    var erasureForAll = 0

    mutating func eraseEverywhere() {
        lastErasure += 1
        erasureForAll = lastErasure
    }

    mutating func erase(at former: Set<String>) {
        for index in recipients.indices where former.contains(recipients[index].publicKey) {
            lastErasure += 1
            recipients[index].erasure = lastErasure
        }
    }
}

extension ClusterState {
    /// Whether new secrets are encrypted for the voters; once true, it stays true.
    package var encryptsSecrets: Bool { keys.areEncrypted }

    /// The checkpoint key with a number; nil when there is none any more.
    package func checkpointKey(_ number: UInt64) -> CheckpointKey? { keys.all.first { $0.number == number } }

    /// The public encryption key of a Raft member; nil until the member has published it.
    package func publicEncryptionKey(of member: UInt64) -> String? {
        sealing.recipients.first { $0.member == member }?.publicKey
    }

    /// The members that have published their key.
    package var membersWithEncryptionKey: Set<UInt64> { Set(sealing.recipients.map(\.member)) }

    /// The nodes that can decrypt a key, sorted by name.
    package func keyHolders(of key: CheckpointKey) -> [NodeID] {
        let recipients = key.recipients
        return sealing.recipients.filter { recipients.contains($0.publicKey) }.map(\.node).sorted()
    }

    /// A counter that rises whenever a node must erase a secret from its old log and snapshots.
    package func erasureCounter(on node: NodeID) -> Int {
        max(sealing.erasureForAll, sealing.recipients.first { $0.node == node }?.erasure ?? 0)
    }

    /// The jobs whose environment is not encrypted with the given key, sorted by ID.
    package func jobs(notEncryptedWith key: UInt64) -> [JobRecord] { jobTable.jobs(notEncryptedWith: key) }

    mutating func accept(_ command: SealingCommand) throws(Refusal) -> Acceptance {
        switch command {
        case .publishSealingKey(let node, let member, let publicKey):
            guard nodeTable.all.isEmpty || self.node(withMember: member)?.node == node else {
                throw Refusal(.conflict, "Member \(member) is not node \(node); a node may report only its own key.")
            }
            // Also drops the keys of nodes that no longer have a record.
            sealing.recipients.removeAll { [nodeTable] in $0.node == node || nodeTable[$0.node] == nil }
            sealing.recipients.append(.init(node: node, member: member, publicKey: publicKey))
        case .addSealedKey(let number, let shares, let gossipKey, let time):
            try keys.addEncrypted(number, shares: shares, gossipKey: gossipKey, at: time, audit: &auditLog)
        case .shareKey(let number, let shares):
            let before = try keys.replaceShares(number, as: shares)
            if before.shares == nil { sealing.eraseEverywhere() }
            sealing.erase(at: before.recipients.subtracting(shares.map(\.recipient)))
        case .sealEnvironment(let job, let environment):
            guard checkpointKey(environment.key)?.isPerJob == true else {
                throw Refusal(.stale, "Checkpoint key \(environment.key) cannot encrypt environments.")
            }
            if try jobTable.setEncryptedEnvironment(environment, of: job) { sealing.eraseEverywhere() }
        }
        return Acceptance()
    }
}
