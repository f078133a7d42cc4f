package import ClusterState
package import JobModel
import LinuxSystem
package import Replication

extension ClusterState {
    /// Returns the filter for the connections that a node opens on a job's behalf; nil unless the job is isolated.
    ///
    /// `account` is the job's `isolatedAccount`.
    package func connectionRefusal(
        for account: AccountID?,
        on node: NodeID
    ) -> (@Sendable (String, UInt16) -> String?)? {
        guard let account else { return nil }
        return { refusal(ofConnectionTo: $0, port: $1, for: account, on: node, localAddresses: Machine.addresses()) }
    }
}

extension Replica {
    /// Returns the filter for an account's connections on a node that may run none of its jobs.
    package func connectionRefusal(
        for account: AccountID?,
        on node: NodeID
    ) async throws -> (@Sendable (String, UInt16) -> String?)? {
        guard let account, state.isWorkerView else { return state.connectionRefusal(for: account, on: node) }
        let query = ConnectionQuery(account: account)
        let addresses = try await answer(query, for: node)
        return query.completing(state, with: addresses).connectionRefusal(for: account, on: node)
    }
}

extension JobRecord {
    /// The job's account if the job is isolated from other accounts; otherwise nil.
    ///
    /// Connections that a node opens for an isolated job must not reach the containers of other accounts.
    package var isolatedAccount: AccountID? { specification.isIsolated ? shareAccount : nil }
}
