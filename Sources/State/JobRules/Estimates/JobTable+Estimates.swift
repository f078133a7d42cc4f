package import JobModel
import StateCore

/// The leader's new estimate of the work of a job with a bare deadline, a deadline that states no amount of work.
package struct EstimateUpdate: Sendable, Codable, Equatable {
    package var job: JobID
    /// The new estimate; with nil, the job is scheduled as if it had no deadline.
    package var estimate: WorkEstimate?
    /// The admission verdict on the deadline, given this estimate; nil keeps the current verdict.
    package var admission: AdmissionSummary?
    /// The entry for the job's history; nil for a minor change.
    package var sentence: String?
    package var time: Timestamp

    package init(job: JobID, estimate: WorkEstimate?, time: Timestamp) {
        self.job = job
        self.estimate = estimate
        self.time = time
    }
}

extension JobRecord {
    /// The deadline that the scheduler plans for; nil while the job's work has yet to be estimated.
    package var plannedDeadline: Timestamp? { specification.awaitsEstimate ? nil : deadline }

    /// Whether this job is an array task or a function call, which uses the estimate of its array or function.
    package var sharesParentsEstimate: Bool { role.isTask || role.returnsResult }
}

extension JobTable {
    /// Builds a run history from the newest 1,000 ended jobs, for a cluster that has not kept a history so far.
    package func historyOfEndedJobs() -> RunHistory {
        var newest: [JobID] = []
        visit(.ended, beyond: nil, newestFirst: true) { job in
            newest.append(job.id)
            return newest.count < 1000
        }
        var history = RunHistory()
        for id in newest.reversed() {
            if let job = records[id] { history.add(job) }
        }
        return history
    }

    /// Whether an update still applies to the job.
    ///
    /// Its verdict must be about the job's current deadline, and it must not remove the estimate of a job whose
    /// deadline is admitted.
    private func isCurrent(_ update: EstimateUpdate, for job: JobRecord) -> Bool {
        guard let admission = update.admission else { return update.estimate != nil || !isDeadlineAdmitted(of: job) }
        return update.estimate != nil && admission.deadline == job.deadline && !job.isOnHold && !job.sharesDeadline
    }

    /// Whether a job's own deadline is admitted, or the one that it shares with its array or workflow.
    package func isDeadlineAdmitted(of job: JobRecord) -> Bool {
        job.hasAdmittedDeadline || deadlineOwner(of: job).sharedVerdict?.verdict.isAdmitted == true
    }

    /// Stores a job's estimate, and copies it to the tasks of an array or the calls of a function.
    mutating func setEstimate(_ update: EstimateUpdate, in cluster: JobContext) throws(Refusal) -> Acceptance {
        guard let job = records[update.job], !job.state.isFinal, job.specification.hasBareDeadline,
            isCurrent(update, for: job)
        else {
            throw Refusal(.stale, "Job \(update.job) has changed since its work was estimated.")
        }
        var change = JobChange(job, at: update.time, in: cluster)
        change.record.specification.estimate = update.estimate
        if let admission = update.admission { change.record.admission = admission }
        if let sentence = update.sentence {
            let kind: Decision.Kind = update.admission?.verdict == .infeasible ? .warned : .admitted
            change.emit(.reported(kind, sentence, reason: Reason(.workEstimated)))
        }
        var acceptance = Acceptance()
        store(change, into: &acceptance)
        for id in job.role.queuesChildren ? children(of: job.id) : [] {
            guard let child = records[id], child.specification.hasBareDeadline else { continue }
            var childChange = JobChange(child, at: update.time, in: cluster)
            childChange.record.specification.estimate = update.estimate
            store(childChange, into: &acceptance)
        }
        acceptance.changed.sort()
        return acceptance
    }
}

extension Reason.Code {
    /// The work of a job with a bare deadline was estimated, or its deadline was checked with the estimate.
    static let workEstimated = Self(rawValue: "workEstimated")
}
