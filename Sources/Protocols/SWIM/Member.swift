package import ClusterModel

/// A member's health, as this node sees it.
package enum MemberStatus: UInt8, Sendable, CaseIterable, CustomStringConvertible {
    case alive = 1
    /// A probe of the member failed, and it has time to refute the suspicion (SWIM, section 4.2).
    case suspect = 2
    /// The member did not refute a suspicion in time, and can return only with a higher incarnation.
    case dead = 3
    /// It left voluntarily, and comes back only with a higher incarnation.
    case left = 4

    /// Whether the member is probed, receives gossip and is counted.
    package var isLive: Bool { self == .alive || self == .suspect }

    package var description: String {
        switch self {
        case .alive: "alive"
        case .suspect: "suspect"
        case .dead: "dead"
        case .left: "left"
        }
    }
}

/// The metadata that a node gossips about itself, as bytes that only the agent interprets.
package struct NodeFacts: Hashable, Sendable {
    /// A counter that the node increments with each change; 0 until it first publishes facts.
    package var version: UInt32
    /// The encoded facts, at most `MembershipConfiguration.factsByteLimit` bytes.
    package var bytes: [UInt8]

    package init(version: UInt32, bytes: [UInt8]) {
        self.version = version
        self.bytes = bytes
    }

    /// The facts of a node that has published none.
    package static let none = NodeFacts(version: 0, bytes: [])
}

/// One member, as this node sees it.
package struct Member: Hashable, Sendable {
    package let key: MemberKey
    package let node: NodeID
    package var endpoint: MemberEndpoint
    package var incarnation: MemberIncarnation
    package var status: MemberStatus
    package var facts: NodeFacts
    /// When the status last changed, in nanoseconds on `Membership.clock`.
    var changedAt: Int64 = 0

    package init(
        node: NodeID,
        endpoint: MemberEndpoint,
        incarnation: MemberIncarnation,
        status: MemberStatus = .alive,
        facts: NodeFacts = .none
    ) {
        key = MemberKey(node)
        self.node = node
        self.endpoint = endpoint
        self.incarnation = incarnation
        self.status = status
        self.facts = facts
    }

    /// A hash of the key, incarnation and facts version, which anti-entropy uses to compare member tables.
    ///
    /// Dead members are excluded because nodes forget them at different times, and suspicions because they are
    /// temporary.
    var fingerprint: UInt64 {
        guard status.isLive else { return 0 }
        return mixed(key.rawValue ^ mixed(UInt64(incarnation.rawValue) << 32 | UInt64(facts.version)))
    }
}
