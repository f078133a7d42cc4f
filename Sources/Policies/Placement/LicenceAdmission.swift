import ClusterState
import JobModel

/// Admission control for the deadline of a job that may have to wait for software licences.
///
/// No job is preempted for a licence. A guarantee therefore assumes that each job ahead keeps its licences until its
/// time limit or admitted deadline, and forever if it has neither.
struct LicenceAdmission {
    let state: ClusterState
    /// The jobs with admitted deadlines that have no node yet.
    let waitingJobs: [JobRecord]
    let now: Timestamp

    /// The verdict if the job's licences may become free too late; otherwise nil.
    func refusal(of job: JobRecord, runSeconds: Double) -> AdmissionSummary? {
        let waits = job.specification.resources.licences.map { (name: $0.name, seconds: longestWait(for: $0)) }
        guard let deadline = job.deadline, let wait = waits.max(by: { $0.seconds < $1.seconds }), wait.seconds > 0
        else { return nil }
        guard wait.seconds.isFinite else {
            let reason =
                "It is not known when licence '\(wait.name)' will be free: a job that holds it has no time limit or is "
                + "paused."
            return AdmissionSummary(verdict: .infeasible, reason: reason, deadline: deadline)
        }
        let seconds = wait.seconds + MachineInventory.withSafetyMargin(runSeconds)
        let needed = Duration.seconds(saturating: seconds.rounded(.up))
        guard now + needed > deadline else { return nil }
        let held = Duration.seconds(saturating: wait.seconds.rounded(.up))
        let reason =
            "Other jobs may hold licence '\(wait.name)' for \(held.text), so it needs a deadline of at least "
            + "\(needed.text)."
        return AdmissionSummary(verdict: .infeasible, reason: reason, predictedEnd: now + needed, deadline: deadline)
    }

    /// The seconds after which enough licences are certain to be free; may be infinite.
    private func longestWait(for need: LicenceCount) -> Double {
        let claims = (Array(state.jobs(in: .holdingLicence(need.name))) + waitingJobs).map {
            (count: $0.specification.licenceCount(of: need.name), seconds: secondsUntilRelease(by: $0))
        }
        var spare = state.shares.licences.total(of: need.name) - need.count
        guard spare >= 0 else { return .infinity }
        for claim in claims.sorted(by: { $0.seconds > $1.seconds }) {
            spare -= claim.count
            if spare < 0 { return claim.seconds }
        }
        return 0
    }

    private func secondsUntilRelease(by job: JobRecord) -> Double {
        guard !job.isPaused else { return .infinity }
        var bounds: [Duration] = []
        if job.hasAdmittedDeadline, let deadline = job.deadline, deadline > now { bounds.append(deadline - now) }
        if job.holdsLicences, let left = job.runTimeLeft(at: now) { bounds.append(left) }
        return bounds.min()?.inSeconds ?? .infinity
    }
}
