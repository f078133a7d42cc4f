package import ControlMessages
import TLS

extension Method<WireNodeListRequest, WireNodeListReply> {
    /// All nodes.
    package static let nodeList = Self(.nodeList, place: .leaderElseHere, right: .user(.read), repeated: { $0 })
}

extension Method<WireNodeShowRequest, WireNodeShowReply> {
    /// One node and the jobs that it runs.
    package static let nodeShow = Self(
        .nodeShow,
        place: .namedNode(elseHere: true),
        right: .user(.read),
        on: .node,
        subject: { MethodSubject($0.node) },
        repeated: { $0 }
    )
}

extension Method<WireNodeCordonRequest, WireNodeCordonReply> {
    /// Lets a node take no new jobs; those that it has run on.
    package static let nodeCordon = Self(
        .nodeCordon,
        place: .leader,
        right: .user(.submit),
        on: .ownNode,
        repeated: { $0 }
    )
}

extension Method<WireNodeDrainRequest, WireNodeDrainReply> {
    /// Lets a node hand over its jobs; answered when that is decided, not when the last job has left.
    package static let nodeDrain = Self(
        .nodeDrain,
        place: .leader,
        right: .user(.submit),
        on: .ownNode,
        repeated: { $0 }
    )
}

extension Method<WireNodeUndrainRequest, WireNodeUndrainReply> {
    /// Lets a node take jobs again.
    package static let nodeUndrain = Self(
        .nodeUndrain,
        place: .leader,
        right: .user(.submit),
        on: .ownNode,
        repeated: { $0 }
    )
}

extension Method<WireNodeRemoveRequest, WireNodeRemoveReply> {
    /// Takes a node out for good that does not come back.
    package static let nodeRemove = Self(.nodeRemove, place: .leader, right: .user(.submit), on: .ownNode)
}

extension Method<WireNodeLeaveRequest, WireNodeLeaveReply> {
    /// Lets a node leave for good.
    ///
    /// Only its own agent can: it hands over the lead, waits until the others go on without its vote, and ends.
    package static let nodeLeave = Self(
        .nodeLeave,
        place: .namedNode(elseHere: false),
        right: .user(.admin),
        on: .node,
        effect: .handedOn(verb: "take out"),
        subject: { MethodSubject($0.node) },
        timeout: { _ in .seconds(60) }
    )
}
