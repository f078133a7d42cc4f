import JobModel
import ClusterState
import QoS

/// Repeats admission control for a job that is already submitted, with the same rules as for a new submission.
struct EstimateAdmission: Sendable {
    private var scheduler = Scheduler()

    /// Whether a job can be checked now: it has been started, or it is ready and waits for its first placement.
    ///
    /// A job that is on hold, is migrating or has a pending request cannot be checked.
    static func canCheck(_ job: JobRecord, at now: Timestamp) -> Bool {
        guard !job.isOnHold, job.request == nil, job.migrations.current == nil else { return false }
        return job.state.mayHaveContainer
            || job.awaitsFirstPlacement && !job.isGated && job.attempts.notBefore ?? now <= now
    }

    /// The verdict on a job's deadline if it had the new estimate.
    mutating func verdict(on update: EstimateUpdate, in state: ClusterState, suspects: Set<NodeID>) -> AdmissionSummary
    {
        let now = update.time
        var admitting = update
        admitting.admission = AdmissionSummary(
            verdict: .feasible,
            reason: "",
            deadline: state.job(update.job)?.deadline
        )
        return verdict(on: update.job, admittedBy: .job(.estimate(admitting)), in: state, suspects: suspects, now: now)
    }

    /// The verdict on the deadline that a job would have after `command` is applied.
    ///
    /// The job's amount of work may be declared or estimated.
    mutating func verdict(
        on id: JobID,
        admittedBy command: Command,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> AdmissionSummary {
        var after = state
        _ = after.apply(command)
        guard let job = after.job(id), let deadline = job.deadline else {
            return AdmissionSummary(verdict: .infeasible, reason: "It has no deadline.")
        }
        guard deadline > now else {
            return AdmissionSummary(verdict: .infeasible, reason: "Its deadline has passed.", deadline: deadline)
        }
        var summary: AdmissionSummary
        if job.state == .queued, job.assignment == nil {
            summary = verdict(onWaiting: job, within: deadline - now, in: state, suspects: suspects, now: now)
        } else {
            summary = Self.verdict(onRunning: job, due: deadline, in: state, now: now)
            if summary.verdict.isAdmitted {
                scheduler.sync(to: state, suspects: suspects, now: now)
                if scheduler.admittedJob(brokenBy: [command]) != nil {
                    let reason = "Another admitted deadline needs the capacity that it would take."
                    summary = AdmissionSummary(verdict: .infeasible, reason: reason)
                }
            }
        }
        summary.deadline = deadline
        return summary
    }

    private static func verdict(
        onRunning job: JobRecord,
        due deadline: Timestamp,
        in state: ClusterState,
        now: Timestamp
    ) -> AdmissionSummary {
        // A job with a declared run time already holds all of its vCPUs, so only the remaining time matters.
        if let timeLeft = job.declaredRunTimeLeft(at: now) {
            let end = now + timeLeft
            let reason = "It is expected to end by \(end.secondsText)."
            return AdmissionSummary(
                verdict: end <= deadline ? .feasible : .infeasible,
                reason: reason,
                predictedEnd: end
            )
        }
        var view = JobView(job, now: now)
        if let pinned = job.resources.pinnedAllocation { view.cpuLimit = min(pinned, view.cpuLimit ?? pinned) }
        return verdict(on: view, node: job.occupiedNodes.last, beside: [], in: state, now: now)
    }

    /// Judges a waiting job as if it were cancelled and submitted again.
    private mutating func verdict(
        onWaiting job: JobRecord,
        within timeLeft: Duration,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> AdmissionSummary {
        var withoutJob = state
        _ = withoutJob.apply(.job(.requestCancel(job: job.id, grace: nil, by: job.submitter, time: now)))
        var specification = job.specification
        specification.setDeadline(after: timeLeft)
        specification.after = []
        specification.extraKeys[JobSpecification.StartKey.hold.rawValue] = nil
        scheduler.sync(to: withoutJob, suspects: suspects, now: now)
        let trial = scheduler.dryRun(of: specification, by: job.submitter, limit: Scheduler.submissionQueueLimit)
        let view = JobView(id: job.id, specification: specification, submitted: now)
        let node = trial.start?.node ?? trial.eventualNode
        let onNode = Self.verdict(on: view, node: node, beside: trial.competingJobs, in: withoutJob, now: now)
        var forecast = SubmissionForecast(onNode, trial)
        forecast.reviseVerdict(for: specification, by: job.submitter, in: withoutJob, suspects: suspects, now: now)
        return forecast.admission
    }

    /// The admission verdict for a job on one node.
    ///
    /// Other jobs' deadlines are ignored unless they are admitted. Otherwise two jobs that await admission could block
    /// each other forever.
    private static func verdict(
        on candidate: JobView,
        node: NodeID?,
        beside competitors: [JobRecord],
        in state: ClusterState,
        now: Timestamp
    ) -> AdmissionSummary {
        guard let record = node.flatMap(state.node) else {
            return AdmissionSummary(verdict: .infeasible, reason: "No node can run it.", deadline: candidate.deadline)
        }
        let placed = state.activeJobs(on: record.node).filter { $0.occupiedNodes.contains(record.node) }
        let others = (placed + competitors).filter { $0.id != candidate.id }.map { job -> JobView in
            var view = JobView(job, now: now)
            view.guarantee = state.guarantee(of: job)
            view.isRunning = job.state.mayHaveContainer
            if job.admission != nil, !job.hasAdmittedDeadline { view.objective = nil }
            return view
        }
        return AdmissionSummary(QoSController().admit(candidate, among: others, capacity: record.vcpus, now: now))
    }
}
