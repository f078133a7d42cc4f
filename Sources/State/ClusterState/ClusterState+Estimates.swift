package import JobModel

// Collects the evidence from which a job's work is estimated.
extension ClusterState {
    /// The users' completed runs.
    ///
    /// A single node keeps an older state format until it needs a newer one, and has only its job records until then.
    package var runHistory: RunHistory { has(.workEstimates) ? jobTable.runHistory : jobTable.historyOfEndedJobs() }

    /// Whether a job's own deadline is admitted, or the one that it shares with its array or workflow.
    package func isDeadlineAdmitted(of job: JobRecord) -> Bool { jobTable.isDeadlineAdmitted(of: job) }

    /// An estimator with all that is known of a job; for an array, a function or a schedule, of one of its children.
    package func estimator(for job: JobRecord, at now: Timestamp) -> WorkEstimator {
        let parent = job.role.queuesChildren ? job.id : job.sharesParentsEstimate ? job.parent : nil
        var estimator = jobTable.runHistory.estimator(for: job.specification, of: job.submitter, parent: parent)
        var reported: ReportedProgress?
        if job.role.isRunnable {
            estimator.used = RunSample(cpuTime: job.ledger.total, runTime: job.runTime(at: now))
            reported = job.reportedProgress
        } else if job.role.queuesChildren, estimator.siblings.isEmpty, estimator.earlierRuns.isEmpty {
            // Until a child has completed, the most advanced one stands for all.
            let reports = jobs(in: .children(of: job.id)).prefix(16).compactMap(\.reportedProgress)
            reported = reports.max { $0.fraction < $1.fraction }
        }
        if let reported { estimator.use(reported) }
        return estimator
    }
}
