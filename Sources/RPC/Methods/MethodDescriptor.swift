package import ControlMessages
package import TLS
package import Transport

/// A type-erased ``Method``.
package struct MethodDescriptor: Sendable {
    package let number: WireMethod
    package let routing: MethodRouting
    package let permission: MethodPermission
    package let scope: MethodScope
    package let effect: MethodEffect
    package let streaming: StreamingMode
    package let lane: MethodLane
    /// Whether the method is served only once all nodes run this release.
    package let isNew: Bool
    /// The job or node that a request names.
    package let subject: @Sendable (RPCRequest) -> MethodSubject
    /// The idempotent form of a request; nil if it is not safe to repeat.
    package let idempotentForm: @Sendable (RPCRequest) -> RPCRequest?
    /// Whether a request streams until its caller disconnects.
    package let isLongRunning: @Sendable (RPCRequest) -> Bool
}

/// Where in the cluster a method is answered.
package enum MethodRouting: Sendable, Equatable {
    /// By whichever agent is asked.
    case local
    /// By the agent that is asked if it has the whole state, and otherwise by a voter or standby.
    case fullReplica
    /// Only by the leader; used for writes.
    case leader
    /// By the leader, for an up-to-date read; without a leader, like ``fullReplica``.
    case leaderOrLocal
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
package enum MethodPermission: Sendable, Equatable {
    /// Users with at least this role; a node counts as having the `read` role.
    case user(AccessRole)
    /// Every role, including `call`; the handler decides what that role sees.
    case anyRole
    /// Agents only, with the certificate of a node.
    case node
    /// Callers that have not enrolled yet, such as new machines and invitees, which may call only these methods.
    case unenrolled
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
    case ownResource
    /// A job's output.
    ///
    /// It is not in the replicated state, so the only nodes that may request it are the job's node and voters.
    case jobOutput
    /// The node that calls.
    case caller
    /// A job that is assigned to the calling node.
    case assignedJob
    /// A checkpoint's encrypted files, which are useless without the job's key.
    case encryptedCheckpoint
    /// An instruction from the leader, which is accepted only from voters.
    case votersOnly
    /// The request wraps Raft messages, commands or another call, each of which is authorized separately.
    case wrappedContent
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
package enum StreamingMode: Sendable, Equatable {
    /// One request and one reply.
    case unary
    /// One request and any number of replies.
    case serverStream
    /// Streams in both directions, routed by the first request.
    ///
    /// Every hop must support protocol version 2.
    case bidirectional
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
