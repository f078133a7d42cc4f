import JobModel

// A job's submission, starts, retries and end.
extension JobEvent {
    /// An event whose message the leader or the job's node sent in a command.
    static func reported(_ kind: Decision.Kind, _ sentence: String, reason: Reason? = nil) -> Self {
        Self(kind, reason: reason, sentence)
    }

    static func accepted(from user: UserID) -> Self { Self(.admitted, "Accepted from \(user).") }

    static func admitted(_ admission: AdmissionSummary, reason: Reason?) -> Self {
        let slack = admission.predictedEnd.flatMap { end in admission.deadline.map { $0 - end } }
        return Self(
            .admitted,
            reason: reason,
            admission.reason,
            [
                "requiredVCPUs": admission.required.rawValue, "availableVCPUs": admission.available.rawValue,
                "slackSeconds": slack?.inSeconds,
            ]
        )
    }

    /// A container has started; `queued` is the time since the submission, and nil for a restart.
    static func started(_ job: JobRecord, in duration: Duration, queued: Duration?) -> Self {
        let when = queued.map { job.totalIterations > 1 ? "after \($0.text)" : "\($0.text) after its submission" }
        let later = job.stepIndex > 0 ? "step \(job.stepIndex + 1)" : "again"
        return Self(
            .started,
            "Started \(when ?? later)."
                + (queued != nil && job.specification.hasOnlyLoopback ? " It has \(onlyLoopbackText)." : ""),
            ["startSeconds": duration.inSeconds, "incarnation": Double(job.incarnation.rawValue)]
        )
    }

    static func isolated(_ job: JobSpecification) -> Self {
        Self(
            .warned,
            code: "isolated",
            "Its new containers are isolated, since `privacy` was enforced. An owner with the admin role can submit it "
                + "again to undo that." + (job.hasOnlyLoopback ? " They get \(onlyLoopbackText)." : "")
        )
    }

    /// The text that tells a user why an isolated job has no network, and how to get one.
    package static let onlyLoopbackText =
        "only a loopback interface, since `privacy` is enforced and the cluster network was disabled at submission; "
        + "an administrator gives new jobs a network with `godwit network enable`"

    static let adopted = Self(.adopted, "The agent restarted and took over its running container.")

    static func iterationCompleted(_ job: JobRecord, in duration: Duration, consumed: Duration) -> Self {
        Self(
            .iterationCompleted,
            "Iteration \(job.progress.completedIterations) of \(job.totalIterations) took \(duration.text) and \(consumed.text) of CPU time.",
            [
                "iteration": Double(job.progress.completedIterations), "iterationSeconds": duration.inSeconds,
                "cpuSeconds": consumed.inSeconds,
            ]
        )
    }

    static func stepEnded(_ job: JobRecord, exitCode: Int32) -> Self {
        Self(
            .iterationCompleted,
            code: "stepEnded",
            "Step \(job.stepIndex + 1) ended with exit code \(exitCode)\(exitCode == 0 ? "" : ", which is ignored")."
        )
    }

    static let stepsRepeated = Self(
        .queued,
        code: "stepsRepeated",
        "It starts again with its first step, because no checkpoint has the files of the completed steps."
    )

    static func retried(_ job: JobRecord, after diagnosis: String, in delay: Duration) -> Self {
        Self(
            .retried,
            "\(diagnosis) Retry \(job.attempts.retriesUsed) of \(job.specification.retries.limit) in \(delay.text).",
            ["delaySeconds": delay.inSeconds]
        )
    }

    /// A start failed and is retried; `timeout` is nil if the retries never end.
    static func startFailed(_ job: JobRecord, _ diagnosis: String, timeout: Duration?) -> Self {
        let next =
            job.specification.kind == .iterative
            ? "Waits to start iteration \(job.progress.completedIterations + 1) of \(job.totalIterations)."
            : "Waits to start again."
        let timeoutClause = timeout.map { ", and fails after \($0.text)" } ?? ""
        return Self(
            .warned,
            reason: Reason(.startFailed),
            "\(next) \(diagnosis) It is retried automatically, at least once a minute\(timeoutClause)."
        )
    }

    /// The deadline was met or missed.
    ///
    /// `cpuTime` is the CPU time that the job had to receive by the deadline, or nil if the job had to finish by then.
    static func deadlineOutcome(slack: Duration, cpuTime: Duration?) -> Self {
        let what = cpuTime.map { "It got all its \($0.text) of CPU time" } ?? "The job was done"
        let when = slack >= .zero ? "\(slack.text) before" : "\((.zero - slack).text) after"
        return Self(
            slack >= .zero ? .deadlineMet : .deadlineMissed,
            "\(what) \(when) the deadline.",
            ["slackSeconds": slack.inSeconds]
        )
    }

    // MARK: The end

    static func completed(_ job: JobRecord, after duration: Duration) -> Self {
        let what =
            job.specification.kind == .iterative ? "all \(job.totalIterations) iterations" : "after \(duration.text)"
        if let place = job.specification.function?.remotePlace {
            return Self(.completed, "Completed \(what) in \(place.title).")
        }
        let use = job.mirror.map { "as batch job \($0.id)" } ?? "with \(job.progress.ledger.total.text) of CPU time"
        return Self(.completed, "Completed \(what) \(use).")
    }

    /// A user cancelled the job; for an array, schedule or workflow, `children` summarises its child jobs.
    static func cancelled(by user: UserID, children: String? = nil) -> Self {
        Self(.cancelled, "Cancelled by \(user).\(children.map { " \($0)" } ?? "")")
    }

    static func outputNotStored(_ problem: String) -> Self {
        Self(.failed, code: "outputNotStored", "Its program succeeded. \(problem)")
    }

    static func finalExit(_ diagnosis: String) -> Self {
        Self(.failed, "\(diagnosis) That is one of `retries.finalExitCodes`.")
    }

    static func retriesExhausted(_ limit: Int, after diagnosis: String) -> Self {
        Self(.failed, diagnosis + (limit > 0 ? " All \(limit) retries are used." : ""))
    }

    static func notRecovered(after diagnosis: String) -> Self {
        Self(.failed, "\(diagnosis) The job has `checkpoint.recovery: fail`.")
    }

    static func lostTooOften(_ count: Int, after diagnosis: String) -> Self {
        Self(
            .failed,
            "\(diagnosis) That happened \(count) times in a row, each time within "
                + "\(JobRecord.crashLoopWindow.text) of a start, "
                + "so it is not started again."
        )
    }

    static func startsGivenUp(_ count: Int, in duration: Duration, after diagnosis: String) -> Self {
        Self(.failed, "\(diagnosis) It failed to start \(count) times in \(duration.text), and is given up.")
    }

    static func stoppedAtTimeLimit(_ limit: Duration, logFile: String?, mayContinue: Bool) -> Self {
        let remedy = mayContinue ? "" : " Submit it with a longer one."
        let output = logFile.map { " Its output is in \($0)." } ?? ""
        return Self(
            .failed,
            code: "timeLimit",
            "It ran out of time, and was stopped at its time limit of \(limit.text).\(remedy)\(output)"
        )
    }

    /// The job reached its time limit; `warning` is the signal after which it exited, or nil if it was killed.
    static func timeLimit(_ limit: Duration, warning: (signal: String, left: Duration)?) -> Self {
        let how = warning.map { "ended after SIG\($0.signal), \($0.left.text) before" } ?? "was killed at"
        return Self(
            .failed,
            code: "timeLimit",
            "It ran out of time, and \(how) its time limit of \(limit.text). Raise `timeLimit` to give it more."
        )
    }

    /// Returns this final event with the job's CPU time, elapsed time, and warnings about output and files added.
    func withFinalSummary(_ job: JobRecord, at time: Timestamp) -> Self {
        var warning = job.result.outputWarning.map { message.hasSuffix($0) ? "" : " Warning: \($0)" } ?? ""
        if case let all = job.result.fileWarnings, let last = all.last, reason?.code != .resultInDoubt {
            warning += all.count == 1 ? " Warning: \(last)" : " Warning (the latest of several): \(last)"
        }
        if job.result.hasKeptFiles, kind != .completed {
            warning += " Its files are kept for 7 days; get them with `godwit job fetch \(job.id) --path PATH`."
        }
        return Self(
            kind,
            reason: reason,
            message + warning,
            ["cpuSeconds": job.progress.ledger.total.inSeconds, "elapsedSeconds": (time - job.submitted).inSeconds]
        )
    }

    // MARK: Requests of users

    static func resized(by user: UserID, _ changes: [String], numbers: [Decision.Number]) -> Self {
        let change = changes.joined(separator: "; ")
        let reason = Reason(Decision.Kind.resized.code, names: ["user": user.rawValue, "change": change])
        return Self(.resized, reason: reason, "Resized by \(user): \(change).", numbers: numbers)
    }

    static func heldOrPaused(_ control: JobControl) -> Self {
        Self(.suspended, code: "held", user: control.by, "\(control.verb.pastParticiple) by \(control.by).")
    }

    static func released(_ control: JobControl) -> Self {
        Self(.admitted, code: "released", user: control.by, "\(control.verb.pastParticiple) by \(control.by).")
    }

    static func updated(by user: UserID, _ changes: [String]) -> Self {
        Self(.admitted, code: "updated", user: user, "Updated by \(user): \(changes.joined(separator: ", ")).")
    }
}
