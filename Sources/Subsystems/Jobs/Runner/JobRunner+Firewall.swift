import ClusterState
import JobModel
import SubsystemCore
import Transport

extension JobRunner {
    private static let firewallTimeout = Duration.seconds(60)

    /// Waits until this node's firewall drops connections to a workspace or a GPU server; other jobs do not wait.
    ///
    /// The filter is stateless, so a connection that is opened before its rule exists would stay open.
    func awaitFirewall(for job: JobID) async throws {
        guard let placed = await newestState.job(job)?.placedAddress, placed.refusesConnections else { return }
        let began = ContinuousClock.now
        while settings.firewall.closedAddress(of: job)?.address != placed.address {
            let age: Duration = ContinuousClock.now - began
            guard age < Self.firewallTimeout else {
                throw RPCFailure(
                    .conflict,
                    "the firewall of node \(node) had no rule for it after \(Self.firewallTimeout.text); an "
                        + "administrator finds the reason with `godwit status`"
                )
            }
            try await Task.sleep(for: min(.seconds(1), max(.milliseconds(5), age / 10)))
        }
    }
}
