package import AgentMessages
package import ClusterState
import ControlMessages
package import Raft

/// A node's request to renew its lease.
package struct LeaseRequest: Sendable {
    /// The revision of the sites' partition timeouts that the node uses.
    package var confirmedRevision: UInt64
    /// By how much the next request will be delayed.
    package var pause: Duration
    /// The log index up to which the node has the archive and the records; zero if it lacks some.
    package var historyIndex: LogIndex = 0
    /// The node's problems and usage, which it sends only in a large cluster.
    package var report: WireNodeReport?

    package init(confirmedRevision: UInt64 = 0, pause: Duration = .zero) {
        self.confirmedRevision = confirmedRevision
        self.pause = pause
    }
}

/// The leader's answer to a ``LeaseRequest``.
package struct LeaseGrant: Sendable {
    /// The leader's last log index, which a node must have applied before an expired lease is valid again.
    package var index: LogIndex
    package var scale: ClusterScale
    /// The revision of the node's problems that the leader has; zero if it has none.
    package var problemsRevision: UInt64

    package init(index: LogIndex, scale: ClusterScale = ClusterScale(), problemsRevision: UInt64 = 0) {
        self.index = index
        self.scale = scale
        self.problemsRevision = problemsRevision
    }
}
