package import ClusterState

/// This node's lease, without which it must not run containers because the leader may restart their jobs elsewhere.
package protocol Fence: Sendable {
    /// Whether containers may be started and restored now.
    var mayRun: Bool { get }
    /// Whether the lease has expired, so that running containers must be frozen.
    var hasExpired: Bool { get }
    /// Whether the lease never expires, because no other node could take over the jobs.
    var isUnlimited: Bool { get }
    /// The cluster's size, as the leader reported it with the latest lease.
    var scale: ClusterScale { get }
}

/// The unlimited lease of a node whose jobs no other node could take over.
package struct NoFence: Fence {
    package var mayRun: Bool { true }
    package var hasExpired: Bool { false }
    package var isUnlimited: Bool { true }
    package var scale: ClusterScale { ClusterScale() }
}
