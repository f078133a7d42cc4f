package import JobModel
package import ClusterState

extension NodeRecord {
    /// Whether the node can checkpoint and restore a job.
    package func canCheckpoint(_ specification: JobSpecification) -> Bool {
        (platform == nil || platform?.criu != nil) && hasCheckpointFeature(for: specification)
    }

    func hasCheckpointFeature(for specification: JobSpecification) -> Bool {
        !missingFeatures.contains(specification.checkpointFeature)
    }
}
