package import JobModel
import StateCore

// The job file's keys that control when a job may start: `hold`, `notBefore` and `notAfter`.
extension JobRecord {
    /// The latest start at which a waiting job can run for its whole time limit before `notAfter`; nil for other jobs.
    package var latestStart: Timestamp? {
        guard state == .queued, assignment == nil, role.hasOwnLifecycle, let end = specification.notAfter,
            role.isRunnable || tasks?.implicitCount ?? 0 > 0
        else { return nil }
        // A job that resumes from a checkpoint may start until `notAfter`, and runs for the remaining time.
        return checkpoints.resumption == nil ? end - (specification.scheduling.timeLimit ?? .zero) : end
    }
}

extension JobChange {
    mutating func applyStartOptions() throws(Refusal) {
        let job = record.specification
        guard !record.role.isTemplate || !job.startsHeld && job.notBefore ?? job.notAfter == nil else {
            throw Refusal(.invalid, "'\(job.name)' runs on a schedule. Remove `hold`, `notBefore` and `notAfter`.")
        }
        if let start = job.notBefore, start > time {
            record.attempts.notBefore = start
            record.message = "Waits until \(start.secondsText)."
        }
        if let latest = record.latestStart, let end = job.notAfter, latest < record.attempts.notBefore ?? time {
            throw Refusal(
                .invalid,
                "'\(job.name)' cannot run for its time limit before \(end.secondsText). Choose a later end or a "
                    + "shorter time limit."
            )
        }
        guard job.startsHeld else { return }
        record.blockers.hold = HoldRecord(by: record.submitter, isAdministrator: false)
        emit(.heldOrPaused(JobControl(.hold, by: record.submitter, time: time)))
    }

    /// Shortens the time limit of a starting job, so that the job ends by its `notAfter`.
    mutating func clampTimeLimitToNotAfter() {
        guard let end = record.specification.notAfter else { return }
        let limit = record.runTime(at: time) + max(.seconds(1), end - time)
        record.specification.scheduling.timeLimit = min(limit, record.specification.scheduling.timeLimit ?? limit)
    }
}

extension JobTable {
    mutating func expire(_ id: JobID, at time: Timestamp, in cluster: JobContext) throws(Refusal) -> Acceptance {
        var acceptance = try change(id, at: time, in: cluster) { (change) throws(Refusal) in
            guard let latest = change.record.latestStart, latest < time, let end = change.record.specification.notAfter
            else { throw Refusal(.stale, "Job \(id) has started, or has not expired yet.") }
            guard let tasks = change.record.tasks else {
                change.record.lastExit = nil
                let sentence = "It did not start in time to end by \(end.secondsText)."
                return change.finish(JobEvent(.failed, code: "expired", sentence))
            }
            // Fail only the array's implicit tasks, which have no job record yet. Each other task expires separately.
            for position in 0..<tasks.count where tasks[position].kind == .implicit {
                change.record.flow?.tasks?[position].kind = .failed
            }
        }
        if let array = records[id], array.tasks != nil {
            updateDependents(of: array, at: time, in: cluster, into: &acceptance)
        }
        return acceptance
    }
}
