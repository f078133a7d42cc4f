import SubsystemCore
import ClusterModel
import ClusterState
import Logging
import Replication
import ServiceLifecycle

/// Tells the cluster when the provider is about to reclaim this agent's machine, as in a spot interruption.
struct ReclaimService: Service {
    /// The polling interval that EC2 recommends for its two-minute interruption notice.
    private static let period = Duration.seconds(5)

    let dependencies: ScalingDependencies
    let hasReclaimNotice: @Sendable () async throws -> Bool

    func run() async throws { await repeatUntilShutdown(every: Self.period) { await reconcile() } }

    private func reconcile() async {
        let node = dependencies.nodeInfo.node
        guard let record = await dependencies.replica.state.machines[node], record.reclaimed == nil else { return }
        do {
            guard try await hasReclaimNotice() else { return }
            try await dependencies.replica.propose(.machine(.reclaim(node, time: dependencies.now())))
            dependencies.logger.warning("machine.reclaimed")
        } catch {
            dependencies.logger.warning("machine.notice.failed", metadata: ["error": "\(error)"])
        }
    }
}
