import JobModel

// Dependencies, arrays and schedules.
extension JobEvent {
    /// The status of a job's dependencies.
    ///
    /// The state machine records the event only if its text differs from the job's current message. All replicas must
    /// record the same events, so the wording must not change between releases.
    static func dependencies(_ awaited: [DependencyStatus]) -> Self {
        if let broken = awaited.first(where: \.isUnsatisfiable) {
            let failed = broken.end == .completed ? "" : " --failed"
            let remedy = broken.on == .ready ? "service apply" : "job restart '\(broken.reference)'\(failed)"
            let acceptance = broken.isInDoubt ? "`godwit job accept '\(broken.reference)'` or " : ""
            return Self(
                .warned,
                reason: Reason(.dependencyFailed, job: broken.job),
                "\(broken.unmetConditionText); it waits for \(acceptance)`godwit \(remedy)`."
            )
        }
        guard let firstUnmet = awaited.first(where: { !$0.isMet }) else {
            return Self(.queued, "All that it waited for has happened.")
        }
        let otherUnmetCount = awaited.count { !$0.isMet } - 1
        return Self(
            .queued,
            reason: Reason(.dependency, job: firstUnmet.job),
            "Waits for the \(firstUnmet.noun) of '\(firstUnmet.reference)'\(otherUnmetCount > 0 ? " and \(otherUnmetCount) more" : "")."
        )
    }

    static func dependencyFailed(_ broken: DependencyStatus, of job: JobRecord) -> Self {
        var remedy = ""
        if let buildFailure = broken.buildFailure {
            remedy = " \(buildFailure)"
        } else if broken.isInDoubt {
            // A plain restart would run that job on the files that are in doubt.
            remedy = " That result is in doubt; `godwit job show '\(broken.reference)'` says what to do."
        } else if job.parent == nil, broken.on == .success {
            // The message of a workflow has the remedy for its jobs.
            // Only the other job's own message knows whether it has a checkpoint to continue from.
            remedy =
                broken.owner == job.submitter
                ? " `godwit job explain '\(broken.reference)'` says how to go on. Continuing that job from a checkpoint "
                    + "submits this one again; otherwise run `godwit job restart '\(job.specification.name)'` after it."
                : " When its owner has run it again, run `godwit job restart '\(job.specification.name)'`."
        }
        return Self(
            .cancelled,
            reason: Reason(.dependencyFailed, job: broken.job),
            "\(broken.unmetConditionText), so it does not run.\(remedy)"
        )
    }

    /// All children of an array, schedule or workflow have ended; `summary` gives their numbers by outcome.
    static func childrenEnded(of job: JobRecord, _ summary: String, hasFailures: Bool) -> Self {
        guard hasFailures else { return Self(.completed, summary) }
        let name = job.specification.name
        var remedy = " `godwit job restart '\(name)' --failed` runs the failed ones again."
        if job.hasFailedInDoubt {
            remedy += " Some are in doubt: delete their results first, or keep them with `godwit job accept '\(name)'`."
        }
        return Self(.failed, job.flow?.schedule == nil ? summary + remedy : summary)
    }

    static func tasksCancelled(_ count: Int, of indices: TaskIndices, by user: UserID) -> Self {
        Self(
            .warned,
            code: "tasksCancelled",
            user: user,
            "\(user) cancelled \(count) of [\(indices.description.prefix(200))]."
        )
    }

    static func tasksRestarted(_ count: Int, of total: Int, by user: UserID) -> Self {
        Self(.restarted, code: "tasksRestarted", user: user, "\(user) restarted \(count) of its \(total) tasks.")
    }

    /// A job of a scheduled workflow ends in the same state as its schedule.
    static func scheduleEnded(_ schedule: JobRecord) -> Self {
        let kind: Decision.Kind =
            schedule.state == .completed ? .completed : schedule.state == .cancelled ? .cancelled : .failed
        return Self(
            kind,
            "Its \(schedule.role.noun) '\(schedule.specification.name)' has ended."
        )
    }

    /// Why a schedule starts a run.
    enum RunCause {
        case request(by: UserID)
        /// The run is due; `late` is the delay of a missed run, and `coversAll` means it replaces later missed runs
        /// too.
        case due(Timestamp, late: Duration?, coversAll: Bool = false)
    }

    /// A schedule starts a run.
    ///
    /// `kind` is `admitted` in the history of the run and its jobs, and `queued` in the schedule's own history.
    static func runStarted(_ kind: Decision.Kind, _ name: String, _ cause: RunCause, replaces: Bool) -> Self {
        let description =
            switch cause {
            case .request(let user): "\(user) started \(name) by hand"
            case .due(let due, nil, _): "The run of \(due.secondsText) is \(name)"
            case .due(let due, let late?, let coversAll):
                "The run of \(due.secondsText) is \(name), \(late.text) late\(coversAll ? " and replaces all missed since" : "")"
            }
        return Self(kind, description + (replaces ? "; it replaces the one before." : "."))
    }

    /// Why a schedule skips a run.
    enum SkipCause {
        case late(Duration)
        case overlap(with: String)
        case backlogFull
    }

    static func runSkipped(due: Timestamp, _ cause: SkipCause) -> Self {
        let description =
            switch cause {
            case .late(let late): "is \(late.text) late: it is skipped with all missed since."
            case .overlap(let other): "is skipped: \(other) has not ended."
            case .backlogFull:
                "is skipped with all missed since: \(ScheduleStatus.backlogLimit) missed runs are waiting already."
            }
        return Self(.warned, code: "runSkipped", "The run of \(due.secondsText) \(description)")
    }
}

extension DependencyStatus {
    fileprivate var noun: String { on == .ready ? "readiness" : on.rawValue }

    /// A message that says which outcome the job needed from this dependency, and what happened instead.
    fileprivate var unmetConditionText: String {
        let outcome =
            isSkipped
            ? "was skipped" : end == .completed ? "has completed" : end == .failed ? "has failed" : "was cancelled"
        return "It needs the \(noun) of '\(reference)', which \(outcome)"
    }
}
