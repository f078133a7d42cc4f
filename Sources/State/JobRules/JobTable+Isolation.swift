package import JobModel
package import StateCore

extension JobTable {
    /// Turns on container isolation for the selected jobs that have never been placed.
    ///
    /// A job that would be left with only a loopback interface gets a network address, if `mayHaveAddress` allows it.
    ///
    /// This includes schedules, arrays, services and functions, whose future jobs inherit the change. A job that has
    /// run is left unchanged, because a checkpoint cannot be restored into different namespaces.
    package mutating func isolateUnstartedJobs(
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance,
        addressing mayHaveAddress: (JobRecord) -> Bool,
        where isSelected: (JobRecord) -> Bool
    ) {
        for record in jobs(in: .live)
        where record.node == nil && record.assignment == nil && record.checkpoints.catalog.isEmpty
            && record.role.hasOwnLifecycle && record.memberIDs.isEmpty
            && !record.specification.execution.isExternallyManaged && isSelected(record)
        {
            var change = JobChange(record, at: time, in: cluster)
            change.record.specification.container.isIsolated = true
            if mayHaveAddress(record), change.record.specification.hasOnlyLoopback {
                change.record.specification.network = JobSpecification.Network()
            }
            if !record.specification.isIsolated, record.parent == nil {
                change.emit(.isolated(change.record.specification))
            }
            store(change, into: &acceptance)
        }
        acceptance.changed.sort()
    }
}
