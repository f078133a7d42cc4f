package import JobModel

extension ViewSections {
    /// The sections for trust, users, access rules and accounts.
    static let access: [any ViewSection.Type] = [
        TrustSection.self, IssuersSection.self, AccessSection.self, UsersSection.self, SharesSection.self,
    ]
}

/// The trusted CAs, all revocations and the gossip keys.
struct TrustSection: ViewSection {
    static let name = "trust"
    let records: TrustRecords

    init(scope: String, in state: ClusterState) { records = state.trustRecords }

    static func scopes(for node: NodeRecord) -> [String] { [""] }
    static func changedScopes(in delta: StateDelta) -> ViewScopes { .when(delta.differs(\.trustRecords)) }

    static func install(_ values: [Self], in view: inout ClusterState) {
        if let value = values.first { view.trustRecords = value.records }
    }
}

/// The live nodes at which the workers of a site can renew their certificates.
struct IssuersSection: ViewSection {
    static let name = "issuers"
    /// The most issuers of the site itself, and of all other sites.
    private static let limit = 16
    let nodes: [NodeID]

    init(scope: String, in state: ClusterState) {
        let issuers: [NodeRecord] = state.nodes.filter(\.renewsCertificates)
        let local: [NodeID] = issuers.filter { $0.site.rawValue == scope }.map(\.node)
        let remote: [NodeID] = issuers.filter { $0.site.rawValue != scope }.map(\.node)
        nodes = Array(local.prefix(Self.limit)) + Array(remote.prefix(Self.limit))
    }

    static func scopes(for node: NodeRecord) -> [String] { [node.site.rawValue] }

    static func changedScopes(in delta: StateDelta) -> ViewScopes {
        .when(delta.nodes.contains { node in delta.differs { $0.node(node)?.renewsCertificates == true } })
    }
}

extension NodeRecord {
    /// Whether the node is live and has an issuing CA.
    package var renewsCertificates: Bool { state.isLive && isIssuer }
}

extension ClusterState {
    /// The issuers that a worker's view names; empty for any other state.
    package func issuersInView(of node: NodeID) -> [NodeID] {
        guard let site = self.node(node)?.site else { return [] }
        return viewValue(IssuersSection.self, scope: site.rawValue)?.nodes ?? []
    }
}

/// The security settings and allowlists.
///
/// A worker gets the rules of all users, because it also checks paths and lists folders for users without a job there.
struct AccessSection: ViewSection {
    static let name = "access"
    let policy: AccessPolicy

    init(scope: String, in state: ClusterState) { policy = state.access }

    static func scopes(for node: NodeRecord) -> [String] { [""] }
    static func changedScopes(in delta: StateDelta) -> ViewScopes { .when(delta.differs(\.access)) }

    static func install(_ values: [Self], in view: inout ClusterState) {
        if let value = values.first { view.access = value.policy }
    }
}

/// The login providers and the refused users; a worker looks up keys when they are used.
struct UsersSection: ViewSection {
    static let name = "users"
    let users: UserTable

    init(scope: String, in state: ClusterState) {
        users = state.users.forWorkers { state.access.ownerRule(for: $0) != nil }
    }

    static func scopes(for node: NodeRecord) -> [String] { [""] }

    static func changedScopes(in delta: StateDelta) -> ViewScopes {
        .when(delta.differs(\.users.records) || delta.differs(\.users.providers) || delta.differs(\.access))
    }

    static func install(_ values: [Self], in view: inout ClusterState) {
        if let value = values.first { view.users = value.users }
    }
}

/// The accounts and queues in the empty scope, and a node's assigned labels in the scope of its name.
struct SharesSection: ViewSection {
    static let name = "shares"
    let shares: ShareTable

    init?(scope: String, in state: ClusterState) {
        let table: ShareTable? =
            scope.isEmpty
            ? state.shares.withLabels(of: ShareTable())
            : state.shares.onlyLabels(of: NodeID(rawValue: scope))
        guard let table else { return nil }
        shares = table
    }

    static func scopes(for node: NodeRecord) -> [String] { ["", node.node.rawValue] }
    static func changedScopes(in delta: StateDelta) -> ViewScopes { .when(delta.differs(\.shares)) }

    static func install(_ values: [Self], in view: inout ClusterState) {
        if let common = values.first, let own = values.last { view.shares = common.shares.withLabels(of: own.shares) }
    }
}
