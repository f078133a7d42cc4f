package import ClusterState
package import JobModel
package import Logging
import Replication

package import struct Containers.PreparedImage
package import class Containers.WritePermit

/// The interface through which a ``JobHook`` or a ``FeatureDriver`` reads and acts on its job.
///
/// It gives no access to other jobs or to the node's services. A hook or driver receives the services that it needs
/// when it is created.
@NodeActor package struct RunContext {
    private let runner: JobRunner

    init(_ runner: JobRunner) { self.runner = runner }

    // MARK: The node

    /// The node that the job is on.
    package var node: NodeID { runner.node }
    /// The wall clock.
    package var now: @Sendable () -> Timestamp { runner.now }
    /// The agent's log.
    package var logger: Logger { runner.logger }
    /// Whether the node's lease lets it run jobs now.
    package var hasLease: Bool { runner.fence.mayRun }
    /// Whether the agent is about to exit; the job keeps running.
    package var isAgentStopping: Bool { runner.controller.isStopping }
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

    /// Whether this container is on the node, and has not exited.
    package func runs(_ key: ContainerKey) -> Bool { container?.key == key && isRunning }
    /// The plan of a new container, before any hook has completed it.
    package func plan(_ record: JobRecord, _ key: ContainerKey) async -> ContainerPlan {
        await runner.plan(record, key)
    }
    func stop(_ key: ContainerKey, grace: Duration) { runner.stop(key, grace: grace) }
    /// Calls the hooks' `update` again, although the record has not changed.
    func reconcile() async { await runner.controller.reconcile([runner.job]) }
    func addProgress(_ fraction: Double, to record: JobRecord) { runner.addProgress(fraction, to: record) }
    /// The permit under which a run's output is written outside the node.
    package func writePermit(for key: ContainerKey) -> WritePermit { runner.writePermit(for: key) }

    /// Calls `abandon` if the job is cancelled while the output of its ended container is being stored.
    package func onAbandonedOutput(_ abandon: @escaping @Sendable () -> Void) { container?.abandonOutput = abandon }

    // MARK: Runs without a container

    /// Adds the job's environment, image and input files to a plan, as for a container.
    package func fetchInputs(into plan: inout ContainerPlan, of record: JobRecord) async throws {
        let hooks: [any JobHook] = [
            EnvironmentHook(decrypt: runner.controller.decryptedSpecification), ImageHook(host: runner.host),
            FilesHook(host: runner.host),
        ]
        for hook in hooks { try await hook.prestart(&plan, of: record, in: self) }
    }

    /// Fetches and unpacks only the image of a plan.
    package func image(for plan: ContainerPlan) async throws -> PreparedImage? {
        try await runner.host.image(for: plan)
    }
    /// Frees the memory, GPUs and disk that the node has set aside for the job.
    package func releaseResources() { runner.claim = nil }
    /// Calls `abort` when the job is being stopped, and at once if it already is.
    package func onAbort(_ abort: @escaping @Sendable () -> Void) async { await runner.onAbort { _ in abort() } }
    /// Waits for the time that separates two attempts of a step.
    package func waitBeforeRetry() async { try? await Task.sleep(for: runner.settings.stopRetry) }

    // MARK: The replicated state

    /// The state, which is never older than one that the job has seen before.
    package var newestState: ClusterState { get async { await runner.newestState } }

    /// The job's record, while this incarnation of it is on this node.
    package func currentRecord(of key: ContainerKey) async -> JobRecord? {
        await runner.controller.currentRecord(of: key)
    }

    /// Calls `changed` after each change of the job's record, until the current operation ends.
    package func onRecordChange(_ changed: @escaping @Sendable (JobRecord?) -> Void) {
        runner.operation?.recordChanged = changed
    }

    /// Proposes commands until they are durable; no outcome means that the agent is stopping.
    @discardableResult
    package func report(_ commands: [Command]) async -> [Outcome] { await runner.report(commands) }
    /// Adds an event to the job's history.
    package func recordEvent(_ event: JobEvent) async { await runner.recordEvent(event) }
    /// Reports something that speaks against the job's result, and returns whether the job may run on.
    @discardableResult
    package func reportDoubt(_ doubt: Doubt) async -> Bool { await runner.reportDoubt(doubt) }
    /// Leaves a note with the job; what may make its result wrong is a doubt instead.
    func warnAboutFiles(_ text: String) async { await runner.warnAboutFiles(text) }
    func recordFileRollback(_ sentence: String) async { await runner.recordFileRollback(sentence) }
}
