import AgentConfiguration
import Control
package import FeatureCore
import Jobs

extension Feature {
    /// Lets a job use the GPU of another node.
    package static func remoteGPUs(_ agent: FeatureContext) -> Feature {
        var feature = Feature()
        feature.admissionChecks = [RemoteGPURules(paths: agent.configuration.gpus.remoteProfiles)]
        feature.hooks = [RemoteGPUHook(host: agent.host, firewall: agent.firewall)]
        return feature
    }
}
