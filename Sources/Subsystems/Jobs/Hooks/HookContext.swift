import ClusterState
import JobModel
import Logging
import Replication

import class Containers.WritePermit

/// The interface through which a ``JobHook`` reads and acts on its job.
///
/// It gives no access to other jobs or to the node's services. A hook receives the services that it needs when it is
/// created.
@NodeActor package struct HookContext {
    private let runner: JobRunner

    init(_ runner: JobRunner) { self.runner = runner }

    // MARK: The node

    var node: NodeID { runner.node }
    var now: @Sendable () -> Timestamp { runner.now }
    var logger: Logger { runner.logger }
    var hasLease: Bool { runner.fence.mayRun }
    var isAgentStopping: Bool { runner.controller.isStopping }
    var replica: Replica { runner.controller.replica }

    // MARK: The container

    /// The job's container on this node, in which hooks also keep their own state.
    var container: ContainerStatus? {
        get { runner.container }
        nonmutating set { runner.container = newValue }
    }

    var isRunning: Bool { runner.isRunning }
    /// Whether a start, checkpoint, migration or other operation is in progress.
    var hasOperation: Bool { runner.operation != nil }
    var allocatedGPUs: [GPUMonitor.Device] { runner.allocatedGPUs }

    func plan(_ record: JobRecord, _ key: ContainerKey) async -> ContainerPlan { await runner.plan(record, key) }
    func stop(_ key: ContainerKey, grace: Duration) { runner.stop(key, grace: grace) }
    /// Calls the hooks' `update` again, although the record has not changed.
    func reconcile() async { await runner.controller.reconcile([runner.job]) }
    func addProgress(_ fraction: Double, to record: JobRecord) { runner.addProgress(fraction, to: record) }
    func writePermit(for key: ContainerKey) -> WritePermit { runner.writePermit(for: key) }

    // MARK: The replicated state

    var newestState: ClusterState { get async { await runner.newestState } }

    /// Calls `changed` after each change of the job's record, until the current operation ends.
    func onRecordChange(_ changed: @escaping @Sendable (JobRecord?) -> Void) {
        runner.operation?.recordChanged = changed
    }

    @discardableResult
    func report(_ commands: [Command]) async -> [Outcome] { await runner.report(commands) }
    func recordEvent(_ event: JobEvent) async { await runner.recordEvent(event) }
    /// Reports something that speaks against the job's result, and returns whether the job may run on.
    @discardableResult
    func reportDoubt(_ doubt: Doubt) async -> Bool { await runner.reportDoubt(doubt) }
    /// Leaves a note with the job; what may make its result wrong is a doubt instead.
    func warnAboutFiles(_ text: String) async { await runner.warnAboutFiles(text) }
    func recordFileRollback(_ sentence: String) async { await runner.recordFileRollback(sentence) }
}
