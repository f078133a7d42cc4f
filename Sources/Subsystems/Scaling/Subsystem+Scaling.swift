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

/// What all parts of scaling work with on one agent.
package struct ScalingMeans: Sendable {
    let facts: OwnNode
    let replica: Replica
    let link: any PeerLink
    let certifier: Certifier
    let logger: Logger
    let now: @Sendable () -> Timestamp
    /// What this agent can call, by name.
    package var providers: [String: any Provider] = [:]
    /// Where machines may reach this agent, as `HOST:PORT`.
    package var addresses: @Sendable () -> [String] = { [] }
    /// Nil where jobs write to no disk.
    package var output: OutputFolders?
    /// Gives a check that throws once a job's owner stores too much on this node; nil if there is no limit.
    package var spaceCheck: @Sendable (JobID) async -> (@Sendable () async throws -> Void)? = { _ in nil }
    /// Counts the archived logs of a container against a user's limit.
    package var chargeLogs: @Sendable (ContainerKey, UserID) async throws -> Void = { _, _ in }

    /// Those of an agent that has no providers.
    package init(
        facts: OwnNode,
        replica: Replica,
        link: any PeerLink,
        certifier: Certifier,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.facts = facts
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
    /// `notice` says whether this agent's own machine is taken back.
    package static func scaling(_ means: ScalingMeans, notice: (@Sendable () async throws -> Bool)?) -> Subsystem {
        let endpoint = ScalingEndpoint()
        let calls = ProviderCalls(means)
        let control = ScaleService(means: means, endpoint: endpoint)
        let operations = ProviderOperationService(means, endpoint: endpoint)
        return Subsystem(
            "scaling",
            routes: [
                Route(.scaleShow, control.show), Route(.scaleSet, control.set), Route(.scaleAct, control.act),
                Route(.providerCall, calls.answer),
                Route(streaming: .outputFetch, OutputFetch(means).answer),
                Route(.outputCollect, OutputFetch(means).collect),
            ],
            controllers: [ScalingController(endpoint: endpoint)],
            services: [operations] + (notice.map { [ReclaimService(means: means, notice: $0)] } ?? [])
        ) {
            // What goes wrong at a user's site says nothing about the cluster's health.
            await control.problems { $0.owner == nil }.map { Problem(Reason(.autoscalingProblem), message: $0) }
        }
    }
}
