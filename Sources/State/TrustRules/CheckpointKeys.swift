package import JobModel
import StateCore

/// A key that encrypts checkpoints.
package struct CheckpointKey: Sendable, Codable, Equatable {
    /// The key's number, counted from 1 without gaps.
    package var number: UInt64
    /// The 32 random bytes of the key.
    ///
    /// The replicated state stores an empty value here once it has the encrypted copies in ``shares``.
    package var secret: SecretBytes
    /// The gossip key that was active when this key was created; both rotate together.
    package var gossipKey: UInt16
    package var time: Timestamp
    /// The secret, encrypted for each voter; nil while the state has it in plaintext.
    package var shares: [KeyShare]?
    /// Whether each job uses its own key that is derived from this one.
    @OmitEmpty package var isPerJob = false

    /// Does not validate the values; `apply(_:)` does.
    package init(number: UInt64, secret: SecretBytes, gossipKey: UInt16, time: Timestamp) {
        self.number = number
        self.secret = secret
        self.gossipKey = gossipKey
        self.time = time
    }
}

/// The checkpoint keys; the newest key encrypts new checkpoints, and older keys stay while a checkpoint needs them.
package struct CheckpointKeys: Sendable, Equatable {
    /// The length of a checkpoint key in bytes.
    package static let byteCount = 32
    /// The minimum time for which a replaced key is kept, because a checkpoint in progress may use it.
    package static let retention: Duration = .seconds(86400)

    /// Every checkpoint key, by number.
    package internal(set) var all: [CheckpointKey]

    /// Creates the list from stored keys.
    package init(_ all: [CheckpointKey] = []) { self.all = all }

    /// The number for a new key if none exists yet or the gossip key was rotated; nil if no new key is needed.
    package func nextNumber(gossipKey: UInt16) -> UInt64? {
        guard let newest = all.last else { return 1 }
        return newest.gossipKey == gossipKey ? nil : newest.number + 1
    }

    /// The keys that no stored or ongoing checkpoint needs.
    package func surplus(needed: Set<UInt64>, at time: Timestamp) -> [UInt64] {
        zip(all, all.dropFirst()).filter { key, next in
            !needed.contains(key.number) && next.time + Self.retention <= time
        }.map(\.0.number)
    }

    mutating func add(_ key: CheckpointKey, audit: inout AuditLog) throws(Refusal) -> Acceptance {
        guard key.number == (all.last?.number ?? 0) + 1 else {
            throw Refusal(.stale, "Checkpoint key \(key.number) does not follow the newest one.")
        }
        guard !areEncrypted else { throw Refusal(.stale, "Checkpoint keys are encrypted for the voters now.") }
        guard key.secret.bytes.count == Self.byteCount else {
            throw Refusal(
                .invalid,
                "A checkpoint key has \(Self.byteCount) bytes; this has \(key.secret.bytes.count)."
            )
        }
        all.append(key)
        var acceptance = Acceptance()
        acceptance.changedTrust = true
        audit.add("New checkpoints are sealed under checkpoint key \(key.number).", by: "leader", at: key.time)
        return acceptance
    }

    mutating func drop(
        _ numbers: [UInt64],
        needed: Set<UInt64>,
        at time: Timestamp,
        audit: inout AuditLog
    ) throws(Refusal) -> Acceptance {
        let surplus = surplus(needed: needed, at: time)
        for number in numbers where !surplus.contains(number) {
            throw Refusal(.conflict, "Checkpoint key \(number) is still needed, or does not exist.")
        }
        all.removeAll { numbers.contains($0.number) }
        var acceptance = Acceptance()
        acceptance.changedTrust = true
        for number in numbers {
            audit.add("Checkpoint key \(number) is destroyed: no checkpoint needs it.", by: "leader", at: time)
        }
        return acceptance
    }
}
