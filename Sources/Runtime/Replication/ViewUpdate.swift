package import ClusterState
import JobModel
package import Raft

/// An update of a view: the part of the cluster state that the leader sends to a node without the log.
package struct ViewUpdate: Sendable, Codable {
    /// The log index that this update reflects.
    package internal(set) var index: UInt64
    var term: UInt64
    var leader: UInt64
    var voters: [UInt64]
    /// The other members of the Raft group; nil from a leader of 0.5.0.
    var standbys: [UInt64]?
    package var changes: ViewChanges

    /// Creates an update, where `group` is the leader's own Raft status.
    package init(_ changes: ViewChanges, at index: LogIndex, of group: ReplicaStatus) {
        self.changes = changes
        self.index = index
        term = group.term.rawValue
        leader = group.member.rawValue
        voters = Set(group.membership.voters + group.membership.outgoingVoters).map(\.rawValue).sorted()
        standbys = group.membership.learners.map(\.rawValue)
    }

    /// The member IDs of the voters and the standbys.
    package var fullReplicas: [UInt64] { voters + (standbys ?? []) }
}

extension Replica {
    /// The state and the Raft status at the same log index; nil unless this member leads.
    package var leadersState: (state: ClusterState, status: ReplicaStatus)? {
        leadingTerm != nil && !isClosed && haltReason == nil ? (state, status) : nil
    }
}
