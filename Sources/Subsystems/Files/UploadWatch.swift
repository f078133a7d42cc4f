import JobModel
import ClusterState

/// Finds the jobs whose uploaded files a Raft voter may still have to copy, without scanning all live jobs each time.
struct UploadWatch {
    private static let retryDelay = Duration.seconds(60)

    private var previousState: ClusterState?
    private var failedJobs: Set<JobID> = []
    private var nextRetry: ContinuousClock.Instant?

    /// Returns the jobs whose uploads must be checked.
    ///
    /// The first call returns all jobs with files. Later calls return new jobs, and jobs whose copy failed and is due
    /// for a retry.
    mutating func jobsToCheck(in state: ClusterState, now: ContinuousClock.Instant) -> [JobRecord] {
        defer { previousState = state }
        guard let previousState else { return Array(state.jobs(in: .needingFiles)) }
        var dueJobs: Set<JobID> = []
        if let nextRetry, nextRetry <= now {
            dueJobs = failedJobs
            failedJobs = []
            self.nextRetry = nil
        }
        guard state.count(of: .needingFiles) > 0 else { return [] }
        dueJobs.formUnion(state.changedJobs(since: previousState).filter { previousState.job($0)?.needsFiles != true })
        return dueJobs.sorted().compactMap { state.job($0) }.filter(\.needsFiles)
    }

    /// Schedules these jobs for another check within a minute.
    mutating func retry(_ jobs: [JobID], now: ContinuousClock.Instant) {
        guard !jobs.isEmpty else { return }
        failedJobs.formUnion(jobs)
        nextRetry = nextRetry ?? now + Self.retryDelay
    }
}
