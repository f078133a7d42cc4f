package import ClusterModel

// The restrictions on *owned nodes*, which belong to a user and are not trusted by the cluster.
extension NodeRecord {
    fileprivate static let uplinkPrefix = "via "

    /// The agent that an owned node stays connected to, and is reached through; nil for other nodes.
    package var uplink: NodeID? {
        owner == nil ? nil : NodeID(rawValue: String(address.dropFirst(Self.uplinkPrefix.count)))
    }
}

extension NodeRegistration {
    /// The registration restricted for an owned node, which has no address and provides no services that need trust.
    package func owned(by owner: NodeOwner, through uplink: NodeID) -> NodeRegistration {
        var owned = self
        owned.owner = owner
        owned.address = NodeRecord.uplinkPrefix + uplink.rawValue
        owned.role = .worker
        owned.network = nil
        let forbiddenKeys = [NodeRecord.issuerLabel.key, NodeRecord.ingressLabel.key, NodeFeature.labelKey]
        // Checkpoints that are not portable are restored as root, so a forged one could take over another node. An
        // owned node therefore always reports that it lacks the feature.
        let missing = NodeFeature.labels(missing: Set(NodeFeature.missing(by: labels) + [.checkpoints]))
        owned.labels = (labels.filter { !forbiddenKeys.contains($0.key) } + missing).sorted { $0.key < $1.key }
        return owned
    }

    /// Whether the registration has the restrictions of ``owned(by:through:)``, and the node's name matches its owner.
    package var isProperlyOwned: Bool {
        guard let owner, owner.user == node.owner, let uplink = NodeRecord(self).uplink else { return false }
        return isDNSLabel(uplink.rawValue) && uplink != node && self == owned(by: owner, through: uplink)
    }
}
