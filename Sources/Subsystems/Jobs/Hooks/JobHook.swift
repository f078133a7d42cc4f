package import JobModel
package import ClusterState
import QoS
package import ResourceSamples

/// A step in the life cycle of a job's containers, like a task runner hook in Nomad.
///
/// Every job has the same hooks in the same order, and a hook implements only the stages that it needs. It receives the
/// node's services when it is created, and reaches its job through a ``HookContext``. An agent may crash between any
/// two calls, so each stage must be safe to repeat.
@NodeActor package protocol JobHook: Sendable {
    /// Completes the plan of a new container, but not of a restored one; an error fails the start.
    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: HookContext) async throws
    /// Called once the container runs here, after a start, restore, migration or re-attachment by a restarted agent.
    ///
    /// `start` is the time of a start or restore that is about to be reported, or nil if the state already has it.
    /// `record` was read before the container was created.
    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: HookContext) async
    /// Called when the job's record may have changed, even during an operation or without a container on this node.
    func update(_ record: JobRecord, in context: HookContext)
    /// Called when the container has ended and its files still exist.
    ///
    /// The returned commands are written to the log just before the exit.
    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: HookContext
    ) async -> [Command]
    /// Called before the container is removed, once its exit is durable or its start has failed.
    ///
    /// The hooks run in reverse order.
    func cleanup(_ key: ContainerKey, in context: HookContext) async
}

extension JobHook {
    /// Does nothing.
    package func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: HookContext) async throws {}
    /// Does nothing.
    package func running(
        _ key: ContainerKey,
        of record: JobRecord,
        since start: Timestamp?,
        in context: HookContext
    ) async {}
    /// Does nothing.
    package func update(_ record: JobRecord, in context: HookContext) {}
    /// Reports nothing.
    package func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: HookContext
    ) async -> [Command] { [] }
    /// Does nothing.
    package func cleanup(_ key: ContainerKey, in context: HookContext) async {}
}

extension NodeController {
    /// The hooks of every job, in order.
    ///
    /// `EnvironmentHook` comes first because it needs a leader: if there is no leader, the start is postponed before
    /// anything is downloaded. `GangHook`, which waits for the other members of a multi-node job, comes last.
    func makeStandardHooks() -> [any JobHook] {
        let volumes = VolumeHook(watchQuota: { [weak self] id in self?.watchQuota(of: id) })
        return [
            EnvironmentHook(decrypt: decryptedSpecification),
            AgentAddressHook(),
            NamesHook(),
            volumes,
            ImageHook(host: host),
            ImageVolumeHook(stateFolder: settings.stateFolder, volumes: volumes),
            ProvenanceHook(),
            FilesHook(host: host),
            ExtraContainersHook(host: host as? any ExtraContainerHost, decrypt: decryptedSpecification),
            BuildHook(host: host as? SystemContainerHost, decrypt: decryptedSpecification),
            SubmountHook(host: host as? any SubmountHost, monitor: settings.mounts),
            GPULimitHook(host: host as? any GPUHost),
            TimeLimitHook(host: host),
            FullDiskHook(stateFolder: settings.stateFolder),
            OutputHook(host: host),
            ScanHook(host: host as? SystemContainerHost),
            StepHook(host: host as? SystemContainerHost),
            CallHook(host: host as? any CallHost),
            OOMKillHook(),
            MemoryShortageHook(host: host as? any MemoryGrowthHost),
            MissedDeadlineHook(describeExternalLoad: { [weak self] job in self?.qos.externalLoadText(job) ?? "" }),
            DatabaseHook(host: host),
            HealthHook(host: host as? any InstanceHost),
            ProgressHook(host: host as? any ProgressHost),
            MountedFilesHook(host: host, checkpointStore: checkpointStore),
            RemoteGPUHook(host: host, firewall: settings.firewall),
            GangHook(gangSecret: gangSecret),
        ]
    }
}
