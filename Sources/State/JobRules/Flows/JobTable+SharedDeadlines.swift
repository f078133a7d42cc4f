package import JobModel
import StateCore

// A shared deadline is the deadline of a whole array or workflow, which is called the deadline's *owner*. The tasks and
// steps are ordinary jobs with that deadline. While the deadline is admitted, the scheduler guarantees vCPUs to enough
// of these jobs for the owner to finish in time.

extension JobRecord {
    /// The deadline of a whole array or workflow; nil for other jobs, and for an array under its workflow's deadline.
    package var sharedDeadline: Timestamp? {
        guard specification.objective != nil, let flow, !flow.hasWorkflowDeadline else { return nil }
        return flow.tasks != nil || flow.steps != nil ? objectiveDeadline : nil
    }

    /// The latest admission verdict on ``sharedDeadline``.
    package var sharedVerdict: AdmissionSummary? { flow?.sharedVerdict }

    /// Whether this job's deadline, if it has one, is admitted for its whole array or workflow rather than per job.
    package var sharesDeadline: Bool { flow?.hasWorkflowDeadline == true || !role.hasOwnAdmission }

    /// Whether this task or step has its vCPUs guaranteed for a shared deadline.
    package var isGuaranteed: Bool { flow?.isGuaranteed == true }

    /// The record as it would be with guaranteed vCPUs.
    package var asGuaranteed: JobRecord {
        var copy = self
        copy.flow?.isGuaranteed = true
        return copy
    }

    /// The indexes in which the leader finds the deadlines that it reviews.
    var deadlineGroups: [JobGroup] {
        guard specification.objective != nil, flow != nil else { return [] }
        if sharedDeadline != nil {
            return sharedVerdict?.verdict.isAdmitted == true
                ? [.sharedDeadlines, .admittedSharedDeadlines] : [.sharedDeadlines]
        }
        let isUndecided = admission?.verdict == .bestEffort && admission?.deadline == nil
        let isReady = !isGated && !isOnHold && !specification.awaitsEstimate
        return isUndecided && isReady && !sharesDeadline && !role.returnsResult ? [.undecidedDeadlines] : []
    }

    /// Gives a step or a step's template the deadline of its workflow, if the workflow has a deadline.
    mutating func inheritDeadline(ofWorkflow workflow: JobRecord) {
        guard let frame = workflow.specification.objective?.timeToDeadline else { return }
        specification.setDeadline(
            after: role.isTemplate ? frame : max(.seconds(1), workflow.submitted + frame - submitted)
        )
        flow?.hasWorkflowDeadline = true
    }

    /// Adds a completed task to its array's ``Flow/taskRunTime``.
    mutating func recordRunTime(ofTask task: JobRecord) {
        guard task.isGuaranteed || flow?.taskRunTime != nil, let ended = task.ended else { return }
        // The moving average starts at zero and gives each task a weight of 20 %, so that a single slow task does not
        // make the deadline look infeasible.
        let average = flow?.taskRunTime ?? .zero
        let runTime = task.runTime(at: ended)
        // A task that started without a guarantee may have been slow for lack of CPU, so it may only lower the average.
        guard task.isGuaranteed && task.flow?.startedUnguaranteed != true || runTime < average else { return }
        flow?.taskRunTime = .milliseconds(Int64(saturating: 800 * average.inSeconds + 200 * runTime.inSeconds))
    }
}

extension JobTable {
    /// The array or workflow whose deadline a job shares, or else the job itself.
    package func deadlineOwner(of job: JobRecord) -> JobRecord {
        guard job.sharesDeadline, let parent = job.parent.flatMap({ records[$0] }) else { return job }
        return deadlineOwner(of: parent)
    }

    /// Stores a verdict, unless the deadline has changed since it was judged.
    mutating func recordVerdict(
        _ verdict: AdmissionSummary,
        on id: JobID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let job = records[id], !job.state.isFinal, !job.sharesDeadline,
            let deadline = job.sharedDeadline ?? job.deadline, deadline == verdict.deadline, !job.hasAdmittedDeadline,
            !job.role.isRunnable || !job.isOnHold && !job.specification.awaitsEstimate
        else { throw Refusal(.stale, "The deadline of job \(id) does not await this verdict.") }
        var acceptance = Acceptance()
        store(verdict, on: job, at: time, in: cluster, into: &acceptance)
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    /// Stores a verdict; a new prediction alone adds nothing to the job's history.
    mutating func store(
        _ verdict: AdmissionSummary,
        on job: JobRecord,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        var change = JobChange(job, at: time, in: cluster)
        if job.role.isRunnable {
            change.record.admission = verdict
        } else {
            change.record.flow?.sharedVerdict = verdict
        }
        if job.sharedVerdict?.verdict != verdict.verdict || verdict.verdict == .bestEffort {
            change.emit(.verdict(verdict, wasAdmitted: job.sharedVerdict?.verdict.isAdmitted == true))
        }
        store(change, into: &acceptance)
        if !verdict.verdict.isAdmitted { endGuarantees(under: job.id, at: time, in: cluster, into: &acceptance) }
    }

    /// Ends the guarantees of the tasks and steps that share a job's deadline.
    mutating func endGuarantees(
        under id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for child in Array(jobs(in: .children(of: id))) where child.sharesDeadline {
            var change = JobChange(child, at: time, in: cluster)
            change.record.flow?.isGuaranteed = false
            store(change, into: &acceptance)
            endGuarantees(under: child.id, at: time, in: cluster, into: &acceptance)
        }
    }

    /// Begins and ends guarantees, and skips the jobs that have ended or whose deadline is not admitted any more.
    mutating func setGuarantees(
        granted: [JobID],
        revoked: [JobID],
        at time: Timestamp,
        in cluster: JobContext
    ) -> Acceptance {
        var acceptance = Acceptance()
        for (position, id) in (granted + revoked).enumerated() {
            guard let job = records[id], !job.state.isFinal, job.role.isRunnable, !job.specification.awaitsEstimate,
                deadlineOwner(of: job).sharedVerdict?.verdict.isAdmitted == true
            else { continue }
            var change = JobChange(job, at: time, in: cluster)
            change.record.flow?.isGuaranteed = position < granted.count
            // Up to a second without the guarantee does not distort the task's run time, and is ignored.
            if job.runTime(at: time) > .seconds(1) { change.record.flow?.startedUnguaranteed = true }
            store(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }
}

extension JobEvent {
    fileprivate static func verdict(_ verdict: AdmissionSummary, wasAdmitted: Bool) -> Self {
        switch verdict.verdict {
        case .feasible, .feasibleAfterScaling: .reported(.admitted, verdict.reason)
        case .infeasible: .reported(.deadlineAtRisk, verdict.reason)
        case .bestEffort: .reported(wasAdmitted ? .warned : .queued, verdict.reason)
        }
    }
}
