import Control
package import FeatureCore
import SubsystemCore

extension Feature {
    /// Answers the `godwit function` commands, and makes a call for each new file or message in `source`.
    package static func functions(_ agent: FeatureContext, source: any TriggerSource) -> Feature {
        let service = FunctionService(
            FunctionDependencies(replica: agent.replica, secrets: agent.secrets, source: source, now: agent.now),
            hub: agent.hub
        )
        var feature = Feature()
        feature.assemble = { assembly in
            let submissions = assembly.submissions
            let functions = FunctionHandler(
                replica: agent.replica,
                submissions: submissions,
                triggers: service,
                deliveries: assembly.serviceHandlers.deliveries,
                now: agent.now
            )
            let calls = CallHandler(
                replica: agent.replica,
                secrets: submissions.secrets,
                lookup: submissions.lookup,
                files: agent.files,
                now: agent.now
            )
            assembly.subsystems.append(Subsystem("functionRequests", routes: functions.routes + calls.routes))
            if agent.isTrusted { assembly.subsystems.append(.functions(service)) }
        }
        return feature
    }
}
