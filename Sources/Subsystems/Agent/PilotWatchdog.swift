import AgentConfiguration
import ClusterModel
import Glibc
import Synchronization

/// Ends a pilot's agent when it is cut off from its cluster, since nobody else may be able to cancel its batch job.
final class PilotWatchdog: Sendable {
    private let hasLease = Mutex<(@Sendable () -> Bool)?>(nil)

    /// Begins to watch at once, so that a pilot which never reaches the cluster ends too; nil for other agents.
    init?(_ configuration: MachineConfiguration) {
        guard configuration.allocationEnd != nil else { return nil }
        let timeout = configuration.cutOffTimeout
        Task.detached(name: "pilot.watchdog") { [self] in
            var lastContact = ContinuousClock.now
            while lastContact.duration(to: .now) < timeout {
                try await Task.sleep(for: .seconds(1))
                if hasLease.withLock({ $0 })?() == true { lastContact = .now }
            }
            // Without a lease no container runs, and an orderly stop would wait for the cluster.
            let line = "godwitd: this pilot ends, since it has not reached its cluster for \(timeout.text)\n"
            _ = unsafe write(STDERR_FILENO, line, line.utf8.count)
            _exit(69)
        }
    }

    /// Sets the check for whether the cluster is reachable.
    func observe(_ check: @escaping @Sendable () -> Bool) { hasLease.withLock { $0 = check } }
}
