package import ClusterState
import JobModel

/// A way of running jobs without a container on this node, which a feature adds.
@NodeActor package protocol FeatureDriver: Sendable {
    /// Runs one incarnation of a job, reports its start and its end, and then returns.
    ///
    /// It is called again if it returns without an end, and after a restart of the agent. For an externally managed job
    /// that happens in every state from starting to stopping, so it must continue a run that has already begun.
    func run(_ record: JobRecord, _ key: ContainerKey, in context: RunContext) async
}

/// Runs the ``FeatureDriver`` of a job as its runner's operation.
@NodeActor struct FeatureDriverAdapter: JobDriver {
    let runner: JobRunner

    func start(_ record: JobRecord, _ key: ContainerKey) {
        let execution = record.specification.execution
        runner.runOperation(execution.isExternallyManaged ? .mirror : .start) { [self] in
            if let driver = controller.featureDrivers[execution] {
                return await driver.run(record, key, in: runner.context)
            }
            let exit = ContainerExit.notStarted(reason: "node \(node) cannot run this kind of job")
            await report([.job(.exited(job: job, incarnation: key.incarnation, exit: exit, consumed: nil, time: now()))]
            )
        }
    }
}
