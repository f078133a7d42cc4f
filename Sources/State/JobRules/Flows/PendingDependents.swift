import JobModel
import StateCore

/// A work list of jobs that need an update because the current command has ended jobs that they depend on.
///
/// Each update of a dependent visits all of its dependencies, and one command may end all of them. To avoid quadratic
/// time, the ended jobs are collected, and the dependent with the fewest dependencies is updated first. A job with many
/// dependencies is then updated only once.
struct PendingDependents {
    private struct Key: Comparable {
        let dependencyCount: Int
        let sortKey: JobSortKey

        static func < (left: Self, right: Self) -> Bool {
            (left.dependencyCount, left.sortKey) < (right.dependencyCount, right.sortKey)
        }
    }

    private var endedJobs = SortedMap<Key, [JobID]>()

    fileprivate mutating func add(_ ended: JobID, for dependent: JobRecord) {
        endedJobs.update(Key(dependencyCount: dependent.flow?.awaited?.count ?? 0, sortKey: dependent.sortKey)) {
            jobs in
            if jobs == nil { jobs = [] }
            jobs?.append(ended)
        }
    }

    fileprivate mutating func popFirst() -> (dependent: JobID, ended: Set<JobID>)? {
        guard let (key, jobs) = endedJobs.first(where: { _ in true }) else { return nil }
        endedJobs[key] = nil
        return (key.sortKey.id, Set(jobs))
    }
}

extension JobTable {
    /// Queues an update of the dependents of a job that has ended, or of its task with the name `task`.
    mutating func noteEnd(
        of job: JobRecord,
        task: String? = nil,
        for pending: inout PendingDependents,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        // In older state formats, update the dependents immediately. Earlier releases record one history entry for each
        // ended job, and all replicas must give the entries the same numbers.
        guard cluster.has(.extendedDependencies) else {
            return updateDependents(of: job, task: task, at: time, in: cluster, into: &acceptance)
        }
        for dependent in jobs(in: .after(task ?? job.specification.name)) { pending.add(job.id, for: dependent) }
    }

    /// Updates the next pending dependent; false when there is none.
    mutating func updateNext(
        of pending: inout PendingDependents,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) -> Bool {
        guard let (id, ended) = pending.popFirst() else { return false }
        guard let dependent = records[id], !dependent.state.isFinal, let before = dependent.flow?.awaited else {
            return true
        }
        var awaited = before
        for position in before.indices where !before[position].isMet && ended.contains(before[position].job) {
            if let job = records[before[position].job] { try? awaited[position].update(from: job) }
        }
        guard awaited != before else { return true }
        var change = JobChange(dependent, at: time, in: cluster)
        change.record.flow?.awaited = awaited
        change.evaluateDependencies()
        store(change, into: &acceptance)
        return true
    }
}
