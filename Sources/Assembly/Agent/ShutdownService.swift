import Jobs
import LinuxSystem
import ServiceLifecycle

/// Checkpoints the node's jobs when the machine shuts down; a mere restart of the agent leaves them running.
///
/// This service is shut down before the agent's other services, because it needs them to take the checkpoints.
struct ShutdownService: Service {
    /// The time that the rest of the agent may take to stop, which is the unit's `TimeoutStopSec`.
    private static let stopTime = Duration.seconds(60)

    /// The connection to systemd; nil if no service manager runs the agent.
    let notifier: ServiceNotifier?
    let controller: NodeController
    let limit: Duration

    func run() async throws {
        try? await gracefulShutdown()
        guard let notifier, limit > .zero, await controller.hasContainers, await notifier.isMachineShuttingDown() else {
            return
        }
        bestEffort("notify systemd of the shutdown") { try notifier.send(.extendTimeout(limit + Self.stopTime)) }
        bestEffort("notify systemd of the shutdown") {
            try notifier.send(.status("takes checkpoints of its jobs before the shutdown"))
        }
        await controller.stopJobsForShutdown(within: limit)
    }
}
