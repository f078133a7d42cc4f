import ClusterModel
import ClusterState
import Logging
import Replication
import SubsystemCore
import Synchronization

/// Holds an agent back until a state from before the last release has reached that release's format.
///
/// The format rises once every node has registered again or is lost, so that is all that agents do meanwhile.
package struct FormatMigration: Sendable {
    private let node: ClusterNode

    package init(of node: ClusterNode) { self.node = node }

    /// Returns when the state needs no migration.
    package func run() async throws {
        guard await node.replica.state.awaitsMigration else { return }
        let losses = LeaderLoop(
            [NodeLossController()],
            leadership: node.leadership,
            replica: node.replica,
            hub: node.hub,
            logger: node.logger
        )
        defer { node.cache.withLock { $0.joinProblem = nil } }
        while case let state = await node.replica.state, state.awaitsMigration {
            let names = state.nodes(before: StateVersion.lastRelease).map(\.node.rawValue)
            let problem =
                "It waits until these nodes run \(productVersion) or are lost: \(names.prefix(20).joined(separator: ", "))"
            if node.cache.withLock({ exchange(&$0.joinProblem, with: problem) }) != problem {
                node.logger.warning("state.migration.waiting", metadata: ["reason": "\(problem)"])
            }
            await node.reconcile()
            await node.registrar.registerInBackground()
            await losses.runAllControllers()
            try await Task.sleep(for: .milliseconds(200))
        }
    }
}
