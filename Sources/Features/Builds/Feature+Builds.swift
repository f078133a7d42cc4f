import AgentConfiguration
package import FeatureCore
import JobModel
import Jobs
import ServiceLifecycle
import SubsystemCore

extension Feature {
    /// Builds images in jobs, and keeps a layer cache for each user.
    package static func builds(_ agent: FeatureContext) -> Feature {
        var feature = Feature()
        guard let host = agent.host.abilities.files else { return feature }
        let settings = agent.configuration.images
        let caches = BuildCaches(stateFolder: agent.configuration.folders.state, limit: settings.buildCacheLimit)
        let hook = BuildHook(
            host: host,
            files: agent.files,
            datasets: agent.datasets,
            secrets: agent.secrets,
            caches: caches,
            siteEnvironment: settings.buildEnvironment.map { text in
                let name = text.prefix { $0 != "=" }
                return .init(name: String(name), value: String(text[name.endIndex...].dropFirst()))
            }
        )
        feature.hooks = [hook]
        feature.copyErasers = [caches]
        let trimmer = CacheTrimmer(caches: caches, host: host)
        feature.assemble = { $0.subsystems.append(Subsystem("builds", services: [trimmer])) }
        return feature
    }
}

/// Deletes old caches also on a node where no build ends.
private struct CacheTrimmer: Service {
    let caches: BuildCaches
    let host: any FileHost

    func run() async {
        await repeatUntilShutdown(every: .seconds(60)) { await caches.trim(hasContainer: host.hasIsolatedContainer) }
    }
}
