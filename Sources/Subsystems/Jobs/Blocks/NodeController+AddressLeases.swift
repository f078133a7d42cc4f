import ClusterState
import JobModel
import LinuxSystem
import Replication

extension NodeController {
    /// Frees, in the background, the IP addresses leased for array tasks that no task or container uses any more.
    ///
    /// If a task has taken an address meanwhile, the state machine ignores its release. A failed write is retried on
    /// the controller's next tick.
    func releaseIdleAddresses(_ state: ClusterState) {
        guard !isReleasingAddresses else { return }
        let idle = state.idleAddressLeases(on: node).filter { lease in
            runners.values.allSatisfy { $0.isIdle || $0.blockRun?.address != lease.address }
        }
        guard !idle.isEmpty else { return }
        isReleasingAddresses = true
        Task(name: "addresses.release") {
            await bestEffort("release leased addresses") {
                let used = try await host.abilities.network?.containerAddresses() ?? []
                let commands = idle.filter { !used.contains($0.address) }.map { Command.flow(.releaseAddress($0)) }
                if !commands.isEmpty { _ = try await replica.propose(commands) }
            }
            isReleasingAddresses = false
        }
    }
}
