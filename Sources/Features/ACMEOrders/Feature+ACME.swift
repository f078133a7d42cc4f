import ACME
import AgentConfiguration
import ClusterState
import Control
package import FeatureCore
import JobModel
import Secrets
import SubsystemCore

extension Feature {
    /// Orders and renews the certificates of routes with `tls: acme`.
    package static func acme(_ agent: FeatureContext) -> Feature {
        let settings = agent.configuration.acme
        let service = ACMEService(
            settings,
            client: Lego(settings, folder: agent.configuration.folders.runtime + "/acme"),
            replica: agent.replica,
            vault: ACMEService.Vault(
                decrypt: { try await agent.secrets.secret($0, of: .acme) },
                encrypt: { try await agent.secrets.encrypt($0, as: $1, of: .acme, at: agent.now()) }
            ),
            logger: agent.logger,
            now: agent.now
        )
        var feature = Feature()
        feature.assemble = { assembly in
            assembly.serviceHandlers.certificateOrders = { service.plan }
            guard agent.isTrusted else { return }
            assembly.subsystems.append(Subsystem("acme", services: [service]) { await service.problems() })
        }
        return feature
    }
}
