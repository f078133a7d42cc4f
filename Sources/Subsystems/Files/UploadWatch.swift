import JobModel
import ClusterState

/// Tells a voter which jobs may have uploads that it lacks, without visiting every live job each time.
struct UploadWatch {
    private static let retryPause = Duration.seconds(60)

    private var seen: ClusterState?
    private var failed: Set<JobID> = []
    private var nextRetry: ContinuousClock.Instant?

    /// Returns the jobs whose uploads must be checked.
    ///
    /// The first call returns all jobs with files. Later calls return new jobs, and failed ones that are due for a
    /// retry.
    mutating func jobsToCheck(in state: ClusterState, now: ContinuousClock.Instant) -> [JobRecord] {
        defer { seen = state }
        guard let seen else { return Array(state.jobs(in: .needingFiles)) }
        var due: Set<JobID> = []
        if let nextRetry, nextRetry <= now {
            due = failed
            failed = []
            self.nextRetry = nil
        }
        guard state.count(of: .needingFiles) > 0 else { return [] }
        due.formUnion(state.changedJobs(since: seen).filter { seen.job($0)?.needsFiles != true })
        return due.sorted().compactMap { state.job($0) }.filter(\.needsFiles)
    }

    /// Schedules these jobs for another check within a minute.
    mutating func retry(_ jobs: [JobID], now: ContinuousClock.Instant) {
        guard !jobs.isEmpty else { return }
        failed.formUnion(jobs)
        nextRetry = nextRetry ?? now + Self.retryPause
    }
}
