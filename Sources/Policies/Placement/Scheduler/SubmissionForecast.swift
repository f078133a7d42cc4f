package import JobModel
package import ClusterState
package import QoS
import Queueing

/// The admission verdict and the expected placement of a job that is being submitted.
///
/// The forecast starts from the verdict for a single node, and adds the wait in the queue. An infeasible deadline may
/// still be admitted with a new machine or with preemption. A deadline is refused if it would make an admitted gang
/// (multi-node job) or array late.
package struct SubmissionForecast: Sendable {
    /// The admission verdict, which is infeasible if a permanent blocker blocks the job.
    ///
    /// If there is a blocker, the verdict's message describes it first.
    package var admission: AdmissionSummary
    package var dryRun: DryRun
    /// Whether the verdict is infeasible for lack of time.
    package private(set) var isLate: Bool
    /// The node on which the job would start, if known.
    package var node: NodeID?

    /// Why the job would wait; set only if the message in `admission.reason` begins with this wait reason.
    package private(set) var blocker: WaitReason?
    /// The text after the blocker in the admission's reason.
    private var reasonSuffix = ""

    /// The admission's reason, worded for a job that is not submitted.
    package var refusalMessage: String { blocker.map { $0.refusalMessage + reasonSuffix } ?? admission.reason }

    /// Whether the job would have to wait.
    package var isWaiting: Bool { dryRun.start == nil }

    /// Starts from the verdict of the node that the job would get, now or after waiting.
    package init(_ admission: AdmissionSummary, _ dryRun: DryRun) {
        self.admission = admission
        self.dryRun = dryRun
        isLate = admission.verdict == .infeasible
        node = dryRun.start?.node
    }

    /// Revises the node's verdict for the job's wait, autoscaling, preemption and other admitted deadlines.
    package mutating func reviseVerdict(
        for job: JobSpecification,
        by user: UserID,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) {
        if let reason = dryRun.reason {
            // A job with a deadline cannot count on a new machine yet: the code below checks whether one would be in
            // time.
            let awaitsMachine = job.plannedObjective == nil && reason.expectsMachine
            markWaiting(because: reason, isTransient: dryRun.eventualNode != nil || awaitsMachine)
        }
        if job.awaitsEstimate {
            let isKnown = state.runHistory.estimator(for: job, of: user).estimate != nil
            let message = isKnown ? WorkEstimate.fairShareMessage : WorkEstimate.pendingMessage
            admission.reason = blocker.map { "\($0.message) \(message)" } ?? message
            admission.deadline = job.objective.map { now + $0.timeToDeadline }
            return
        }
        guard job.objective != nil else {
            if job.type.requiresAllCPUs, blocker == nil {
                admission.reason = "No deadline: each member has fixed vCPUs."
            }
            return
        }
        let gangs = GangAdmission(state: state, suspects: suspects, now: now)
        var submission = Submission(id: JobID(rawValue: "candidate"), specification: job, submitter: user, time: now)
        if admission.verdict.isAdmitted, !job.hasFixedCPUs, blocker?.reason.code == .insufficientGPUs,
            admission.predictedEnd == nil, !preemptForGPUs(submission, gangs)
        {
            let reason = "No GPU is known to be free in time. `objective.runTime` plans by the time on the GPU."
            replaceVerdict(AdmissionSummary(verdict: .infeasible, reason: reason, deadline: admission.deadline))
            isLate = false
        }
        if job.hasFixedCPUs {
            replaceVerdict(gangs.verdict(on: submission))
            // A later deadline does not help a job whose start cannot be predicted.
            if admission.predictedEnd == nil { isLate = false }
            if admission.verdict == .infeasible, !job.type.isCoscheduled { _ = preemptForGPUs(submission, gangs) }
        } else if admission.verdict == .infeasible {
            addMachine(for: job, of: user, in: state, suspects: suspects, now: now)
            if admission.verdict == .infeasible { preemptGangs(for: submission, in: state, suspects: suspects) }
        }
        if isWaiting, !job.hasFixedCPUs, admission.verdict.isAdmitted || blocker?.reason.code == .insufficientLicences {
            let licences = LicenceAdmission(state: state, waitingJobs: gangs.waitingAdmittedJobs, now: now)
            if let refusal = licences.refusal(of: JobRecord(submission), runSeconds: dryRun.runSeconds) {
                replaceVerdict(refusal)
                isLate = refusal.predictedEnd != nil
            }
        }
        submission.admission = admission
        if admission.verdict.isAdmitted, !job.hasFixedCPUs, gangs.isGangDelayed(by: submission, on: dryRun.start?.node)
        {
            replaceVerdict(
                AdmissionSummary(
                    verdict: .infeasible,
                    reason: GangAdmission.conflictMessage,
                    deadline: admission.deadline
                )
            )
        }
        let admittedCount = state.count(of: .admittedArrays) + state.count(of: .admittedSharedDeadlines)
        guard admission.verdict.isAdmitted, admittedCount > 0 else { return }
        var after = state
        _ = after.apply(.job(.submit(submission)))
        guard let array = Placement.array(lateIn: after, since: state, suspects: suspects, now: now) else { return }
        admission.verdict = .infeasible
        admission.predictedEnd = nil
        isLate = true
        blocker = nil
        let name = state.mayDisclose(array, to: JobRecord(submission)) ? "'\(array.specification.name)'" : "another job"
        admission.reason = "The admitted deadline of \(name) needs the vCPUs that it would take."
    }

    /// Replaces the node's verdict; the blocker still comes first in the reason.
    private mutating func replaceVerdict(_ verdict: AdmissionSummary) {
        admission = verdict
        isLate = verdict.verdict == .infeasible
        reasonSuffix = " \(verdict.reason)"
        if let blocker { admission.reason = blocker.message + reasonSuffix }
    }

    /// Admits a GPU job's deadline if preempting best-effort jobs frees enough capacity, and returns whether it did.
    private mutating func preemptForGPUs(_ submission: Submission, _ queue: GangAdmission) -> Bool {
        // Two deadlines must not count on the same preemption.
        guard dryRun.lacksOnlyNodes, queue.waitingAdmittedJobs.isEmpty else { return false }
        var admitted = submission
        admitted.admission = AdmissionSummary(verdict: .feasible, reason: "")
        let record = JobRecord(admitted)
        guard let (node, wait) = RescuePlan.preemption(admitting: record, in: queue.state, suspects: queue.suspects)
        else { return false }
        let reason = "On time on node \(node), after up to \(wait.text) for preempting jobs without a deadline."
        replaceVerdict(AdmissionSummary(verdict: .feasible, reason: reason, deadline: record.deadline))
        return true
    }

    /// Admits a deadline if preempting gangs without deadlines frees enough capacity.
    private mutating func preemptGangs(for submission: Submission, in state: ClusterState, suspects: Set<NodeID>) {
        guard state.count(of: .placedGangs) > 0, dryRun.competingJobs.isEmpty,
            dryRun.start != nil || dryRun.lacksOnlyNodes
        else { return }
        let job = PlacementCandidate(JobRecord(submission), now: submission.time)
        let nodes = NodeView.all(of: state, suspects: suspects, now: submission.time).filter {
            $0.record.node == dryRun.start?.node ?? $0.record.node
        }
        guard let (node, preemption) = GangPreemption.cheapest(for: job, among: nodes, in: state) else { return }
        let reason =
            "On time on node \(node), after up to \(preemption.preemptionDelay.text) for preempting a job on several "
            + "nodes."
        let needed = VCPUCount(job.rate)
        let all = state.node(node)?.vcpus ?? .zero
        replaceVerdict(
            AdmissionSummary(
                verdict: .feasible,
                reason: reason,
                deadline: job.deadline,
                required: needed,
                available: all
            )
        )
    }

    private mutating func addMachine(
        for job: JobSpecification,
        of user: UserID,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) {
        guard dryRun.start != nil || dryRun.lacksOnlyNodes,
            let admissionWithMachine = Placement.admission(
                withMachineFor: PlacementCandidate(
                    id: JobID(rawValue: "candidate"),
                    specification: job,
                    submitter: user,
                    now: now
                ),
                without: admission.predictedEnd,
                in: state,
                suspects: suspects,
                now: now
            )
        else { return }
        admission = admissionWithMachine
        admission.predictedEnd = admissionWithMachine.predictedEnd.map { $0 + (job.estimate?.idleTime ?? .zero) }
        isLate = false
        node = nil
        blocker = nil
        dryRun.start = nil
        dryRun.estimate = nil
    }

    /// Revises the verdict for a job that must wait; `isTransient` means that the blocker clears by itself.
    private mutating func markWaiting(because reason: WaitReason, isTransient: Bool) {
        dryRun.start = nil
        blocker = reason
        reasonSuffix = isTransient && isLate ? " \(admission.reason)" : ""
        defer { admission.reason = reason.message + reasonSuffix }
        admission.predictedEnd = nil
        if !isTransient { admission.verdict = .infeasible }
        if admission.verdict.isAdmitted, dryRun.end == nil,
            [.nodeExclusive, .insufficientNodes].contains(reason.reason.code)
        {
            admission.verdict = .infeasible
            reasonSuffix = " It is not known when a node will be free for it."
        }
        // The node's verdict assumes that the waiting deadline jobs get CPU from now on, but they get none until the
        // exclusive job ends.
        if admission.verdict.isAdmitted, reason.reason.code == .nodeExclusive, !dryRun.competingJobs.isEmpty {
            admission.verdict = .infeasible
            reasonSuffix = " Another admitted deadline waits for that node; try again when that job runs."
            return
        }
        // Nothing shortens the wait for a quota, so even a rough estimate decides.
        if admission.verdict.isAdmitted, reason.reason.code == .quotaReached, dryRun.end == nil,
            let deadline = admission.deadline, dryRun.estimate?.start ?? .infinity > deadline.seconds
        {
            admission.verdict = .infeasible
            reasonSuffix = " It is not expected to start before its deadline."
            return
        }
        guard !isLate, let deadline = admission.deadline, let end = dryRun.end else { return }
        // Do not predict a late end if preemption could still shorten the wait.
        if end <= deadline || dryRun.isHardBlocked { admission.predictedEnd = end }
        guard end > deadline, dryRun.isHardBlocked else { return }
        admission.verdict = .infeasible
        isLate = true
        reasonSuffix = " It would be done \((end - deadline).text) after its deadline."
    }
}

extension AdmissionSummary {
    /// The stored summary of the QoS policy's verdict.
    package init(_ answer: Admission) {
        self.init(
            verdict: Verdict(rawValue: answer.verdict.rawValue) ?? .infeasible,
            reason: answer.reason,
            predictedEnd: answer.predictedEnd,
            deadline: answer.deadline,
            required: answer.required,
            available: answer.available
        )
    }
}
