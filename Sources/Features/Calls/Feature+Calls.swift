package import FeatureCore
import JobModel
import Jobs

extension Feature {
    /// Runs the calls of functions on this node, in containers or in warm services.
    package static func calls(_ agent: FeatureContext) -> Feature {
        var feature = Feature()
        guard let host = agent.host.abilities.files else { return feature }
        feature.hooks = [CallHook(host: host, results: CallResults(files: agent.files, nodeFiles: host.nodeFiles))]
        feature.drivers[.warmCall] = WarmCallDriver(files: agent.files, nodeFiles: host.nodeFiles)
        return feature
    }
}
