package import JobModel

extension NodeRecord {
    /// Whether data set copies on this node count as replicas.
    ///
    /// The node must be live, and not draining, user-owned or autoscaled.
    package var keepsReplicas: Bool { state.isLive && !isDraining && owner == nil && machineRank == nil }
}

extension ClusterState {
    /// A usable data set version whose only replica is on this node, if there is one.
    package func datasetHeldOnly(by holder: NodeID) -> DatasetVersionID? {
        for dataset in datasets.all {
            for version in dataset.versions where version.isUsable && version.holders.contains(holder) {
                if !version.holders.contains(where: { $0 != holder && node($0)?.keepsReplicas == true }) {
                    return version.id
                }
            }
        }
        return nil
    }

    /// Refuses a departure that would lose a data set, unless it is forced.
    func requireDatasetCopies(before departure: NodeDeparture) throws(Refusal) {
        guard !departure.abandonsCheckpoints, let id = datasetHeldOnly(by: departure.node) else { return }
        throw Refusal(
            .conflict,
            "Node \(departure.node) has the only replica of data set \(id). Drain the node and wait until `godwit "
                + "dataset show \(id)` names another holder, or abandon the data with --force."
        )
    }
}
