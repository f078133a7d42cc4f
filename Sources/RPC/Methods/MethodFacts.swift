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
    /// The version of the state that all nodes must know; nil when any will do.
    package let since: Int?
    /// The job or node that a request names.
    package let subject: @Sendable (RPCRequest) -> MethodSubject
    /// The idempotent form of a request; nil if it is not safe to repeat.
    package let repeated: @Sendable (RPCRequest) -> RPCRequest?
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
    /// By the node that holds the job that the request names, because what it asks for is only there.
    ///
    /// A job that no node holds is for the leader. `elseHere`: when that node cannot be reached, the agent that was
    /// asked answers from what it has, instead of failing.
    case jobsNode(elseHere: Bool)
    /// By the node that the request names; `elseHere`: when it cannot be reached, by the agent that was asked.
    case namedNode(elseHere: Bool)
}

/// Who may call a method.
package enum MethodRight: Sendable, Equatable {
    /// Users with at least this role; a node has `read`.
    case user(UserRight)
    /// Agents only, with the certificate of a node.
    case node
    /// Machines that were just started and holders of invitations; they may call nothing else.
    case newcomer
}

/// The resource that a method concerns, which determines its authorization checks beyond the role.
package enum MethodScope: Sendable, Equatable {
    case cluster
    case node
    /// An owned node of the caller, or any node for `admin`.
    case ownNode
    case anyJob
    /// A job of the caller, or any for `admin`.
    case ownJob
    /// Secrets and files of the caller; an administrator lists and removes the secrets of others.
    case own
    /// What a job wrote: it is not in the replicated state, so of the nodes only its holder and voters may ask.
    case output
    /// The node that calls.
    case caller
    /// A job that the state gives to the node that calls.
    case heldJob
    /// The files of a checkpoint, which are of no use without the job's key.
    case sealedCopy
    /// An order that only a leader gives, so only voters may ask.
    case byVoters
    /// What the request carries: Raft messages, commands or another call, each judged by itself.
    case content
}

/// What a user's call does to the cluster.
package enum MethodEffect: Sendable, Equatable {
    /// A read, which is not audited.
    case view
    /// An operation that the leader executes; its commands are audited as the user's.
    case act
    /// An operation that the leader audits ("Asked to VERB SUBJECT.") and forwards to the node that executes it.
    case handedOn(verb: String)
}

/// How many messages a call has.
package enum MethodFlow: Sendable, Equatable {
    /// One request and one reply.
    case once
    /// One request and any number of replies.
    case replies
    /// Any number of requests and of replies; the first request decides the place. Takes protocol version 2 on every
    /// hop.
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
