package import JobModel

// Queries about arrays and schedules.
extension ClusterState {
    /// The array tasks that may start now but have no record yet, in order.
    ///
    /// A task gets its record when a command first names it.
    package func upcomingTasks(of array: JobID, limit: Int) -> [JobID] {
        jobTable.upcomingTasks(of: array, limit: limit)
    }

    /// The record that an array task would get if it has no record yet; nil for any other ID.
    package func implicitTask(_ id: JobID) -> JobRecord? { jobTable.implicitTask(id) }

    /// The array or workflow whose deadline a job shares, or else the job itself.
    package func deadlineOwner(of job: JobRecord) -> JobRecord { jobTable.deadlineOwner(of: job) }

    /// An ended task rebuilt from its array's summary, with its state and exit but no times; nil for any other ID.
    package func endedTask(_ id: JobID) -> JobRecord? {
        guard let (parent, index) = id.parentAndIndex, let array = job(parent),
            let task = try? array.task(at: array.position(ofTask: index))
        else { return nil }
        return task.id == id && task.state.isFinal ? task : nil
    }

    /// The leader's commands for the schedules that are due.
    ///
    /// `zone` looks up a time zone in the leader's local files.
    package func dueRuns(at now: Timestamp, zone: (String) -> ZoneRules? = { _ in nil }) -> [Command] {
        jobTable.dueRuns(at: now, in: context, zone: zone).map(Command.flow)
    }

    /// The job templates of a schedule that depend on no other step, and so can start as soon as a run begins.
    package func initialTemplates(of schedule: JobRecord) -> [JobRecord] {
        jobTable.templates(of: schedule).filter { !$0.role.isTemplate || $0.mayQueueChildren }
    }
}
