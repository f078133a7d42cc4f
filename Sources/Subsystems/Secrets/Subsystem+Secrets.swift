import AgentMessages
package import SubsystemCore
package import JobModel
import ControlMessages
package import Logging
import Methods
import Peers
package import Storage
import Transport

extension Subsystem {
    /// Stores secrets, environments and checkpoint keys so that only voters can decrypt them, and serves them to nodes.
    package static func secrets(
        _ keeper: SecretManager,
        store: any StateStoring,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let service = SealingService(secretManager: keeper, store: store, logger: logger)
        return Subsystem(
            "secrets",
            routes: [
                Route(.sealingKey) { request, call in
                    try await keeper.registerKey(request, from: call.request.callingNode())
                    return WireSealingKeyReply()
                },
                Route(.jobEnvironment) { try await keeper.jobEnvironmentReply($0, of: $1.request.callingNode()) },
                Route(.checkpointKey) { try await keeper.checkpointKeyReply($0, of: $1.request.callingNode()) },
                Route(.jobSecrets) { try await keeper.jobSecretsReply($0, of: $1.request.callingNode()) },
                Route(.secretSet) { try await keeper.set($0, $1, at: now()) },
                Route(.secretRemove) { try await keeper.remove($0, $1, at: now()) },
                Route(.secretList, keeper.list),
                Route(streaming: .clusterBackup) { try await keeper.backUp($0, $1, at: now()) },
            ],
            controllers: [EncryptionController(keys: keeper.keys)],
            services: [service],
            problems: { await service.problems().map { Problem(Reason(.secretsProblem), message: $0) } }
        )
    }
}

// These calls are never forwarded, so the caller is always the peer of the connection.

extension Method<WireSealingKeyRequest, WireSealingKeyReply> {
    /// Sends the leader the caller's public key, for which the cluster's keys are encrypted.
    static let sealingKey = Self(
        .sealingKey,
        routing: .local,
        permission: .node,
        on: .caller,
        lane: .cluster,
        lineage: .field(\.lineage)
    )
}

extension Method<WireJobEnvironmentRequest, WireJobEnvironmentReply> {
    /// The values of the environment of a job that the caller runs.
    static let jobEnvironment = Self(
        .jobEnvironment,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lane: .cluster,
        lineage: .field(\.lineage)
    )
}

extension Method<WireCheckpointKeyRequest, WireCheckpointKeyReply> {
    /// A key of the checkpoints of a job that the caller runs.
    static let checkpointKey = Self(
        .checkpointKey,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lane: .cluster,
        lineage: .field(\.lineage)
    )
}

extension Method<WireJobSecretsRequest, WireJobSecretsReply> {
    /// The user secrets of a job that the caller runs.
    static let jobSecrets = Self(
        .jobSecrets,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lane: .cluster,
        lineage: .field(\.lineage)
    )
}
