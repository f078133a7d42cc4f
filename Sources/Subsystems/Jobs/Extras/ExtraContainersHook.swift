import ClusterState
import JobModel
import ResourceSamples
import Transport

/// Fetches the images of a job's init containers and sidecars, has them run, and stops them before the job ends.
struct ExtraContainersHook: JobHook {
    /// The most time that the sidecars get after the main container, so that they cannot evade a time limit.
    private static let graceLimit = Duration.seconds(30)

    let host: (any ExtraContainerHost)?
    let decrypt: @Sendable (JobRecord) async throws -> JobSpecification

    func applies(to record: JobRecord) -> Bool { record.specification.hasExtraContainers }

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        let job = record.specification
        guard let host else {
            throw RPCFailure(.conflict, "this node's container runtime cannot run `init` and `sidecars`")
        }
        for extra in job.extraContainers where extra.image != nil {
            let folders: [String]
            do { folders = try await host.fetchImage(ofExtra: plan.describing(extra, of: job)) } catch let error
                where !(error is RPCFailure || error is CancellationError)
            {
                throw RPCFailure(.conflict, "\(extra.title): \(error)")
            }
            guard record.instance != nil, let loss = Self.dataLoss(of: extra, in: job, imageVolumes: folders) else {
                continue
            }
            // A service from before volumes for images keeps running as it did.
            let service = await record.parent.flatMap(context.newestState.service)
            if service?.status.needsImageVolumes == true { throw RPCFailure(.conflict, loss) }
            await context.warnAboutFiles(loss)
        }
    }

    /// Says which data a sidecar would lose at a restart; nil if it has a mount at each `VOLUME` of its image.
    ///
    /// The files of an init container are disposable, since it runs anew at each start.
    nonisolated static func dataLoss(
        of extra: ExtraContainer,
        in job: JobSpecification,
        imageVolumes: [String]
    ) -> String? {
        let folders = job.only(extra).unkeptFolders(among: imageVolumes)
        guard extra.role != .initial, !folders.isEmpty else { return nil }
        // The paths come last, because they are cut off for a job with restricted data.
        return "The image of its \(extra.title) keeps data in a VOLUME, which would be lost at the next restart. Add "
            + "an entry to the sidecar's `volumes`, or `{to: FOLDER, folder: true}` to its `files` if the data is "
            + "disposable, for \(folders.prefix(8).map { $0.prefix(200) }.joined(separator: ", "))."
    }

    func update(_ record: JobRecord, in context: RunContext) {
        guard let host, let status = context.container,
            !status.isRunningExtras, context.isUndisturbed(status.key, record)
        else { return }
        context.container?.isRunningExtras = true
        let supervisor = ExtraContainerSupervisor(key: status.key, host: host, decrypt: decrypt, context: context)
        Task(name: "job.extras") { await supervisor.run(record.specification.extraContainers) }
    }

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        // The exit is reported only afterwards, so a sidecar never writes a volume beside the job's successor.
        guard let job = await context.newestState.job(key.job)?.specification, job.hasExtraContainers else { return [] }
        await host?.stopExtras(beside: key, grace: min(job.stopGrace, Self.graceLimit))
        return []
    }
}

extension ContainerPlan {
    /// The plan of an extra container, from that of its main container.
    func describing(_ extra: ExtraContainer, of job: JobSpecification) -> ContainerPlan {
        var plan = ContainerPlan(
            key: key,
            specification: job.only(extra),
            allocation: 1,
            cpuLimit: nil,
            memoryLimit: memoryLimit,
            isFenced: isFenced,
            securityContext: securityContext
        )
        plan.extraContainer = extra
        plan.sharesUnixUser = sharesUnixUser
        plan.isolation = isolation
        plan.volumes = volumes
        plan.array = array
        return plan
    }
}

extension RunContext {
    /// Whether the container is the job's present one, and is neither frozen nor being stopped.
    func isUndisturbed(_ key: ContainerKey, _ record: JobRecord) -> Bool {
        guard let container, container.key == key, container.exit == nil, !hasOperation else { return false }
        return !container.isPaused && container.leaseExpiredAt == nil && record.node == node
            && record.task == .run(key.incarnation)
    }
}
