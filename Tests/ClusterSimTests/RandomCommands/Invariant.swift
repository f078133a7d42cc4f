import ClusterState
import JobModel

/// What one accepted command has done.
final class Transition {
    /// A class, because copying a record for each rule would take longer than the command.
    final class Job {
        let old: JobRecord?
        let new: JobRecord

        init(old: JobRecord?, new: JobRecord) {
            self.old = old
            self.new = new
        }
    }

    let before: ClusterState
    let state: ClusterState
    let acceptance: Acceptance
    /// The jobs that the command has changed, and those that it might have had to change.
    let jobs: [Job]

    init(from before: ClusterState, to state: ClusterState, _ acceptance: Acceptance) {
        self.before = before
        self.state = state
        self.acceptance = acceptance
        var ids = state.changedJobs(since: before)
        for id in ids where before.job(id)?.state != state.job(id)?.state {
            ids += state.jobs(in: .children(of: id)).map(\.id)
        }
        if !acceptance.changedNodes.isEmpty || before.datasets != state.datasets || before.volumes != state.volumes {
            ids += state.activeJobs.map(\.id)
        }
        jobs = Set(ids).sorted().compactMap(state.job).map { Job(old: before.job($0.id), new: $0) }
    }
}

/// A rule that holds after every command; ``all`` lists them.
struct Invariant: Sendable {
    /// Nil if the rule holds.
    let violation: @Sendable (Transition) -> String?

    static func cluster(_ rule: String, _ holds: @escaping @Sendable (Transition) -> Bool) -> Self {
        Self { holds($0) ? nil : rule }
    }

    static func job(_ rule: String, _ holds: @escaping @Sendable (JobRecord, ClusterState) -> Bool) -> Self {
        Self { step in step.jobs.first { !holds($0.new, step.state) }.map { "\(rule): \($0.new.summary)" } }
    }

    /// A rule about a job's record before and after a command.
    static func change(_ rule: String, _ holds: @escaping @Sendable (JobRecord, JobRecord) -> Bool) -> Self {
        Self { step in
            step.jobs.first { job in job.old.map { !holds($0, job.new) } ?? false }.map { "\(rule): \($0.new.summary)" }
        }
    }

    static func checkpoint(_ rule: String, _ holds: @escaping @Sendable (CatalogEntry, ClusterState) -> Bool) -> Self {
        // The files of a gang's checkpoints belong to its members.
        job(rule) { job, state in job.role.isGang || job.checkpoints.catalog.allSatisfy { holds($0, state) } }
    }
}

extension JobRecord {
    var summary: String { "\(id) (\(specification.name)) is \(state.rawValue). \(message)" }
}
