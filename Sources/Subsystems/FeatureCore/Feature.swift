package import Control
package import JobModel
package import Jobs
package import SubsystemCore

/// What one feature adds to an agent; the core knows a feature only through this value.
package struct Feature: Sendable {
    /// Steps in the life cycle of jobs; they run after the hooks of the core.
    package var hooks: [any JobHook] = []
    /// The drivers of the kinds of jobs that have no container on their node.
    package var drivers: [JobExecution: any FeatureDriver] = [:]
    /// Checks that a job passes before it enters the cluster.
    package var admissionChecks: [any AdmissionCheck] = []
    /// What deletes the feature's copies of data that is withdrawn.
    package var copyErasers: [any CopyEraser] = []
    /// The labels by which the node offers the feature to placement.
    package var nodeLabels: [Label] = []
    /// The feature's data that web pages follow.
    package var pageTopics: [PageTopic] = []
    /// Adds the feature's routes, leader controllers and services, once the parts exist that need the values above.
    package var assemble: @Sendable (inout FeatureAssembly) -> Void = { _ in }

    /// A feature that adds nothing.
    package init() {}
}

/// The parts of an agent that are made from the hooks, drivers and checks of all features.
package struct FeatureAssembly: Sendable {
    package let controller: NodeController
    package let submissions: Submissions
    /// What the handlers of services ask other parts; a feature may replace an entry.
    package var serviceHandlers = ServiceHandlerDependencies()
    /// The subsystems of the features so far.
    package var subsystems: [Subsystem] = []

    package init(controller: NodeController, submissions: Submissions) {
        self.controller = controller
        self.submissions = submissions
    }
}
