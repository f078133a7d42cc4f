import JobModel

// Version checks for rolling upgrades, during which nodes run different releases.
extension ClusterState {
    /// Whether the state's current version includes a feature.
    ///
    /// Use this, not `mayUse`, while applying a command.
    package func has(_ feature: StateFeature) -> Bool { feature.exists(in: version) }

    /// Whether an agent may begin to use a feature: the state has it, or there is no other node to wait for.
    package func mayUse(_ feature: StateFeature) -> Bool { setsOwnVersion || has(feature) }

    /// The command that raises a single-node cluster's version to include a feature; nil if none is needed.
    package func versionRaise(for feature: StateFeature) -> Command? {
        guard setsOwnVersion, !has(feature) else { return nil }
        let raises: [Command] = [.flow(.raiseVersion), .flow(.raiseToVersion11), .flow(.raiseToVersion12)]
        return raises.first { feature.exists(in: $0.requiredVersion) }
    }

    /// Why a command must not enter the log yet; nil if every live node would decode and apply it as this release does.
    ///
    /// The proposing agent checks this, because the leader may be too old to decode the command. The version never
    /// falls, so a lagging replica may refuse a safe command, but never accepts an unsafe one.
    package func versionRefusal(to command: Command) -> Refusal? {
        versionRefusal(toVersion: command.content.safeVersion)
    }

    /// A refusal that names the nodes to upgrade before a version can be used; nil if there are none.
    package func versionRefusal(toVersion needed: Int) -> Refusal? {
        setsOwnVersion || needed <= version ? nil : upgradeNeeded(to: needed)
    }

    /// Whether a command that needs a newer version raises the state's version, which is safe on a single node.
    ///
    /// Earlier releases did this only while there was no node record, and replaying their logs must give the same
    /// state.
    var setsOwnVersion: Bool { isSingleNode && (nodes.isEmpty || version >= StateVersion.initial) }

    /// The version that a node of this release registers with.
    ///
    /// A registration raises the cluster's version. A single node therefore registers an older one, so that earlier
    /// releases can still join, unless a submission has raised its format: its jobs need the newest rules.
    package var versionToRegister: Int {
        isSingleNode && !has(.jobMeasurements) ? max(version, StateVersion.initial) : Self.newestVersion
    }

    func upgradeNeeded(to needed: Int) -> Refusal {
        let olderNodes = members.filter { $0.state.isLive && $0.speaks < needed }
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

    /// Whether all nodes support keeping a job queued while an external problem blocks its restore.
    package var retriesBlockedRestores: Bool { context.retriesBlockedRestores }
}
