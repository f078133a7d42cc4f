import AgentConfiguration
import ClusterModel
import Glibc
import Synchronization

/// Exits an agent that runs inside a batch allocation (a pilot) when it is cut off from its cluster.
///
/// The agent must end the allocation itself, because a cluster that is cut off may be unable to cancel the batch job.
final class PilotWatchdog: Sendable {
    private let hasLease = Mutex<(@Sendable () -> Bool)?>(nil)

    /// Starts watching immediately, so that a pilot also exits if it never reaches the cluster.
    ///
    /// Returns nil if the agent is not a pilot.
    init?(_ configuration: MachineConfiguration) {
        guard configuration.allocationEnd != nil else { return nil }
        let timeout = configuration.cutOffTimeout
        Task.detached(name: "pilot.watchdog") { [self] in
            var lastContact = ContinuousClock.now
            while lastContact.duration(to: .now) < timeout {
                try await Task.sleep(for: .seconds(1))
                if hasLease.withLock({ $0 })?() == true { lastContact = .now }
            }
            // Exit immediately: no container runs without a lease, and a graceful shutdown would wait for the cluster.
            let line = "godwitd: this pilot exits, because it has not reached its cluster for \(timeout.text)\n"
            _ = unsafe write(STDERR_FILENO, line, line.utf8.count)
            _exit(69)  // EX_UNAVAILABLE
        }
    }

    /// Sets the check for whether the cluster is reachable.
    func observe(_ check: @escaping @Sendable () -> Bool) { hasLease.withLock { $0 = check } }
}
