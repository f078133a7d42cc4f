package import SubsystemCore
package import Certificates
package import ClusterModel
import ClusterState
package import Jobs
package import Logging
import Methods
package import Peers
package import Providers
package import Replication
import ServiceLifecycle

/// What autoscaling needs from the rest of the agent.
package struct ScalingDependencies: Sendable {
    let nodeInfo: LocalNodeInfo
    let replica: Replica
    let link: any PeerLink
    let certifier: Certifier
    let logger: Logger
    let now: @Sendable () -> Timestamp
    /// The providers that this agent can call, by name.
    package var providers: [String: any Provider] = [:]
    /// Where machines may reach this agent, as `HOST:PORT`.
    package var addresses: @Sendable () -> [String] = { [] }
    /// This node's job logs and output, or nil if jobs do not write to disk.
    package var output: OutputFolders?
    /// Returns a check that throws once a job's owner stores too much on this node; nil if there is no limit.
    package var spaceCheck: @Sendable (JobID) async -> (@Sendable () async throws -> Void)? = { _ in nil }
    /// Counts the archived logs of a container against a user's limit.
    package var chargeLogs: @Sendable (ContainerKey, UserID) async throws -> Void = { _, _ in }

    package init(
        nodeInfo: LocalNodeInfo,
        replica: Replica,
        link: any PeerLink,
        certifier: Certifier,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.nodeInfo = nodeInfo
        self.replica = replica
        self.link = link
        self.logger = logger
        self.now = now
        self.certifier = certifier
    }
}

extension Subsystem {
    /// Starts and stops machines.
    ///
    /// `notice` returns whether the provider is about to reclaim this agent's own machine.
    package static func scaling(
        _ dependencies: ScalingDependencies,
        notice: (@Sendable () async throws -> Bool)?
    ) -> Subsystem {
        let shared = ScalingState()
        let calls = ProviderCalls(dependencies)
        let control = ScaleService(dependencies: dependencies, scalingState: shared)
        let operations = ProviderOperationService(dependencies, scalingState: shared)
        return Subsystem(
            "scaling",
            routes: [
                Route(.scaleShow, control.show), Route(.scaleSet, control.set), Route(.scaleAct, control.performAction),
                Route(.providerCall, calls.handleCall),
                Route(streaming: .outputFetch, OutputFetch(dependencies).handleFetch),
                Route(.outputCollect, OutputFetch(dependencies).collect),
            ],
            controllers: [ScalingController(scalingState: shared)],
            services: [operations]
                + (notice.map { [ReclaimService(dependencies: dependencies, hasReclaimNotice: $0)] } ?? [])
        ) {
            // Problems of user-owned classes do not affect the cluster's health.
            await control.problems { $0.owner == nil }.map { Problem(Reason(.autoscalingProblem), message: $0) }
        }
    }
}
