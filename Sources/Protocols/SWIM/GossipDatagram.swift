package import ClusterModel

/// The limits of the wire format in `proto/gossip.md`, which are the same in every gossip pool.
package enum GossipLimits {
    /// The protocol version, which is the first byte of every datagram and exchange.
    package static let version: UInt8 = 1
    /// The longest name of a node, a DNS label.
    package static let nameByteCount = 63
    /// The maximum size of a node's facts, the metadata that it gossips about itself.
    package static let factsByteCount = 512
    /// The most accusers in one suspicion message.
    package static let accuserCount = 8
    /// The largest exchange request that is sent, which fits the largest frame that an agent accepts.
    package static let requestByteCount = 1_000_000
    /// The most other pools that a node tracks.
    package static let poolCount = 1_024
    /// The most pool fingerprints in one message.
    package static let digestCount = 60
    /// The maximum size of a length-prefixed message, including unknown kinds.
    package static let unknownByteCount = 8_192
    /// Message kinds from this number on have a length prefix, so that a member can skip kinds that it does not know.
    package static let firstSkippableKind: UInt8 = 32
}

/// One message in a gossip datagram.
package enum GossipMessage: Sendable, Hashable {
    /// Asks a member for an ack.
    ///
    /// `target` is the lower 32 bits of the member's key. It keeps another node that has taken over the member's
    /// address from answering the probe.
    case probe(sequence: UInt32, target: UInt32)
    /// Answers a probe, directly or through the helper of an indirect probe.
    case ack(sequence: UInt32)
    /// Reports that an indirect probe has no reply yet, which shows that the helper is reachable (Lifeguard, IV-A).
    case nack(sequence: UInt32)
    /// Asks to probe another member on the sender's behalf (SWIM, section 3.1: ping-req).
    case indirectProbe(sequence: UInt32, target: MemberKey, endpoint: MemberEndpoint)
    /// Announces a member with its address and facts; only the member itself creates one, to join or to refute.
    ///
    /// A refutation includes the address too, because the node may have restarted at a different address.
    case alive(GossipEntry)
    /// The member is suspected by 1 to `GossipLimits.accuserCount` accusers, which could not reach it.
    case suspect(MemberKey, MemberIncarnation, accusers: [MemberKey])
    /// The member is dead, as first declared by `accuser`.
    case dead(MemberKey, MemberIncarnation, accuser: MemberKey)
    /// The member has left voluntarily.
    case left(MemberKey, MemberIncarnation)
    /// A node's new facts.
    case facts(MemberKey, NodeFacts)
    /// The fingerprint and live count of the sender's member table (its view).
    ///
    /// The reply is `viewsAreEqual` or `buckets`.
    case digest(root: UInt64, liveCount: UInt32)
    /// The reply to a `digest` that matches the receiver's member table.
    case viewsAreEqual
    /// The fingerprints of the member table's 256 buckets, each truncated to 32 bits.
    case buckets([UInt32])
    /// A member of another pool, as that pool sees it.
    case poolEntry(PoolEntry)
    /// The fingerprints of 1 to `GossipLimits.digestCount` other pools.
    ///
    /// `isWhole` is true if the list includes every pool that the sender knows, and false if it is only a subset.
    case poolDigest([PoolFingerprint], isWhole: Bool)
    /// The 256 bucket fingerprints of another pool's member table, each truncated to 32 bits.
    case poolBuckets(tag: UInt32, [UInt32])
    /// A message of a newer release, which is skipped.
    case unknown(kind: UInt8, [UInt8])
}

/// The full description of a member, for receivers that may not know it.
package struct GossipEntry: Sendable, Hashable {
    /// The node's name, which must be a DNS label.
    package var node: NodeID
    package var endpoint: MemberEndpoint
    package var incarnation: MemberIncarnation
    package var facts: NodeFacts

    package init(node: NodeID, endpoint: MemberEndpoint, incarnation: MemberIncarnation, facts: NodeFacts = .none) {
        self.node = node
        self.endpoint = endpoint
        self.incarnation = incarnation
        self.facts = facts
    }

    init(_ member: Member) {
        self.init(node: member.node, endpoint: member.endpoint, incarnation: member.incarnation, facts: member.facts)
    }
}

/// A gossip datagram with one or more messages.
package struct GossipDatagram: Sendable, Hashable {
    package var sender: MemberKey
    /// The messages, in processing order.
    package var messages: [GossipMessage]

    package init(sender: MemberKey, messages: [GossipMessage]) {
        self.sender = sender
        self.messages = messages
    }
}
