package import JobModel
package import ClusterState
import QoS
package import ResourceSamples

/// A step in the life cycle of a job's containers, like a task runner hook in Nomad.
///
/// A hook implements only the stages that it needs. It receives the node's services when it is created, and reaches its
/// job through a ``RunContext``. An agent may crash between any two calls, so each stage must be safe to repeat.
@NodeActor package protocol JobHook: Sendable {
    /// Whether the job needs this hook; the answer must not change while the job has a container.
    ///
    /// Every hook is called for a job whose record is gone, and for each ``cleanup(_:in:)``.
    func applies(to record: JobRecord) -> Bool
    /// Completes the plan of a new container, but not of a restored one; an error fails the start.
    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws
    /// Called once the container runs here, after a start, restore, migration or re-attachment by a restarted agent.
    ///
    /// `start` is the time of a start or restore that is about to be reported, or nil if the state already has it.
    /// `record` was read before the container was created.
    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: RunContext) async
    /// Called when the job's record may have changed, even during an operation or without a container on this node.
    func update(_ record: JobRecord, in context: RunContext)
    /// Called when the container has ended and its files still exist.
    ///
    /// The returned commands are written to the log just before the exit.
    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command]
    /// Called before the container is removed, once its exit is durable or its start has failed.
    ///
    /// The hooks run in reverse order.
    func cleanup(_ key: ContainerKey, in context: RunContext) async
}

extension JobHook {
    /// Applies to every job.
    package func applies(to record: JobRecord) -> Bool { true }
    /// Does nothing.
    package func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {}
    /// Does nothing.
    package func running(
        _ key: ContainerKey,
        of record: JobRecord,
        since start: Timestamp?,
        in context: RunContext
    ) async {}
    /// Does nothing.
    package func update(_ record: JobRecord, in context: RunContext) {}
    /// Reports nothing.
    package func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] { [] }
    /// Does nothing.
    package func cleanup(_ key: ContainerKey, in context: RunContext) async {}
}

extension NodeController {
    /// All hooks, in order.
    ///
    /// `EnvironmentHook` comes first because it needs a leader: if there is no leader, the start is postponed before
    /// anything is downloaded. `GangHook`, which waits for the other members of a multi-node job, comes last.
    func makeStandardHooks() -> [any JobHook] {
        let abilities = host.abilities
        let volumes = VolumeHook(watchQuota: { [weak self] id in self?.watchQuota(of: id) })
        let core: [any JobHook] = [
            EnvironmentHook(decrypt: decryptedSpecification),
            AgentAddressHook(),
            NamesHook(),
            volumes,
            ImageHook(host: host),
            ImageVolumeHook(stateFolder: settings.stateFolder, volumes: volumes),
            ProvenanceHook(),
            FilesHook(host: host),
            ExtraContainersHook(host: abilities.extraContainers, decrypt: decryptedSpecification),
            SubmountHook(host: abilities.submounts, monitor: settings.mounts),
            GPULimitHook(host: abilities.gpus),
            TimeLimitHook(host: host),
            FullDiskHook(stateFolder: settings.stateFolder),
            OutputHook(host: host),
            StepHook(host: abilities.files),
            OOMKillHook(),
            MemoryShortageHook(host: abilities.memoryGrowth),
            MissedDeadlineHook(describeExternalLoad: { [weak self] job in self?.qos.externalLoadText(job) ?? "" }),
            DatabaseHook(host: host),
            HealthHook(host: abilities.instances),
            ProgressHook(host: abilities.progress),
            MountedFilesHook(host: host, checkpointStore: checkpointStore),
        ]
        return core + featureHooks + [GangHook(gangSecret: gangSecret)]
    }
}
