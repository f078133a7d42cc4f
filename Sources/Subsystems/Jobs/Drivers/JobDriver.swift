import ClusterState
import JobModel

/// One way of running a job, like a task driver in Nomad.
@NodeActor protocol JobDriver: RunnerComponent {
    /// Whether the job runs in another system, where it outlives this agent without a container to adopt.
    ///
    /// The runner then leaves every state from starting to stopping to ``start(_:_:)``, which must continue a run that
    /// has already begun.
    var runsExternally: Bool { get }

    /// Starts an incarnation as the runner's operation; the driver reports its start and its end.
    func start(_ record: JobRecord, _ key: ContainerKey)
}

extension JobRunner {
    /// Chooses the driver of a job.
    func driver(for record: JobRecord) -> any JobDriver {
        if record.specification.isMirrored { return MirrorDriver(runner: self) }
        if record.specification.isWarm { return WarmCallDriver(runner: self) }
        guard let block = record.lease ?? record.heldBlock else { return ContainerDriver(runner: self) }
        return BlockTaskDriver(runner: self, block: block.first)
    }

    /// The driver that reports the exit of a container.
    ///
    /// A task that was adopted, restored or migrated here is known to the log, so it ends as an ordinary container.
    func driver(ofContainer key: ContainerKey) -> any ContainerBasedDriver {
        guard let blockRun, blockRun.key == key else { return ContainerDriver(runner: self) }
        return BlockTaskDriver(runner: self, block: blockRun.block)
    }
}
