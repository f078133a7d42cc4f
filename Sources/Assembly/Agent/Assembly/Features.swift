import ACMEOrders
import AWSOverflow
import Builds
import Calls
import ClusterState
import CourseRules
import Courses
import Delivery
import DeliveryRules
import FeatureCore
import Functions
import RemoteGPUs
import Scans
import Triggers

extension Feature {
    /// The features of an agent, in the order in which their hooks and checks run and they are assembled.
    static func all(_ agent: FeatureContext) -> [Feature] {
        let lister = TriggerLister(agent)
        return [
            .builds(agent),
            .scans(agent),
            .triggers(lister),
            .delivery(agent, branches: lister),
            .functions(agent, source: lister),
            .calls(agent),
            .awsOverflow(agent),
            .remoteGPUs(agent),
            .courses(agent),
            .acme(agent),
        ]
    }
}

extension StateExtension {
    /// What the features add to the replicated state, which is opened before they are made.
    static let all = Self(combining: [
        .delivery,
        .courses,
    ])
}
