import ClusterState
import JobModel
import Logging
import Telemetry

/// Does one kind of work for a ``JobRunner``: a driver, a restore, or one side of a migration.
///
/// A component stores nothing but its runner, so it is created where it is needed.
@NodeActor protocol RunnerComponent: Sendable {
    nonisolated var runner: JobRunner { get }
}

extension RunnerComponent {
    nonisolated var job: JobID { runner.job }
    nonisolated var controller: NodeController { runner.controller }
    nonisolated var node: NodeID { runner.node }
    nonisolated var host: any ContainerHost { runner.host }
    nonisolated var fence: any Fence { runner.fence }
    nonisolated var settings: NodeControllerSettings { runner.settings }
    nonisolated var metrics: AgentMetrics { runner.metrics }
    nonisolated var logger: Logger { runner.logger }
    nonisolated var now: @Sendable () -> Timestamp { runner.now }
    var newestState: ClusterState { get async { await runner.newestState } }

    /// See ``JobRunner/report(_:)``.
    @discardableResult
    func report(_ commands: [Command]) async -> [Outcome] { await runner.report(commands) }

    /// Adds an event to the job's history.
    func recordEvent(_ event: JobEvent) async { await runner.recordEvent(event) }
}
