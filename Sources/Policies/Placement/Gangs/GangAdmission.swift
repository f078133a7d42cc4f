import JobModel
import ClusterState
import Elasticity
import Queueing

/// Admission control for the deadlines of gangs (multi-node jobs) and of other jobs with a declared run time.
///
/// It simulates the queue with the new job, assuming that jobs without a time limit never end. A deadline is admitted
/// only if it is met with a safety margin, and no admitted job that is still waiting becomes late.
struct GangAdmission {
    let state: ClusterState
    let suspects: Set<NodeID>
    let now: Timestamp

    /// The verdict on a gang that is not submitted yet.
    func verdict(on submission: Submission) -> AdmissionSummary {
        var after = state
        var admitted = submission
        admitted.admission = AdmissionSummary(verdict: .feasible, reason: "")
        // Use a placeholder name, because a dry run may have a name that is taken, and the submission would fail.
        admitted.specification.name = "(candidate)"
        _ = after.apply(.job(.submit(admitted)))
        let job = submission.specification
        let deadline = JobRecord(submission).deadline ?? now
        var summary = AdmissionSummary(verdict: .infeasible, reason: "", deadline: deadline)
        summary.required = VCPUCount(job.resources.cpus.rawValue * Double(job.memberCount))
        guard waitingAdmittedJobs.count < SchedulingPass.bookingLimit else {
            summary.reason =
                "\(SchedulingPass.bookingLimit) admitted deadlines already wait for nodes. Try again later."
            return summary
        }
        var simulation = Placement.ScalingSimulation(after, suspects: suspects, now: now)
        let startedMachines = simulation.startMachines()
        guard let projection = simulation.projection(ofJob: submission.id),
            projection.start < now.seconds + QueueEntry.unknownDuration / 4
        else {
            summary.reason = Self.unknownWaitMessage(of: job)
            return summary
        }
        let end = Timestamp(seconds: projection.end)
        let plan = "It runs for \((job.declaredRunTime ?? .zero).text), and ends by \(end.secondsText)"
        summary.predictedEnd = end
        if !simulation.endsSafely(projection.end, before: deadline) {
            let needed = Duration.seconds(
                saturating: MachineInventory.withSafetyMargin(projection.end - now.seconds).rounded(.up)
            )
            summary.reason = "\(plan). With a margin for its start it needs a deadline of at least \(needed.text)."
        } else if admittedJob(delayedIn: after, among: waitingAdmittedJobs) != nil {
            summary.reason = Self.conflictMessage
        } else {
            let machines = startedMachines.compactMap { machine in
                projection.lastUse[machine].map { (machine, $0 - now.seconds) }
            }
            summary.verdict = machines.isEmpty ? .feasible : .feasibleAfterScaling
            summary.available = summary.required
            summary.reason = plan + (machines.isEmpty ? "." : " with \(simulation.inventory.costSummary(machines)).")
        }
        return summary
    }

    private static func unknownWaitMessage(of job: JobSpecification) -> String {
        if !job.resources.licences.isEmpty { return "It is not known when its licences and nodes will be free for it." }
        if job.gang != nil { return "It is not known when enough nodes will be free for it." }
        if job.resources.gpus > 0 { return unknownGPUWaitMessage }
        return "Its start cannot be guaranteed: with `objective.runTime` it waits for vCPUs of its own, and jobs "
            + "without a time limit may never free theirs. To share vCPUs with them instead, declare "
            + "`objective.cpuTime`, or give only the deadline."
    }

    static let unknownGPUWaitMessage = "It is not known when a node and its GPUs will be free for it."

    /// The message for a deadline that is refused because it would delay a job with an admitted deadline.
    static let conflictMessage = "The admitted deadline of a waiting job needs the capacity that it would take."

    /// Whether a new job, started on `node` or left waiting, would endanger a waiting gang's admitted deadline.
    func isGangDelayed(by submission: Submission, on node: NodeID?) -> Bool {
        let gangs = waitingAdmittedJobs.filter(\.specification.hasFixedCPUs)
        guard !gangs.isEmpty else { return false }
        var after = state
        _ = after.apply(.job(.submit(submission)))
        if let node { _ = after.apply(.job(.assign(job: submission.id, node: node, reason: "", time: now))) }
        return admittedJob(delayedIn: after, among: gangs) != nil
    }

    var waitingAdmittedJobs: [JobRecord] {
        [JobGroup.waitingDeadline, .interrupted].flatMap { group in
            state.jobs(in: group).filter {
                $0.hasAdmittedDeadline && $0.role.hasOwnAdmission && $0.deadline ?? now > now
            }
        }
    }

    private func admittedJob(delayedIn updated: ClusterState, among admittedJobs: [JobRecord]) -> JobRecord? {
        guard !admittedJobs.isEmpty else { return nil }
        var before = Placement.ScalingSimulation(state, suspects: suspects, now: now)
        var after = Placement.ScalingSimulation(updated, suspects: suspects, now: now)
        _ = before.startMachines()
        _ = after.startMachines()
        return admittedJobs.first { job in
            guard let deadline = job.deadline, let previous = before.projection(ofJob: job.id),
                previous.start < deadline.seconds
            else {
                return false
            }
            guard let projection = after.projection(ofJob: job.id) else { return true }
            return projection.start > previous.start + 0.001 && !after.endsSafely(projection.end, before: deadline)
        }
    }
}
