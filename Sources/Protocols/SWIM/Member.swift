package import ClusterModel

/// What is known of a member's health.
package enum MemberStatus: UInt8, Sendable, CaseIterable, CustomStringConvertible {
    case alive = 1
    /// Somebody could not reach it; it has time to refute that (SWIM, section 4.2).
    case suspect = 2
    /// Nobody could reach it for the length of a suspicion; comes back only with a higher incarnation.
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
    /// Raised by the node with every change; 0 before it said anything.
    package var version: UInt32
    /// At most `MembershipConfiguration.factsByteLimit` of them.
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
    /// When the status last changed, in nanoseconds of the instance's own time.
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

    /// What anti-entropy compares: two views are equal when their live members, incarnations and versions of facts are.
    ///
    /// Dead members are excluded because nodes forget them at different times, and suspicions because they are
    /// temporary.
    var fingerprint: UInt64 {
        guard status.isLive else { return 0 }
        return mixed(key.rawValue ^ mixed(UInt64(incarnation.rawValue) << 32 | UInt64(facts.version)))
    }
}
