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

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: HookContext) async throws {
        let job = record.specification
        guard job.hasExtraContainers else { return }
        guard let host else {
            throw RPCFailure(.conflict, "this node's container runtime cannot run `init` and `sidecars`")
        }
        for extra in job.extraContainers where extra.image != nil {
            do { try await host.fetchImage(ofExtra: plan.describing(extra, of: job)) } catch let error
                where !(error is RPCFailure || error is CancellationError)
            {
                throw RPCFailure(.conflict, "\(extra.title): \(error)")
            }
        }
    }

    func update(_ record: JobRecord, in context: HookContext) {
        guard record.specification.hasExtraContainers, let host, let status = context.container,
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
        in context: HookContext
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

extension HookContext {
    /// Whether the container is the job's present one, and is neither frozen nor being stopped.
    func isUndisturbed(_ key: ContainerKey, _ record: JobRecord) -> Bool {
        guard let container, container.key == key, container.exit == nil, !hasOperation else { return false }
        return !container.isPaused && container.leaseExpiredAt == nil && record.node == node
            && record.task == .run(key.incarnation)
    }
}
