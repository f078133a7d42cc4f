import JobModel
import StateCore

// A job whose result is in doubt stops, and fails instead of completing.
extension JobChange {
    /// Stores a doubt, and ends a start or restore that is under way unless the doubt is accepted.
    mutating func recordDoubt(_ doubt: Doubt) throws(Refusal) {
        try warnAboutFiles(doubt.text)
        guard record.hasResult else { return }
        var doubt = doubt
        doubt.isAccepted = record.accepts(doubt)
        let restored = record.state == .restoring ? record.checkpoints.resumption?.generation : nil
        record.changeDoubts {
            $0.add(doubt)
            if doubt.kind == .files, !doubt.isAccepted { $0.restored = restored }
        }
        guard record.isInDoubt, record.state == .starting || record.state == .restoring,
            !record.specification.execution.isExternallyManaged
        else { return }
        record.request = .move(grace: .zero, requested: time, by: record.submitter)
        enter(.stopping, "Is being stopped, because its result is in doubt.")
    }

    /// Stops a job that is in doubt, where that loses no work; this runs after every transition.
    ///
    /// A running job is stopped with a checkpoint. If it cannot have one, it runs to its end, so that its user still
    /// has a result to accept.
    mutating func stopIfInDoubt() {
        // A user may cancel or restart a job between the two steps of its acceptance.
        if record.result.doubts?.end != nil, !record.isInDoubt, record.state != .suspended {
            record.result.doubts?.end = nil
        }
        guard record.isInDoubt, record.role.hasOwnLifecycle, time != .epoch else { return }
        if record.state == .queued || record.state == .suspended {
            failInDoubt(.stopped)
        } else if record.checkpoints.failures == nil, record.specification.checkpointBlocker == nil,
            !record.specification.resources.hasUnsavableGPUs, !record.specification.execution.isExternallyManaged,
            !record.role.returnsResult, record.canEvictWithCheckpoint(at: time)
        {
            record.request = .checkpoint(stops: true, requested: time)
        }
    }

    /// Ends a job in doubt whose container has ended, and returns whether it did; this uses no retry.
    ///
    /// A cancellation takes precedence, and the success of the program takes its usual course.
    mutating func endIfInDoubt(after exit: ContainerExit) -> Bool {
        guard record.isInDoubt, record.request?.isCancel != true else { return false }
        let isStopped = record.request != nil || stoppedAtTimeLimit(exit) != nil
        if isStopped || !record.succeeds(with: exit) {
            failInDoubt(.stopped)
        } else if record.role.returnsResult {
            failInDoubt(.succeeded)
        }
        return record.state.isFinal
    }

    private mutating func failInDoubt(_ end: JobDoubts.End) {
        finish(eventOfEndInDoubt(end))
    }

    private mutating func eventOfEndInDoubt(_ end: JobDoubts.End) -> JobEvent {
        record.result.doubts?.end = end
        // A doubt before a task's first start may strike all tasks of a huge array, whose records must not pile up.
        let isKept = record.isContinuable && (record.firstStarted != nil || !record.role.isTask)
        record.result.doubts?.isKept = isKept
        return .resultInDoubt(record)
    }

    /// The event with which a job ends: the given one, unless that would complete a job in doubt.
    mutating func refusingCompletionInDoubt(_ event: JobEvent) -> JobEvent {
        event.kind == .completed && record.isInDoubt
            ? eventOfEndInDoubt(record.result.doubts?.end ?? .succeeded) : event
    }

    /// Takes a user's request for a restore as their word about the files.
    ///
    /// Naming a generation counts with `onConflict`, or if the job waits for that answer. Otherwise no doubt was shown.
    mutating func acceptFiles(forRestoreOf generation: CheckpointGeneration?) {
        let restored = generation ?? record.checkpoints.newestGood?.generation
        let isImported = record.result.doubts?.imported.map { $0 == restored } == true
        let isAsked =
            record.checkpoints.restoreRetry?.code == .filesChanged
            && record.checkpoints.resumption?.generation == generation
        let isAnswer = generation != nil && (isAsked || record.specification.checkpoint.onConflict != nil)
        guard has(.resultDoubts), generation == .beginning || isAnswer || isImported else { return }
        record.changeDoubts { $0.acceptsFiles = true }
    }
}

extension JobEvent {
    fileprivate static func resultInDoubt(_ job: JobRecord) -> Self {
        let open = job.result.doubts?.open ?? []
        let hasSucceeded = job.result.doubts?.end != .stopped
        let name = job.specification.name
        let argument = name.contains("[") ? "'\(name)'" : name
        let remedy =
            if job.role == .member {
                "See the multi-node job as a whole."
            } else if job.result.doubts?.isKept != true {
                "Delete what it has written, and \(job.role.returnsResult ? "call" : "run") it again."
            } else {
                "If its files are right, `godwit job accept \(argument)` \(hasSucceeded ? "completes" : "continues") it. "
                    + "Otherwise delete its results, and run `godwit job restart \(argument)`."
            }
        let sentences =
            [hasSucceeded ? "Its program succeeded, but its result is in doubt." : "Its result is in doubt."]
            + open.suffix(2).map(\.text) + [remedy]
        return Self(.failed, reason: Reason(.resultInDoubt, node: job.node), sentences.joined(separator: " "))
    }
}
