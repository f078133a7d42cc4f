/// Whether this node has the right to run containers.
package protocol Fence: Sendable {
    /// Whether containers may be started and restored now.
    var mayRun: Bool { get }
    /// Whether the lease has expired, so that those that run must be frozen.
    var hasExpired: Bool { get }
    /// Whether the right has no end, since nobody else could take the jobs.
    var isUnlimited: Bool { get }
}

/// The fence of a node that nobody else could take the jobs of.
package struct NoFence: Fence {
    package var mayRun: Bool { true }
    package var hasExpired: Bool { false }
    package var isUnlimited: Bool { true }
}
