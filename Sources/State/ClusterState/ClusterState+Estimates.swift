package import JobModel

// Collects the data from which a job's CPU time is estimated.
extension ClusterState {
    /// The users' completed runs.
    ///
    /// A single-node cluster keeps an older state format until it needs a newer feature. That format stores no run
    /// history, so the history is then derived from the records of ended jobs.
    package var runHistory: RunHistory { has(.workEstimates) ? jobTable.runHistory : jobTable.historyOfEndedJobs() }

    /// Whether admission has accepted a job's deadline, which may be shared with the job's array or workflow.
    package func isDeadlineAdmitted(of job: JobRecord) -> Bool { jobTable.isDeadlineAdmitted(of: job) }

    /// An estimator that is loaded with the job's history, usage and progress.
    ///
    /// For an array, a function or a schedule, it estimates a single child job.
    package func estimator(for job: JobRecord, at now: Timestamp) -> WorkEstimator {
        let parent = job.role.queuesChildren ? job.id : job.sharesParentsEstimate ? job.parent : nil
        var estimator = jobTable.runHistory.estimator(for: job.specification, of: job.submitter, parent: parent)
        var reported: ReportedProgress?
        if job.role.isRunnable {
            estimator.used = job.runSample(at: now)
            reported = job.progress.reported
        } else if job.role.queuesChildren, estimator.siblings.isEmpty, estimator.earlierRuns.isEmpty {
            // Until a child has completed, use the furthest progress among a sample of the children.
            for child in jobs(in: .children(of: job.id)).prefix(16) {
                guard let report = child.progress.reported, report.fraction > reported?.fraction ?? 0 else { continue }
                reported = report
                estimator.used.parallelism = child.resources.peakUsage?.threads
                estimator.used.idleFraction = child.resources.peakUsage?.idleness?.fraction
            }
        }
        if let reported { estimator.setProgress(reported) }
        return estimator
    }
}
