package import JobModel

// Queries about arrays and schedules.
extension ClusterState {
    /// The tasks without a record that may start now, in their order; a command that names one gives it its record.
    package func upcomingTasks(of array: JobID, limit: Int) -> [JobID] {
        jobTable.upcomingTasks(of: array, limit: limit)
    }

    /// The record that a task will get; nil for any other identity.
    package func implicitTask(_ id: JobID) -> JobRecord? { jobTable.implicitTask(id) }

    /// What a leader proposes for the schedules that are due; `zone` reads its own files.
    package func dueRuns(at now: Timestamp, zone: (String) -> ZoneRules? = { _ in nil }) -> [Command] {
        jobTable.dueRuns(at: now, in: context, zone: zone).map(Command.flow)
    }

    /// The templates whose copies can start as soon as a run begins, because they wait for no other step.
    package func initialTemplates(of schedule: JobRecord) -> [JobRecord] {
        jobTable.templates(of: schedule).filter { !$0.role.isTemplate || $0.mayQueueChildren }
    }
}
