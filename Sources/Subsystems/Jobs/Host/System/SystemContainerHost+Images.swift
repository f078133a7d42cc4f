package import JobModel
import ClusterState
package import Containers
import LinuxSystem
import Logging

// Which image a job runs from, and which ones may go.
extension SystemContainerHost {
    /// Refuses a job that its security context forbids before anything is fetched.
    package func image(for plan: ContainerPlan) async throws -> PreparedImage? {
        try plan.securityContext?.check(plan.specification)
        guard let image = plan.image else { return try await prepareImage(plan) }
        // It comes from the task before in the block. A task that can be checkpointed needs its own note.
        if !plan.specification.reusesContainer { nodeFiles.pin(image.pin, of: plan.key.job, isStored: image.size > .zero) }
        return image
    }

    /// The image of a checkpoint, which alone fits to it.
    func prepareImage(_ plan: ContainerPlan, pinned: PinnedImage) async throws -> PreparedImage {
        let access = await supplier.imageAccess(of: plan.key.job)
        let image = try await images.prepare(
            plan.specification.image,
            pinned: pinned,
            under: plan.securityContext,
            access: access
        )
        nodeFiles.pin(pinned.completed(by: image.pin), of: plan.key.job, isStored: image.size > .zero)
        return image
    }

    /// The image that the job had at its first start, so that a registry is asked once and all iterations run the same
    /// program, as do the tasks of an array on this node.
    func prepareImage(_ plan: ContainerPlan) async throws -> PreparedImage {
        let owner = plan.array ?? plan.key.job
        let access = await supplier.imageAccess(of: plan.key.job)
        if let known = jobImages.image(of: plan.key.job) ?? jobImages.image(of: owner),
            let image = await images.image(known.key)
        {
            // The rules may have changed since then.
            if access.denial != nil || access.needsSignature { return try await prepareImage(plan, pinned: known) }
            nodeFiles.pin(known, of: plan.key.job, isStored: image.size > .zero)
            return image
        }
        let image = try await images.prepare(plan.specification.image, under: plan.securityContext, access: access)
        for job in [plan.key.job, owner] { nodeFiles.pin(image.pin, of: job, isStored: image.size > .zero) }
        if image.size > .zero { await collectImages() }
        return image
    }

    /// Jobs that keep an image in the cache.
    package func jobsWithImages() -> [JobID] { Array(jobImages.jobs) }

    /// Releases the images of jobs that have ended, and shrinks the cache to its limit.
    package func releaseImages(of jobs: [JobID]) async {
        // On a node that was cut off, the container of an ended job may still run.
        for job in Set(jobs).subtracting(jobsWithContainers) {
            do { try jobImages.forget(job) } catch {
                logger.warning("image.release.failed", metadata: ["job": "\(job)", "error": "\(error)"])
            }
        }
        await collectImages()
    }

    /// Removes images that no job can need any more, when all together are too large.
    func collectImages() async {
        // On a small disk, the cache must not take the space that jobs need.
        let free = (try? FileSystem.space(at: runtime.configuration.stateFolder))?.available
        do {
            // One that was prepared in this moment is not noted yet.
            let removed = try await images.collectGarbage(
                limit: min(cacheLimit, free ?? cacheLimit),
                keeping: jobImages.all,
                sparing: .seconds(60)
            )
            for key in removed { logger.info("image.removed", metadata: ["image": "\(key)"]) }
        } catch { logger.warning("image.removal.failed", metadata: ["error": "\(error)"]) }
    }
}
