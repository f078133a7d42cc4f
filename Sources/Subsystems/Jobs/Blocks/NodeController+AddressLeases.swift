import ClusterState
import JobModel
import LinuxSystem
import Replication

extension NodeController {
    /// Frees, in the background, the leased addresses that have neither a task nor a container any more.
    ///
    /// The state ignores the release of a lease that a task has got meanwhile. The next tick repeats a failed write.
    func releaseIdleAddresses(_ state: ClusterState) {
        guard !isReleasingAddresses else { return }
        let idle = state.idleAddressLeases(on: node).filter { lease in
            runners.values.allSatisfy { $0.isIdle || $0.blockRun?.address != lease.address }
        }
        guard !idle.isEmpty else { return }
        isReleasingAddresses = true
        Task(name: "addresses.release") {
            await bestEffort("release leased addresses") {
                let used = try await host.network?.containerAddresses() ?? []
                let commands = idle.filter { !used.contains($0.address) }.map { Command.flow(.releaseAddress($0)) }
                if !commands.isEmpty { _ = try await replica.propose(commands) }
            }
            isReleasingAddresses = false
        }
    }
}
