package import ClusterModel

/// Who requested a change, when and from where, as the leader recorded it.
package struct UserRequest: Sendable, Codable, Equatable {
    package var user: UserID
    /// The time on the leader's clock.
    package var time: Timestamp
    package var origin: RequestOrigin
    /// The time and nonce of the request's signature, which prevent replays.
    ///
    /// Nil if the request is unsigned, or if no agent other than the leader has seen it.
    package var stamp: RequestStamp?
    /// What the user asked for, if the request's commands do not tell.
    ///
    /// Ignored before state format 11.
    package var action: Activity.Action?

    package init(user: UserID, time: Timestamp, origin: RequestOrigin, stamp: RequestStamp? = nil) {
        self.user = user
        self.time = time
        self.origin = origin
        self.stamp = stamp
    }
}

/// The agent and address from which a request came.
package struct RequestOrigin: Sendable, Codable, Equatable {
    /// The agent that received the user's request.
    package var agent: NodeID
    /// The user's IP address as that agent reports it; empty if unknown.
    package var address: String
    /// Whether the leader verified the user's connection or signature, instead of trusting the forwarding agent.
    package var isProved: Bool

    package init(agent: NodeID, address: String, isProved: Bool) {
        self.agent = agent
        self.address = address
        self.isProved = isProved
    }
}

/// The object of an audited request, unless that is the whole cluster.
package enum AuditSubject: Sendable, Codable, Equatable {
    /// Includes the job's name and node, because the audit entry outlives the job's record.
    case job(id: JobID, name: String, node: NodeID?)
    case node(name: NodeID)
    /// An address that is reached from a node.
    case address(from: NodeID)
}

/// The time and nonce that make a signature unique for its user.
package struct RequestStamp: Sendable, Codable, Equatable {
    /// The allowed clock skew between signer and verifier: five minutes, as in Kerberos (RFC 4120).
    package static let tolerance: Duration = .seconds(300)

    /// The time on the user's clock.
    package var time: Timestamp
    /// A random number.
    package var nonce: UInt64

    package init(time: Timestamp, nonce: UInt64) {
        self.time = time
        self.nonce = nonce
    }
}
