import Control
package import FeatureCore
import Methods
import SubsystemCore
package import Triggers

extension Feature {
    /// Builds the commits of the git branches that services and functions follow.
    package static func delivery(_ agent: FeatureContext, branches: TriggerLister) -> Feature {
        var feature = Feature()
        feature.assemble = { assembly in
            let builds = DeliveryBuilds(
                cluster: agent.node.cluster,
                submissions: assembly.submissions,
                branches: branches
            )
            let service = DeliveryService(builds, replica: agent.replica, hub: agent.hub, now: agent.now)
            assembly.serviceHandlers.deliveries = service
            assembly.subsystems.append(
                Subsystem("delivery", routes: [Route(.gitCommit, builds.commit)], services: [service])
            )
        }
        return feature
    }
}
