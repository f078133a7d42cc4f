import ClusterState
import ControlMessages
import JobModel

extension JobRecord {
    /// The admission verdict that users see; for an array or workflow, it covers all of its jobs together.
    var displayAdmission: AdmissionSummary? {
        var shown = hasAdmittedDeadline ? admission : sharedVerdict ?? admission
        if let deadline = uncheckedDeadline, shown?.deadline == nil { shown?.deadline = deadline }
        return shown
    }

    /// The deadline that is checked later: that of a schedule's next run, or of a job that waits for other jobs.
    var uncheckedDeadline: Timestamp? {
        guard let frame = specification.objective?.timeToDeadline else { return nil }
        guard let schedule = flow?.schedule else { return isGated ? deadline : nil }
        return schedule.due.map { specification.dailyDeadline?.next(after: $0, in: schedule.zone) ?? $0 + frame }
    }

    /// Adds the deadline of an array or workflow, and whether the deadline is expected to be met.
    func addSharedDeadline(to summary: inout WireJobSummary, now: Timestamp) {
        guard let deadline = sharedDeadline else { return }
        summary.deadlineUnixSeconds = deadline.seconds
        if let end = ended ?? displayAdmission?.predictedEnd.map({ max($0, now) }) {
            summary.predictedEndUnixSeconds = end.seconds
            summary.slackSeconds = (deadline - end).inSeconds
        }
        if ended ?? now > deadline || state == .failed {
            summary.condition = "missed"
        } else if state.isFinal {
            summary.condition = state == .completed ? "met" : ""
        } else if let verdict = displayAdmission?.verdict, verdict != .bestEffort {
            summary.condition = verdict.isAdmitted ? "ontime" : "atrisk"
        }
    }
}
