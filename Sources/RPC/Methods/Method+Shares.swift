package import ControlMessages
import TLS

extension Method<WireSharesShowRequest, WireSharesReply> {
    /// Accounts with their usage, queues and reservations.
    package static let sharesShow = Self(
        .sharesShow,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireAccountSetRequest, WireSharesReply> {
    /// Creates, changes or removes an account, or sets the half-life of fair-share usage.
    package static let accountSet = Self(.accountSet, routing: .leader, permission: .user(.admin))
}

extension Method<WireQueueSetRequest, WireSharesReply> {
    /// Creates, changes or removes a queue.
    package static let queueSet = Self(.queueSet, routing: .leader, permission: .user(.admin))
}

extension Method<WireLicenceSetRequest, WireSharesReply> {
    /// Sets or removes the total of a software licence.
    package static let licenceSet = Self(.licenceSet, routing: .leader, permission: .user(.admin))
}

extension Method<WireQueueReserveRequest, WireSharesReply> {
    /// Creates or ends a reservation of nodes.
    package static let queueReserve = Self(.queueReserve, routing: .leader, permission: .user(.admin))
}

extension Method<WireNodeLabelRequest, WireNodeLabelReply> {
    /// Adds or removes a node's labels.
    package static let nodeLabel = Self(
        .nodeLabel,
        routing: .leader,
        permission: .user(.admin),
        on: .node
    )
}

extension Method<WireJobSteerRequest, WireJobSteerReply> {
    /// Holds, releases, pauses, resumes or updates jobs.
    package static let jobSteer = Self(
        .jobSteer,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        timeout: { _ in .seconds(120) }
    )
}
