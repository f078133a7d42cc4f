package import ControlMessages
import TLS

extension Method<WireNodeListRequest, WireNodeListReply> {
    /// All nodes.
    package static let nodeList = Self(
        .nodeList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireNodeShowRequest, WireNodeShowReply> {
    /// One node and the jobs that it runs.
    package static let nodeShow = Self(
        .nodeShow,
        routing: .namedNode(elseHere: true),
        permission: .user(.read),
        on: .node,
        subject: { MethodSubject($0.node) },
        idempotentForm: { $0 }
    )
}

extension Method<WireNodeCordonRequest, WireNodeCordonReply> {
    /// Cordons a node: it gets no new jobs, and its jobs keep running.
    package static let nodeCordon = Self(
        .nodeCordon,
        routing: .leader,
        permission: .user(.submit),
        on: .ownNode,
        idempotentForm: { $0 }
    )
}

extension Method<WireNodeDrainRequest, WireNodeDrainReply> {
    /// Drains a node; replies when the drain has started, not when the last job has left.
    package static let nodeDrain = Self(
        .nodeDrain,
        routing: .leader,
        permission: .user(.submit),
        on: .ownNode,
        idempotentForm: { $0 }
    )
}

extension Method<WireNodeUndrainRequest, WireNodeUndrainReply> {
    /// Lets a node take jobs again.
    package static let nodeUndrain = Self(
        .nodeUndrain,
        routing: .leader,
        permission: .user(.submit),
        on: .ownNode,
        idempotentForm: { $0 }
    )
}

extension Method<WireNodeRemoveRequest, WireNodeRemoveReply> {
    /// Permanently removes a node that will not return.
    package static let nodeRemove = Self(.nodeRemove, routing: .leader, permission: .user(.submit), on: .ownNode)
}

extension Method<WireNodeLeaveRequest, WireNodeLeaveReply> {
    /// Makes a node leave the cluster gracefully.
    ///
    /// Its own agent does this: it transfers leadership, waits until its vote is no longer needed, and exits.
    package static let nodeLeave = Self(
        .nodeLeave,
        routing: .namedNode(elseHere: false),
        permission: .user(.admin),
        on: .node,
        effect: .forwarded(verb: "take out"),
        subject: { MethodSubject($0.node) },
        timeout: { _ in .seconds(60) }
    )
}
