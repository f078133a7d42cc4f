import JobModel
package import StateCore

// Accepting the result of a job that has failed in doubt.
//
// A job whose program had succeeded is accepted in two steps. Between them it is suspended, so that its workflow is
// live while the jobs that depend on it are submitted again.
extension JobRecord {
    /// Whether `job accept` applies to the job: it has ended in doubt, or its acceptance is half done.
    package var isAcceptable: Bool {
        guard role.hasOwnLifecycle else { return false }
        return awaitsCompletion || state.isFinal && isInDoubt && (result.doubts?.isKept == true || keepsCheckpoint)
    }

    /// Whether the job can still run, so that nodes must keep its image and its file journals.
    package var mayRunAgain: Bool { !state.isFinal || keepsCheckpoint || isAcceptable }

    /// Whether the job's result is accepted, and only ``DoubtCommand/completeAccepted(job:time:)`` is left.
    package var awaitsCompletion: Bool { state == .suspended && result.doubts?.end == .succeeded && !isInDoubt }

    /// Refuses a job to which `job accept` does not apply.
    package func requireAcceptable() throws(Refusal) {
        try requireNotGangMember("accepted")
        guard !isAcceptable else { return }
        let name = specification.name
        if !isInDoubt {
            throw Refusal(.conflict, "The result of '\(name)' is not in doubt, so there is nothing to accept.")
        }
        guard state.isFinal else { throw Refusal(.conflict, "'\(name)' has not ended. Accept it when it has failed.") }
        throw Refusal(.conflict, "'\(name)' cannot be accepted; `godwit job show` says how to run it again.")
    }
}

extension JobTable {
    /// Makes a job that has ended in doubt live again, with its doubts accepted.
    mutating func acceptDoubts(_ request: Continuation, in cluster: JobContext) throws(Refusal) -> Acceptance {
        guard let job = records[request.job], job.state.isFinal else {
            throw Refusal(.conflict, "Job \(request.job) has not ended, or its record has been deleted.")
        }
        try job.requireAcceptable()
        let hasSucceeded = job.result.doubts?.end == .succeeded
        var table = self
        for record in [job] + members(of: job.id) {
            table.records[record.id]?.changeDoubts {
                $0.accept(continuing: !hasSucceeded, from: job.checkpoints.newestGood?.generation)
            }
        }
        var acceptance = Acceptance()
        if hasSucceeded {
            try table.reopen(job.id, at: request.time, in: cluster, into: &acceptance) { change in
                change.record.address = nil
                change.record.result.outputWarning = job.result.outputWarning
                change.enter(
                    .suspended,
                    "Its result is accepted. If it does not complete, run `godwit job accept` again."
                )
            }
        } else {
            acceptance = try table.continueJob(request, mayRestart: true, in: cluster)
        }
        var change = JobChange(table.records[job.id] ?? job, at: request.time, in: cluster)
        let sentence = "\(request.by) accepted the doubts about its result."
        change.emit(JobEvent(.admitted, code: "resultAccepted", user: request.by, sentence))
        table.store(change, into: &acceptance)
        self = table
        return acceptance
    }

    /// Lets the archive take the jobs that nobody has accepted in time.
    mutating func expireDoubts(at time: Timestamp, into acceptance: inout Acceptance) {
        for job in jobs(in: .awaitingAcceptance) where (job.ended ?? time) + JobRecord.checkpointKeepTime <= time {
            records[job.id]?.result.doubts?.isKept = false
            acceptance.changed.append(job.id)
        }
    }
}

extension JobChange {
    mutating func completeAccepted() throws(Refusal) {
        guard record.awaitsCompletion else { throw Refusal(.stale, "Job \(record.id) does not wait to complete.") }
        finish(.completed(record, after: record.runTime(at: time)))
    }
}
