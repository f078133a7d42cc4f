import ClusterState
import JobModel

extension JobSpecification {
    /// Whether this specification describes the same job as `stored`, which has the same idempotency key.
    ///
    /// Fields that admission fills in, or that `job update` changes, are ignored. Encrypted values are compared by
    /// `JobSecrets`.
    func isRetry(of stored: JobSpecification) -> Bool {
        var job = withoutValues()
        job.scheduling = stored.scheduling
        job.allowedSites = stored.allowedSites
        // Ignore the deadline: a date or time of day is stored as the time remaining, which shrinks with each attempt.
        job.copyDeadlineAndWork(from: stored)
        job.array?.atOnce = stored.array?.atOnce
        job.resources.memory = resources.memory ?? stored.resources.memory
        job.resources.copyGPUChoice(from: stored.resources)
        job.isFollowed = stored.isFollowed
        job.container.isIsolated = stored.container.isIsolated
        if job.hasOnlyLoopback, stored.network == Network() { job.network = stored.network }
        // A client names the dataset and the build job while the image is built, and the version afterwards.
        if let name = stored.awaitedImage, name == imageDataset?.name,
            after.dropLast(awaitedImage == nil ? 0 : 1) == stored.after.dropLast()
        {
            job.image = stored.image
            job.after = stored.after
        }
        for (index, mount) in zip(volumes.indices, stored.volumes) {
            job.volumes[index].nodes = mount.nodes
        }
        return job == stored.withoutValues()
    }

    /// The dataset of an image that the job's last dependency may be building.
    var awaitedImage: DatasetID? { !after.isEmpty && imageDataset?.number == nil ? imageDataset?.name : nil }
}
