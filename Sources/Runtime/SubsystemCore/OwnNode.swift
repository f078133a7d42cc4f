package import ClusterModel

/// What does not change about a node while its agent runs.
package struct OwnNode: Sendable {
    package var cluster: ClusterID
    package var site: SiteID
    package var node: NodeID
    package var role: NodeRole
    /// The user who has brought it; nil for a member of the cluster.
    package var owner: UserID?
    /// As `uname -r` says it.
    package var kernel: String
    package var capabilities: [CapabilityReport]
    package var startedAt: ContinuousClock.Instant

    package init(
        cluster: ClusterID,
        site: SiteID,
        node: NodeID,
        role: NodeRole,
        kernel: String,
        capabilities: [CapabilityReport],
        startedAt: ContinuousClock.Instant
    ) {
        (self.cluster, self.site, self.node, self.role) = (cluster, site, node, role)
        (self.kernel, self.capabilities, self.startedAt) = (kernel, capabilities, startedAt)
    }
}
