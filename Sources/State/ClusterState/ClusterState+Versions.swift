import JobModel

// A cluster is upgraded node by node from the last release, and with its agents stopped from an earlier one.
extension ClusterState {
    /// Whether every node runs this release, so that its new features may be used.
    package var hasNewestFormat: Bool { usableStateVersion >= Self.newestVersion }

    /// Whether the state is from before the last release, and some live node has not registered since the upgrade.
    ///
    /// Agents do nothing else meanwhile, so only the state's own rules know the formats before the last release's.
    package var awaitsMigration: Bool { nodeCount > 0 && version < StateVersion.lastRelease }

    /// Whether a command can name the node that it comes from; a registration that ends a migration may not.
    package var attributesCommands: Bool { StateFeature.attributedCommands.exists(in: usableStateVersion) }

    /// The live nodes that have not registered with a state format.
    package func nodes(before format: Int) -> [NodeRecord] { members.filter { $0.state.isLive && $0.speaks < format } }

    /// Whether the state's current version includes a feature, for the rules that apply or replay a command.
    package func has(_ feature: StateFeature) -> Bool { feature.exists(in: version) }

    /// Why a command must not enter the log yet; nil if every live node would decode and apply it as this release does.
    ///
    /// The proposing agent checks this, because the leader may be too old to decode the command. The version never
    /// falls, so a lagging replica may refuse a safe command, but never accepts an unsafe one.
    package func versionRefusal(to command: Command) -> Refusal? {
        versionRefusal(toVersion: command.content.requiredVersion)
    }

    /// A refusal that names the nodes to upgrade before a version can be used; nil if there are none.
    package func versionRefusal(toVersion needed: Int) -> Refusal? {
        setsOwnVersion || needed <= version ? nil : upgradeNeeded(to: needed)
    }

    /// Whether a command that needs a newer version raises the state's version, which is safe on a single node.
    ///
    /// Earlier releases did this only while there was no node record, and replaying their logs must give the same
    /// state.
    var setsOwnVersion: Bool { isSingleNode && (nodes.isEmpty || version >= StateVersion.firstRaisedWithNode) }

    func upgradeNeeded(to needed: Int) -> Refusal {
        let olderNodes = nodes(before: needed)
        let listedNodes = olderNodes.prefix(5).map { "\($0.node) (\($0.version))" }.joined(separator: ", ")
        let nodeList =
            switch olderNodes.count {
            case 0: "all nodes"
            case 1: "node \(listedNodes)"
            case 2...5: "nodes \(listedNodes)"
            default: "nodes \(listedNodes) and \(olderNodes.count - 5) more"
            }
        return Refusal(
            .conflict,
            "Not every node runs a version of godwitd that knows this; upgrade \(nodeList) first.",
            reason: Reason(.upgradeNeeded, node: olderNodes.first?.node)
        )
    }

    /// Raises the version to the lowest one among the live nodes, after a change of the record `old`.
    mutating func raiseVersion(after old: NodeRecord?, at time: Timestamp, into acceptance: inout Acceptance) {
        let hadViews = has(.workerViews)
        version = max(version, nodeTable.commonVersion ?? version)
        guard !hadViews, has(.workerViews), let old else { return }
        // A new cluster raises its version too when its second node joins, but has only ever run one release.
        let isUpgrade = members.contains { $0.state.isLive && $0.version != old.version }
        if isUpgrade { keepReadsOfMembers(at: time, into: &acceptance) }
    }
}
