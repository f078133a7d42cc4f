package import FeatureCore
import Jobs

extension Feature {
    /// Records the known vulnerabilities that a scan job finds in an image.
    package static func scans(_ agent: FeatureContext) -> Feature {
        var feature = Feature()
        if let host = agent.host.abilities.files { feature.hooks = [ScanHook(host: host)] }
        return feature
    }
}
