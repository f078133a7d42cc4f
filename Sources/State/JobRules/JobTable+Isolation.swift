package import JobModel
package import StateCore

extension JobTable {
    /// Isolates the selected records that no node has worked on, and gives an address to those that may have one.
    ///
    /// Schedules, arrays, services and functions are such records, so their next jobs inherit the change. A job that
    /// has run stays as it is, because a checkpoint cannot be restored into other namespaces.
    package mutating func isolateUnstartedJobs(
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance,
        addressing mayHaveAddress: (JobRecord) -> Bool,
        where isSelected: (JobRecord) -> Bool
    ) {
        for record in jobs(in: .live)
        where record.node == nil && record.assignment == nil && record.catalog.isEmpty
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
