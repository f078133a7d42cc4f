package import JobModel
import ClusterState
package import Containers
import LinuxSystem
import Logging

// Choosing, pinning and garbage collecting the images of jobs. A pin records the exact image that a job uses, and keeps
// that image in the cache.
extension SystemContainerHost {
    /// Prepares the job's image, after checking that its security context allows the job.
    package func image(for plan: ContainerPlan) async throws -> PreparedImage? {
        try plan.securityContext?.check(plan.specification)
        guard let image = plan.image else { return try await prepareImage(plan) }
        // The image was inherited from the previous array task. A task that can be checkpointed needs its own pin.
        if !plan.specification.reusesContainer {
            nodeFiles.pin(image.pin, of: plan.key.job, isStored: image.size > .zero)
        }
        return image
    }

    /// The credentials, rules and sources for the job's image.
    func imageAccess(of job: JobID) async -> ImageAccess {
        var access = await supplier.imageAccess(of: job)
        access.dataset?.fetch = { [datasets] in try await datasets.imageLayout(of: job) }
        return access
    }

    /// Prepares exactly the pinned image, as a checkpoint requires.
    func prepareImage(_ plan: ContainerPlan, pinned: PinnedImage) async throws -> PreparedImage {
        let access = await imageAccess(of: plan.key.job)
        let image = try await images.prepare(
            plan.specification.image,
            pinned: pinned,
            under: plan.securityContext,
            access: access
        )
        nodeFiles.pin(pinned.completed(by: image.pin), of: plan.key.job, isStored: image.size > .zero)
        return image
    }

    /// Prepares the image of the job's first start, or resolves it now.
    ///
    /// The registry is thus asked only once, and all iterations of a job run the same image, as do all tasks of an
    /// array on this node.
    func prepareImage(_ plan: ContainerPlan) async throws -> PreparedImage {
        let owner = plan.array ?? plan.key.job
        let access = await imageAccess(of: plan.key.job)
        // The pin of a job with steps may be that of another step. A dataset is pinned in the cluster's state.
        if plan.specification.steps == nil, plan.specification.imageDataset == nil,
            let existingPin = jobImages.image(of: plan.key.job) ?? jobImages.image(of: owner),
            let image = await images.image(existingPin.key)
        {
            // The cluster's image policy may have changed since the image was pinned.
            if access.denial != nil || access.needsSignature {
                return try await prepareImage(plan, pinned: existingPin)
            }
            nodeFiles.pin(existingPin, of: plan.key.job, isStored: image.size > .zero)
            return image
        }
        let wasCached = await images.isCached(access.dataset)
        let image = try await images.prepare(plan.specification.image, under: plan.securityContext, access: access)
        for job in [plan.key.job, owner] { nodeFiles.pin(image.pin, of: job, isStored: image.size > .zero) }
        if image.size > .zero, !wasCached { await collectImages() }
        return image
    }

    /// Jobs that keep an image in the cache.
    package func jobsWithImages() -> [JobID] { Array(jobImages.jobs) }

    /// Releases the images of jobs that have ended, and shrinks the cache to its limit.
    package func releaseImages(of jobs: [JobID]) async {
        // On a node that was cut off, the container of an ended job may still run.
        for job in Set(jobs).subtracting(jobsWithContainers) {
            do { try jobImages.unpin(job) } catch {
                logger.warning("image.release.failed", metadata: ["job": "\(job)", "error": "\(error)"])
            }
        }
        await collectImages()
    }

    /// Removes unpinned images while the cache exceeds its limit.
    func collectImages() async {
        // On a small disk, the cache must not take the space that jobs need.
        let free = (try? FileSystem.space(at: runtime.configuration.stateFolder))?.available
        do {
            // Recent images are spared, because they may not be pinned yet.
            let removed = try await images.collectGarbage(
                limit: min(cacheLimit, free ?? cacheLimit),
                keeping: jobImages.all,
                sparing: .seconds(60)
            )
            for key in removed { logger.info("image.removed", metadata: ["image": "\(key)"]) }
        } catch { logger.warning("image.removal.failed", metadata: ["error": "\(error)"]) }
    }
}
