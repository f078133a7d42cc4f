package import ControlMessages
import TLS

extension Method<WireEchoRequest, WireEchoReply> {
    /// Echoes its payload; the cheapest health check.
    package static let echo = Self(.echo, routing: .local, permission: .user(.read))
}

extension Method<WireStatusRequest, WireStatusReply> {
    /// A summary of the cluster's health.
    package static let status = Self(.status, routing: .fullReplica, permission: .user(.read))
}

extension Method<WireClusterMembersRequest, WireClusterMembersReply> {
    /// All nodes as the replicated state, consensus and gossip see them.
    package static let clusterMembers = Self(
        .clusterMembers,
        routing: .fullReplica,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireClusterVotersRequest, WireClusterVotersReply> {
    /// The voters, the leader, and each member's replication progress.
    package static let clusterVoters = Self(
        .clusterVoters,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireClusterEventsRequest, WireClusterEventsReply> {
    /// The cluster's events, oldest first.
    package static let clusterEvents = Self(
        .clusterEvents,
        routing: .fullReplica,
        permission: .user(.read),
        streaming: .serverStream,
        isLongRunning: { $0.follow }
    )
}

extension Method<WireClusterBackupRequest, WireClusterBackupReply> {
    /// The replicated state, with its keys encrypted for the caller.
    package static let clusterBackup = Self(
        .clusterBackup,
        routing: .leader,
        permission: .user(.admin),
        effect: .write,
        streaming: .serverStream
    )
}
