import JobModel
import NodeRules
import StateCore

// Restoring a gang (multi-node job). The gang chooses the checkpoint generation for its next attempt, and each member
// restores its own part of that generation, so generations are never mixed.
extension GangChange {
    /// Between attempts, checks that the chosen checkpoint is still usable, and passes the choice to the members.
    mutating func reconcileResumption() {
        guard gang.record.state == .queued || gang.record.state == .suspended else { return }
        gang.reviewResumption()
        for number in members.indices { members[number].awaitAttempt(of: gang.record) }
        updateTotals()
    }

    /// Requeues the gang if a member's failed restore ended the attempt; returns false otherwise.
    mutating func concludeFailedRestore() -> Bool {
        guard let resumption = gang.record.checkpoints.resumption,
            let member = members.first(where: { $0.record.checkpoints.restoreRetry != nil })?.record,
            let retryState = member.checkpoints.restoreRetry
        else { return false }
        let reason = "\(member.memberTitle): \(retryState.reason)"
        if retryState.code == .checkpointOutdated {
            gang.dropOutdatedCheckpoints(because: reason)
        } else if let code = retryState.code {
            gang.requeueWithBackoff(reason, .restorePostponed(gang.record, resumption, code, reason))
        } else {
            gang.chooseFallback(
                after: resumption,
                because: JobEvent.restoreFailed(resumption.generation, reason).message
            )
        }
        return true
    }
}

extension JobChange {
    /// Ends a member's attempt after a failed restore.
    ///
    /// The retry state has a reason code only if the checkpoint itself is not at fault.
    mutating func memberRestoreFailed(_ failure: RestoreFailure) {
        let exit = ContainerExit.notStarted(reason: failure.reason)
        let hasEndedAttempt = record.state == .restoring
        let end = record.member?.end ?? MemberEnd(exit: exit, time: time, wasStopped: true)
        record.flow?.member?.end = end
        handleContainerEnd(exit)
        guard hasEndedAttempt else { return }
        let code = failure.hasExternalCause ? failure.code ?? .restoreBlocked : nil
        record.checkpoints.restoreRetry = RestoreRetry(reason: failure.reason, tries: 1, code: code)
        enter(.suspended, .restoreFailed(failure.generation, failure.reason))
    }

    /// Retries a gang from a checkpoint; false if it has none to resume from.
    ///
    /// A killed rank looks like a failure of the program, so a retry resumes instead of starting over. The checkpoint
    /// may already contain the fault, so from the second retry on, the checkpoint that the failed attempt was restored
    /// from is dropped.
    mutating func retryFromCheckpoint(after diagnosis: String, ran: Duration?, in delay: Duration) -> Bool {
        guard record.role.isGang, record.specification.checkpoint.recovery == .restore else { return false }
        if record.attempts.retriesUsed > 1, let used = newestRestorable(before: nil),
            used.incarnation < record.incarnation,
            let index = record.checkpoints.catalog.firstIndex(of: used)
        {
            retire(index)
        }
        guard let entry = newestRestorable(before: nil) else { return false }
        let why =
            "\(diagnosis) Retry \(record.attempts.retriesUsed) of \(record.specification.retries.limit) in \(delay.text)."
        requeueToRestore(from: entry, because: why, notBefore: time + delay, ranSince: ran.map { time - $0 })
        return true
    }

    /// Revises a queued gang's choice of checkpoint if a part of that checkpoint has been damaged or lost.
    fileprivate mutating func reviewResumption() {
        guard record.state == .queued, let resumption = record.checkpoints.resumption else { return }
        guard let entry = record.checkpoint(resumption.generation), entry.state == .complete else {
            return chooseFallback(
                after: resumption,
                because: "A part of checkpoint \(resumption.generation) is damaged or gone."
            )
        }
        guard !nodes.hasLiveCopy(entry) else { return }
        let why = "A part of checkpoint \(entry.generation) is on a lost node."
        if resumption.origin == .recovery, let other = newestRestorable(before: nil) {
            requeueToRestore(from: other, because: why)
        } else {
            enter(
                .queued,
                JobEvent.awaitsCheckpointNode(record, of: entry, because: why, lostWork(since: entry.consumed)).message
            )
        }
    }

    /// Prepares a member for the next attempt, from its part of the gang's checkpoint or from the beginning.
    fileprivate mutating func awaitAttempt(of gang: JobRecord) {
        record.checkpoints.resumption = gang.checkpoints.resumption
        record.checkpoints.restoreRetry = nil
        record.result.keptOutput = nil
        record.result.outputWarning = nil
        guard gang.state == .queued else { return enter(.suspended, "Stopped with the other members.") }
        fallBack(
            to: gang.checkpoints.resumption.flatMap { record.checkpoint($0.generation) }?.consumed ?? Duration.zero
        )
        requeue("Waits for the next attempt.")
    }
}
