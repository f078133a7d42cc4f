package import ControlMessages
package import TLS
package import Transport

/// A type-erased ``Method``.
package struct MethodFacts: Sendable {
    package let number: WireMethod
    package let place: MethodPlace
    package let right: MethodRight
    package let scope: MethodScope
    package let effect: MethodEffect
    package let flow: MethodFlow
    package let lane: MethodLane
    /// The state format that all nodes must support before the method is served; nil if there is no minimum.
    package let since: Int?
    /// The job or node that a request names.
    package let subject: @Sendable (RPCRequest) -> MethodSubject
    /// The idempotent form of a request; nil if it is not safe to repeat.
    package let idempotentForm: @Sendable (RPCRequest) -> RPCRequest?
    /// Whether a request streams until its caller disconnects.
    package let isEndless: @Sendable (RPCRequest) -> Bool
}

/// Where in the cluster a method is answered.
package enum MethodPlace: Sendable, Equatable {
    /// By whichever agent is asked.
    case here
    /// Only by the leader; used for writes.
    case leader
    /// By the leader, for an up-to-date read; without a leader, from the local state of the agent that was asked.
    case leaderElseHere
    /// By the node that runs the requested job, because only that node has the data.
    ///
    /// The leader answers for a job that has no node. With `elseHere`, the agent that was asked answers from its local
    /// state if the node is unreachable.
    case jobsNode(elseHere: Bool)
    /// By the node that the request names.
    ///
    /// With `elseHere`, the agent that was asked answers if that node is unreachable.
    case namedNode(elseHere: Bool)
}

/// The permission required to call a method.
package enum MethodRight: Sendable, Equatable {
    /// Users with at least this role; a node counts as having the `read` role.
    case user(UserRight)
    /// Agents only, with the certificate of a node.
    case node
    /// Callers that have not enrolled yet, such as new machines and invitees, which may call only these methods.
    case newcomer
}

/// The resource that a method concerns, which determines its authorization checks beyond the role.
package enum MethodScope: Sendable, Equatable {
    case cluster
    case node
    /// A node that the calling user owns, or any node for `admin`.
    case ownNode
    case anyJob
    /// A job that the caller owns, or any job for `admin`.
    case ownJob
    /// The caller's own resources, such as secrets and files; an administrator can list and remove any user's secrets.
    case own
    /// A job's output.
    ///
    /// It is not in the replicated state, so the only nodes that may request it are the job's node and voters.
    case output
    /// The node that calls.
    case caller
    /// A job that is assigned to the calling node.
    case heldJob
    /// A checkpoint's encrypted files, which are useless without the job's key.
    case sealedCopy
    /// An instruction from the leader, which is accepted only from voters.
    case byVoters
    /// The request wraps Raft messages, commands or another call, each of which is authorized separately.
    case content
}

/// Whether a user's call changes the cluster, and how it is audited.
package enum MethodEffect: Sendable, Equatable {
    /// A read, which is not audited.
    case read
    /// An operation that the leader executes; its commands are audited as the user's.
    case write
    /// An operation that the leader audits ("Asked to VERB SUBJECT.") and forwards to the node that executes it.
    case forwarded(verb: String)
}

/// Whether a call is unary or streaming.
package enum MethodFlow: Sendable, Equatable {
    /// One request and one reply.
    case once
    /// One request and any number of replies.
    case replies
    /// Streams in both directions, routed by the first request.
    ///
    /// Every hop must support protocol version 2.
    case bothWays
}

/// The class of traffic on a connection between two agents.
///
/// Separate connections avoid head-of-line blocking: a long log must not delay Raft, and a checkpoint must delay
/// neither.
package enum MethodLane: Sendable, Hashable, CaseIterable {
    /// The agents' own requests.
    case cluster
    /// Requests that are forwarded for users.
    case users
    /// Copies of checkpoints.
    case copies
    /// Live migrations, whose jobs are frozen meanwhile.
    case migrations
}

/// The job or node that a request concerns.
package struct MethodSubject: Sendable, Equatable {
    /// A node's name, or a job's name or id; empty when the request names none.
    package var name: String

    package init(_ name: String) { self.name = name }
}
