/// Whether this node has the right to run containers.
package protocol Fence: Sendable {
    /// Whether containers may be started and restored now.
    var mayRun: Bool { get }
    /// Whether those that run must end now: what was promised to them is over.
    var mustEnd: Bool { get }
    /// Whether the right has no end, since nobody else could take the jobs.
    var isUnlimited: Bool { get }
}

/// The fence of a node that nobody else could take the jobs of.
package struct NoFence: Fence {
    package var mayRun: Bool { true }
    package var mustEnd: Bool { false }
    package var isUnlimited: Bool { true }
}
