package import ClusterModel

/// The properties of this node that are constant while its agent runs.
package struct LocalNodeInfo: Sendable {
    package var cluster: ClusterID
    package var site: SiteID
    package var node: NodeID
    package var role: NodeRole
    /// The user who owns the node; nil for a member of the cluster.
    package var owner: UserID?
    /// The kernel release, as printed by `uname -r`.
    package var kernel: String
    package var capabilities: [PrerequisiteReport]
    package var startedAt: ContinuousClock.Instant
    /// Checks again the prerequisites that can change while the agent runs, such as free disk space.
    package var recheckPrerequisites: @Sendable () -> [PrerequisiteReport] = { [] }

    /// The prerequisite reports from startup, with new results for those that can change.
    package var currentCapabilities: [PrerequisiteReport] {
        let fresh = recheckPrerequisites()
        return capabilities.map { old in fresh.first { $0.name == old.name } ?? old }
    }

    package init(
        cluster: ClusterID,
        site: SiteID,
        node: NodeID,
        role: NodeRole,
        kernel: String,
        capabilities: [PrerequisiteReport],
        startedAt: ContinuousClock.Instant
    ) {
        self.cluster = cluster
        self.site = site
        self.node = node
        self.role = role
        self.kernel = kernel
        self.capabilities = capabilities
        self.startedAt = startedAt
    }
}
