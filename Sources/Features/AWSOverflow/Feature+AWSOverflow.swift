import Calls
package import FeatureCore
import JobModel
import Jobs
import SubsystemCore

extension Feature {
    /// Runs the calls of functions in AWS Lambda or AWS Batch when they would be late in the cluster.
    package static func awsOverflow(_ agent: FeatureContext) -> Feature {
        var feature = Feature()
        let leader = agent.isTrusted ? [Subsystem.overflow(replica: agent.replica, now: agent.now)] : []
        feature.assemble = { $0.subsystems += leader }
        guard let host = agent.host.abilities.files else { return feature }
        let relay = AWSRelay(agent.configuration, cluster: agent.node.cluster)
        let results = CallResults(files: agent.files, nodeFiles: host.nodeFiles)
        feature.drivers[.remoteCall] = RemoteCallDriver(relay: relay, host: host, results: results)
        feature.copyErasers = [relay]
        feature.nodeLabels = relay.offer.map { [$0.label] } ?? []
        // A node that no longer takes calls may still have attempts in AWS.
        guard relay.offer != nil || !relay.keys().isEmpty else { return feature }
        feature.assemble = { assembly in
            let orphans = OrphanCanceller(
                relay: relay,
                nodeFiles: host.nodeFiles,
                controller: assembly.controller,
                logger: agent.logger
            )
            assembly.subsystems += leader + [Subsystem("aws", services: [orphans])]
        }
        return feature
    }
}
