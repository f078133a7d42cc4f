import Control
import CourseRules
package import FeatureCore
import SubsystemCore

extension Feature {
    /// Answers the `godwit course` commands.
    package static func courses(_ agent: FeatureContext) -> Feature {
        let routes =
            CourseHandler(replica: agent.replica, now: agent.now).routes
            + CourseReportHandler(replica: agent.replica, now: agent.now).routes
        var feature = Feature()
        feature.pageTopics = [PageTopic("courses") { $0.changesCourses(of: $1, after: $2, jobs: $3) }]
        feature.assemble = { $0.subsystems.append(Subsystem("courses", routes: routes)) }
        return feature
    }
}
