package import JobModel

/// Whether the cluster state still wants user data that is on a node's disk.
///
/// A node deletes data only if the verdict is ``deleted``.
package enum DataVerdict: String, Sendable, Codable {
    case wanted
    /// The state had a record of the data, and has removed it.
    case deleted
    /// The state may never have had a record of the data, so it is kept until an administrator adopts or deletes it.
    case unknown
}

extension ClusterState {
    /// The tolerated clock skew between a node that took a checkpoint and the node that recovered the cluster.
    private static let clockMargin = Duration.seconds(60)

    /// Decides whether a node keeps a checkpoint that is on its disk.
    ///
    /// `wasKnown` says whether this state has ever contained the job. The node must remember that itself, because a
    /// purged job leaves no record.
    package func verdict(
        onCheckpoint generation: CheckpointGeneration,
        of id: JobID,
        taken: Timestamp,
        on node: NodeID,
        wasKnown: Bool
    ) -> DataVerdict {
        guard let job = job(id) else { return wasKnown ? .deleted : .unknown }
        let entry = job.checkpoint(generation)
        if entry?.holders.contains(node) == true { return .wanted }
        // A state recovered after a loss of quorum may lack checkpoints from before the recovery. It then reuses their
        // generation numbers, so a matching number does not prove that this is the same checkpoint.
        let mayBeMissed = recovery.map { taken < $0.time + Self.clockMargin } ?? false
        if let entry, entry.taken == taken || !mayBeMissed {
            if entry.wantedCopies.contains(node) { return .wanted }
            // The holders in a recovered state may be out of date, and this copy may be the last.
            let isHeld = entry.state == .complete && entry.holders.contains { self.node($0)?.state == .active }
            return mayBeMissed && !isHeld && entry.state != .retiring ? .unknown : .deleted
        }
        if job.state.isFinal { return .deleted }
        // A checkpoint that is being taken is on the disk before it is in the catalog.
        if job.checkpoints.open?.generation == generation { return .wanted }
        return mayBeMissed || generation > job.checkpoints.lastGeneration ? .unknown : .deleted
    }
}

extension Reason.Code {
    /// A node keeps data that the state has no record of.
    package static let unknownData = Self(rawValue: "unknownData")
    /// All nodes of a storage with volumes have left.
    package static let volumesStranded = Self(rawValue: "volumesStranded")
    /// Dataset versions lack replicas or are damaged, or a node cannot delete withdrawn files.
    package static let datasetStorage = Self(rawValue: "datasetStorage")
}
