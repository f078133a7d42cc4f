package import ClusterModel

// The restrictions of nodes that a user owns.
extension NodeRecord {
    fileprivate static let uplinkPrefix = "via "

    /// The agent to which an owned node keeps its link, and through which it is reached; nil for a member.
    package var uplink: NodeID? {
        owner == nil ? nil : NodeID(rawValue: String(address.dropFirst(Self.uplinkPrefix.count)))
    }
}

extension NodeRegistration {
    /// The registration as an owned node may send it: without an address, and without the services that need trust.
    package func owned(by owner: NodeOwner, through uplink: NodeID) -> NodeRegistration {
        var owned = self
        owned.owner = owner
        owned.address = NodeRecord.uplinkPrefix + uplink.rawValue
        owned.role = .worker
        owned.network = nil
        let refused = [NodeRecord.issuerLabel.key, NodeRecord.ingressLabel.key, NodeFeature.labelKey]
        // Other checkpoints than portable ones are restored as root, so none may come from here.
        let missing = NodeFeature.labels(missing: Set(NodeFeature.missing(by: labels) + [.checkpoints]))
        owned.labels = (labels.filter { !refused.contains($0.key) } + missing).sorted { $0.key < $1.key }
        return owned
    }

    /// Whether it is what ``owned(by:through:)`` gives, for the user whose name it has.
    package var isProperlyOwned: Bool {
        guard let owner, owner.user == node.owner, let uplink = NodeRecord(self).uplink else { return false }
        return isLabel(uplink.rawValue) && uplink != node && self == owned(by: owner, through: uplink)
    }
}
