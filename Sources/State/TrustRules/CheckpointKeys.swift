package import JobModel
import StateCore

/// A key that checkpoints are sealed under.
package struct CheckpointKey: Sendable, Codable, Equatable {
    /// Rises by one with each key, from 1.
    package var number: UInt64
    /// 32 random bytes; none in the state once it has ``shares``.
    package var secret: SecretBytes
    /// The key that gossip was sent with when this one was made: the keys change together.
    package var gossipKey: UInt16
    package var time: Timestamp
    /// The secret, sealed for each voter; nil while it stands in the state as it is.
    package var shares: [KeyShare]?
    /// Whether only keys are used that are derived from it for each job; nil is false, as before version 8.
    package var isPerJob: Bool?

    /// Takes the values as they are; `apply(_:)` checks them.
    package init(number: UInt64, secret: SecretBytes, gossipKey: UInt16, time: Timestamp) {
        self.number = number
        self.secret = secret
        self.gossipKey = gossipKey
        self.time = time
    }
}

/// The keys that checkpoints are sealed under: the newest seals, an older one stays while a checkpoint needs it.
package struct CheckpointKeys: Sendable, Equatable {
    /// The bytes of a checkpoint key.
    package static let byteCount = 32
    /// How long a key stays after it was followed by another, whether a checkpoint needs it or not: one may be under
    /// way.
    package static let retention: Duration = .seconds(86400)

    /// Every checkpoint key, by number.
    package internal(set) var all: [CheckpointKey]

    /// Takes the keys as they were stored.
    package init(_ all: [CheckpointKey] = []) { self.all = all }

    /// The number of the key that is to be made: the first one, or one that follows because gossip is sent with another
    /// key than when the newest was made.
    package func nextNumber(gossipKey: UInt16) -> UInt64? {
        guard let newest = all.last else { return 1 }
        return newest.gossipKey == gossipKey ? nil : newest.number + 1
    }

    /// Keys that no checkpoint needs, and none that is under way can need.
    package func surplus(needed: Set<UInt64>, at time: Timestamp) -> [UInt64] {
        zip(all, all.dropFirst()).filter { key, next in
            !needed.contains(key.number) && next.time + Self.retention <= time
        }.map(\.0.number)
    }

    mutating func add(_ key: CheckpointKey, audit: inout AuditLog) throws(Refusal) -> Acceptance {
        guard key.number == (all.last?.number ?? 0) + 1 else {
            throw Refusal(.stale, "Checkpoint key \(key.number) does not follow the newest one.")
        }
        guard !areSealed else { throw Refusal(.stale, "Checkpoint keys are encrypted for the voters now.") }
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
            throw Refusal(.conflict, "Checkpoint key \(number) is needed, or is not there.")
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
