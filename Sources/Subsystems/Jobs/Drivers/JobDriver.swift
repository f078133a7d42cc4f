import ClusterState
import JobModel

/// One way of running a job, like a task driver in Nomad.
@NodeActor protocol JobDriver: RunnerComponent {
    /// Starts one run (incarnation) of the job as the runner's current operation, and reports its start and its end.
    ///
    /// An externally managed job outlives the agent and leaves no container to adopt. For such a job this is called in
    /// every state from starting to stopping, and must continue a run that has already begun.
    func start(_ record: JobRecord, _ key: ContainerKey)
}

extension JobRunner {
    /// Chooses the driver of a job.
    func driver(for record: JobRecord) -> any JobDriver {
        switch record.specification.execution {
        case .mirrored: return MirrorDriver(runner: self)
        case .warmCall, .remoteCall: return FeatureDriverAdapter(runner: self)
        case .container:
            guard let block = record.lease ?? record.heldBlock else { return ContainerDriver(runner: self) }
            return BlockTaskDriver(runner: self, block: block.first)
        }
    }

    /// The driver that reports the exit of a container.
    ///
    /// Only a task that this agent started in a block (a batch of leased array tasks) is reported in batches. A task
    /// that was adopted, restored or migrated here is already in the Raft log, so it ends as an ordinary container.
    func driver(ofContainer key: ContainerKey) -> any ContainerBasedDriver {
        guard let blockRun, blockRun.key == key else { return ContainerDriver(runner: self) }
        return BlockTaskDriver(runner: self, block: blockRun.block)
    }
}
