package import ControlMessages
package import TLS
package import Transport

/// A ``Method`` without the types of its messages, for those who handle all methods alike.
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
    /// A request as it may be asked twice with the effect of once; nil when twice could do harm.
    package let repeated: @Sendable (RPCRequest) -> RPCRequest?
    /// Whether a request is answered for as long as somebody listens.
    package let isEndless: @Sendable (RPCRequest) -> Bool
}

/// Where in the cluster a method is answered.
package enum MethodPlace: Sendable, Equatable {
    /// By whichever agent is asked.
    case here
    /// By the leader and by nobody else: what changes the cluster.
    case leader
    /// By the leader, so that everybody sees what was changed before; without one by whichever agent is asked, from
    /// what it has.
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
    /// Users whose right satisfies this role; a node has `read`.
    case user(UserRight)
    /// Agents only, with the certificate of a node.
    case node
    /// Machines that were just started and holders of invitations; they may call nothing else.
    case newcomer
}

/// What a method is about, and so what it asks of its caller beside the right.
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
    /// Nothing that the audit would tell.
    case view
    /// An act that the leader carries out; its commands are recorded as the user's.
    case act
    /// An act that the leader records and hands on to the node that must carry it out: "Asked to VERB SUBJECT."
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

/// What a connection between two agents carries.
///
/// Several connections, because a follower that reads a long log for a user must not make Raft wait, and a checkpoint
/// neither of them.
package enum MethodLane: Sendable, Hashable, CaseIterable {
    /// What agents ask for themselves.
    case cluster
    /// What they pass on for users.
    case users
    /// Copies of checkpoints.
    case copies
    /// Jobs that stand still until they have moved.
    case migrations
}

/// What a request is about.
package struct MethodSubject: Sendable, Equatable {
    /// A node's name, or a job's name or id; empty when the request names none.
    package var name: String

    package init(_ name: String) { self.name = name }
}
