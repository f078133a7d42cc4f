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
    /// The container runs here: started, restored, migrated to this node, or adopted from the previous agent.
    ///
    /// `start` is the time of a start or restore, which is reported next; nil when the state has it already.
    /// `record` is from before the container was made.
    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: HookContext) async
    /// The job's record may have changed; also called during an operation, and for jobs without a container here.
    func update(_ record: JobRecord, in context: HookContext)
    /// The container has ended and its files still exist; returns commands that are written just before its exit.
    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: HookContext
    ) async -> [Command]
    /// The exit is durable, or the start has failed; called in reverse order, before the container is removed.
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
    /// The environment comes first: it needs a leader, and without one the start is postponed before any download.
    /// The wait for the other members of a gang comes last.
    func makeStandardHooks() -> [any JobHook] {
        [
            EnvironmentHook(decrypt: unsealed),
            AgentAddressHook(),
            VolumeHook(watchQuota: { [weak self] id in self?.watchQuota(of: id) }),
            ImageHook(host: host),
            ProvenanceHook(),
            FilesHook(host: host),
            GPULimitHook(host: host as? any GPUHost),
            TimeLimitHook(host: host),
            OutputHook(host: host),
            CallHook(host: host as? any CallHost),
            MemoryKillHook(),
            LateEndHook(describeExternalLoad: { [weak self] job in self?.qos.outsideText(job) ?? "" }),
            DatabaseHook(host: host),
            HealthHook(host: host as? any InstanceHost),
            MountedFilesHook(host: host, images: images),
            GangHook(gangSecret: gangSecret),
        ]
    }
}
