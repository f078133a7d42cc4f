import JobModel

extension ViewSections {
    /// The settings that every worker needs.
    static let cluster: [any ViewSection.Type] = [ClusterSection.self, SitesSection.self]
}

/// The cluster's state version, limits and last recovery.
struct ClusterSection: ViewSection {
    static let name = "cluster"
    let version: Int
    let limits: StateLimits
    let recovery: Recovery?

    init(scope: String, in state: ClusterState) {
        version = state.version
        limits = state.limits
        recovery = state.recovery
    }

    static func scopes(for node: NodeRecord) -> [String] { [""] }
    static func changedScopes(in delta: StateDelta) -> ViewScopes { .when(delta.differs { Self(scope: "", in: $0) }) }

    static func install(_ values: [Self], in view: inout ClusterState) {
        guard let value = values.first else { return }
        view.version = value.version
        view.jobTable.applyViewChanges([], removing: [], limits: value.limits)
        view.recovery = value.recovery
    }
}

/// The settings of sites and of the links between them.
struct SitesSection: ViewSection {
    static let name = "sites"
    let sites: SiteTable

    init(scope: String, in state: ClusterState) { sites = state.sites }

    static func scopes(for node: NodeRecord) -> [String] { [""] }
    static func changedScopes(in delta: StateDelta) -> ViewScopes { .when(delta.differs(\.sites)) }

    static func install(_ values: [Self], in view: inout ClusterState) {
        if let value = values.first { view.sites = value.sites }
    }
}
