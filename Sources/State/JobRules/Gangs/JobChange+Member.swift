import JobModel
import StateCore

// Transitions of one member of a multi-node job (a gang). A member keeps its record, address and checkpoints until the
// gang ends.
extension JobChange {
    mutating func memberReady(_ incarnation: Incarnation, listener: MemberListener?) throws(Refusal) {
        try require(incarnation)
        guard record.role == .member, record.state.mayHaveContainer else {
            throw Refusal(.stale, "Job \(record.id) is not a member that is starting.")
        }
        record.flow?.member?.isReady = true
        record.flow?.member?.listener = listener
    }

    /// Records the end of the member's container, and suspends the member until the whole gang is retried or ended.
    mutating func memberEnded(_ exit: ContainerExit, cause: String?) {
        let wasStopped = cause == nil && isResultOfStop(exit)
        let end = record.member?.end ?? MemberEnd(exit: exit, time: time, cause: cause, wasStopped: wasStopped)
        record.flow?.member?.end = end
        record.progress.ledger.finishContainer()
        record.lastExit = exit
        record.request = nil
        record.checkpoints.open = nil
        record.incarnationStarted = nil
        // The gang's merged log uses this event to show that a part of the output is on a lost node.
        if let cause { emit(.reported(.restarted, cause)) }
        let normalEndMessage = end.wasStopped ? "Stopped with the other members." : "Its command has completed."
        enter(.suspended, end.isFailure ? end.cause ?? ExitDiagnosis(end.exit, of: record).message : normalEndMessage)
    }

    private func isResultOfStop(_ exit: ContainerExit) -> Bool {
        guard record.state == .stopping else { return false }
        // An aborted start is reported as killed or, if there was no container yet, as lost.
        if ExitDiagnosis.isLoss(exit), record.incarnationStarted == nil { return true }
        if exit.isInterruption { return false }
        // A started container is killed only after its grace period, so an earlier kill had another cause. Only half of
        // the period is required here, to allow for clock skew.
        let delay = ExitDiagnosis.isLoss(exit) ? (record.request?.grace ?? .zero) / 2 : .zero
        return time >= record.stateSince + delay
    }

    /// Unassigns the member or stops its container; a second call can only shorten the grace period.
    mutating func stopMember(grace: Duration) {
        guard record.state.mayHaveContainer else {
            if record.assignment != nil { enter(.suspended, "Stopped with the other members.") }
            return
        }
        if record.state == .stopping, record.request?.grace ?? .zero <= grace { return }
        let requested = record.state == .stopping ? record.stateSince : time
        record.request = .move(grace: grace, requested: requested, by: record.submitter)
        let open = record.checkpoints.open.take()
        enter(.stopping, "Is being stopped with the other members.")
        if let exit = open?.exit { handleContainerEnd(exit) }
    }

    /// Copies the gang's scheduling options, doubts, pause and lock to the member, and ends the member with the gang.
    mutating func syncWith(gang: JobRecord) {
        guard !record.state.isFinal else { return }
        record.specification.scheduling = gang.specification.scheduling
        record.result.doubts = gang.result.doubts
        record.result.doubts?.isKept = false
        // Freezing a member before all members are running would keep the others from starting.
        let mayFreeze = gang.incarnationStarted != nil && record.state.mayHaveContainer
        record.blockers.pause = mayFreeze ? gang.blockers.pause : nil
        record.blockers.lock = mayFreeze ? gang.blockers.lock : nil
        guard gang.state.isFinal else { return }
        let end = record.member?.end
        if gang.state == .completed || end?.isSuccess == true {
            finish(.completed(record, after: record.runTime(at: time)))
        } else if gang.state == .failed, end?.isFailure == true {
            finish(.reported(.failed, record.message))
        } else {
            finish(.reported(.cancelled, "Stopped with the other members."))
        }
    }
}
