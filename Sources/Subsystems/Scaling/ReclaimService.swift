import SubsystemCore
import ClusterModel
import ClusterState
import Logging
import Replication
import ServiceLifecycle

/// Tells the cluster when the provider announces that it takes this agent's machine back.
struct ReclaimService: Service {
    /// As EC2's documentation advises; the notice comes two minutes before the end.
    private static let period = Duration.seconds(5)

    let dependencies: ScalingDependencies
    let notice: @Sendable () async throws -> Bool

    func run() async throws { await repeatUntilShutdown(every: Self.period) { await reconcile() } }

    private func reconcile() async {
        let node = dependencies.facts.node
        guard let record = await dependencies.replica.state.machines[node], record.reclaimed == nil else { return }
        do {
            guard try await notice() else { return }
            try await dependencies.replica.propose(.machine(.reclaim(node, time: dependencies.now())))
            dependencies.logger.warning("machine.reclaimed")
        } catch {
            dependencies.logger.warning("machine.notice.failed", metadata: ["error": "\(error)"])
        }
    }
}
