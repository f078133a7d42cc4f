import AgentConfiguration
import Datasets
import SubsystemCore

extension ComponentFactory {
    func backups() -> Subsystem {
        .backups(
            on: base.settings.nodeInfo,
            configuration: dependencies.network.configuration,
            replica: base.replica,
            secrets: secrets,
            link: dependencies.link,
            registry: base.registry,
            logger: base.logger,
            now: base.now
        )
    }
}
