package import ClusterModel

// What the settings of sites mean for nodes.

extension ClusterState {
    /// The sites of the nodes that have not left.
    package var knownSites: Set<SiteID> { Set(nodes.lazy.filter { $0.state != .left }.map(\.site)) }
}
