package import ClusterState
package import JobModel

/// Data of a feature that a web page loads again when it has changed.
package struct PageTopic: Sendable {
    /// Whether the audit entries after `lastAudit`, or the changes of some jobs, concern what a viewer sees.
    package typealias Test = @Sendable (ClusterState, Viewer, _ lastAudit: UInt64, _ changedJobs: [JobID]) -> Bool

    let name: String
    let hasChanged: Test

    package init(_ name: String, hasChanged: @escaping Test) {
        self.name = name
        self.hasChanged = hasChanged
    }
}
