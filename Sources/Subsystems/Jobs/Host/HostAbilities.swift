/// The optional interfaces of a ``ContainerHost``; each is nil on a host that lacks the ability.
package struct HostAbilities: Sendable {
    /// Checkpoints and restores containers.
    package var checkpoints: (any CheckpointHost)?
    /// Migrates containers while they run.
    package var migration: (any MigrationHost)?
    /// Gives containers their own IP address.
    package var network: (any NetworkHost)?
    /// Takes files and logs out of containers.
    package var files: (any FileHost)?
    /// Rolls the files in mounts and volumes back to a checkpoint.
    package var fileRollback: (any FileRollbackHost)?
    /// Probes and measures the instances of services.
    package var instances: (any InstanceHost)?
    /// Runs jobs in a batch system.
    package var mirroring: Mirroring?
    var extraContainers: (any ExtraContainerHost)?
    var gpus: (any GPUHost)?
    var gpuCheckpoints: (any GPUCheckpointHost)?
    var memoryGrowth: (any MemoryGrowthHost)?
    var processes: (any ProcessHost)?
    var progress: (any ProgressHost)?
    var submounts: (any SubmountHost)?

    /// No ability.
    package init() {}
}
