package import ClusterModel

/// A user's request for a change, as the leader took it in.
package struct UserRequest: Sendable, Codable, Equatable {
    package var user: UserID
    /// By the leader's clock.
    package var time: Timestamp
    package var origin: RequestOrigin
    /// Of the signature; nil when there is none, or no other agent has seen it.
    package var stamp: RequestStamp?

    package init(user: UserID, time: Timestamp, origin: RequestOrigin, stamp: RequestStamp? = nil) {
        self.user = user
        self.time = time
        self.origin = origin
        self.stamp = stamp
    }
}

/// From where an act came.
package struct RequestOrigin: Sendable, Codable, Equatable {
    /// The agent that the user asked.
    package var agent: NodeID
    /// The user's IP address as that agent tells it; empty when it does not.
    package var address: String
    /// Whether the leader saw the user's own connection or signature; else it has only the agent's word.
    package var isProved: Bool

    package init(agent: NodeID, address: String, isProved: Bool) {
        self.agent = agent
        self.address = address
        self.isProved = isProved
    }
}

/// What an act is about, unless that is the whole cluster.
package enum AuditSubject: Sendable, Codable, Equatable {
    /// With its name, since the audit outlives the job's record, and with the node that had it.
    case job(id: JobID, name: String, node: NodeID?)
    case node(name: NodeID)
    /// An address that is reached from a node.
    case address(from: NodeID)
}

/// What tells one signature from all others of its user.
package struct RequestStamp: Sendable, Codable, Equatable {
    /// How far a signature's time may be from the clock of who checks it; five minutes, as in Kerberos (RFC 4120).
    package static let tolerance: Duration = .seconds(300)

    /// By the user's clock.
    package var time: Timestamp
    /// Drawn at random.
    package var nonce: UInt64

    package init(time: Timestamp, nonce: UInt64) {
        self.time = time
        self.nonce = nonce
    }
}
