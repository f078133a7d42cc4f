package import ControlMessages
import JobModel

extension WireJobSummary {
    /// Whether an external batch system runs the job, so that Godwit neither allocates nor measures its CPU time.
    package var isMirrored: Bool { stateReason.code == "mirrored" }

    /// Whether the cluster allocates and measures its CPU and memory.
    package var usesClusterResources: Bool { !isMirrored }

    /// Whether this is a function or part of a service or workspace, which commands that select jobs skip.
    package var isServiceOrFunction: Bool { kind == "service" || kind == "function" }

    /// Whether the job is in a final state.
    package var hasEnded: Bool { JobState(rawValue: state)?.isFinal ?? (endedUnixSeconds > 0) }
    /// Whether the job has a deadline.
    package var hasDeadline: Bool { deadlineUnixSeconds > 0 }
    /// Seconds between predicted end and deadline; nil unless both are known, and for a job that failed early.
    package var slack: Double? {
        guard hasDeadline, predictedEndUnixSeconds > 0, condition != "missed" || slackSeconds < 0 else { return nil }
        return slackSeconds
    }
    /// How many CPU seconds the job is ahead of its plan, negative when behind; nil without a plan.
    package var cpuSecondsAhead: Double? {
        hasDeadline && desiredCpuSeconds > 0 ? consumedCpuSeconds - desiredCpuSeconds : nil
    }

    /// Its warnings in one text, the latest first; empty if it has none.
    package var warningText: String { warnings.reversed().map { "Warning: \($0)" }.joined(separator: " ") }

    /// How the state is highlighted.
    package var stateTone: Presentation.Tone {
        switch JobState(rawValue: state) {
        case .running where stateText == kind: .plain
        case .running, .completed: halt.isEmpty && !nodeSuspect && warnings.isEmpty ? .good : .warning
        case .failed: .bad
        case .checkpointing, .migrating, .restoring, .starting, .stopping: .notice
        case .suspended, .queued: .warning
        case .cancelled, nil: .faint
        }
    }

    /// The job's progress relative to its deadline, such as `on time` or `at risk`.
    package var conditionText: String {
        switch condition.lowercased() {
        case "ontime": "on time"
        case "atrisk": "at risk"
        case "overprogress": "ahead"
        case "underprogress": "behind"
        default: condition
        }
    }

    /// How the condition is highlighted.
    package var conditionTone: Presentation.Tone {
        switch condition.lowercased() {
        case "ontime", "met": .good
        case "overprogress": .notice
        case "underprogress": .warning
        case "atrisk", "missed": .bad
        default: .plain
        }
    }

    /// Whether usage has been measured yet; a running container always uses memory, so zero means no sample.
    package var isMeasured: Bool { memoryBytes > 0 }

    /// `3 of 10`, or nothing for a job that is not iterative.
    package var iterationText: String { totalIterations > 0 ? "\(completedIterations) of \(totalIterations)" : "" }

    /// The state, or `held` or `paused`; with a remark while the job's node does not answer.
    ///
    /// A service or function shows its kind instead of `running`, because it has that state even with no containers.
    package var stateText: String {
        if isServiceOrFunction, hasCounts, state == "running", halt.isEmpty { return kind }
        return (halt.isEmpty || state == "unknown" ? state : halt) + (nodeSuspect ? " (node suspect)" : "")
    }

    /// The reason for the job's state.
    ///
    /// For an array with no running task, it begins with the reason why the tasks wait.
    package var explanation: String {
        hasCounts && hasWaitReason && !waitsFor.isEmpty && waitsFor != message && halt.isEmpty
            ? "\(waitsFor) \(message)" : message
    }

    /// The text for the last column of a job list.
    package var note: String {
        // The warning comes first, because a narrow table truncates the note.
        if ["running", "checkpointing", "completed"].contains(state) || hasCounts && !hasEnded,
            let latest = warnings.last
        {
            return "Warning: \(latest)" + (hasCounts && !hasEnded ? " \(explanation)" : "")
        }
        return estimate.overtakenBy.isEmpty
            ? explanation : "Overtaken by \(estimate.overtakenBy.joined(separator: ", ")). \(explanation)"
    }
}

extension Presentation {
    /// For example `31.0 s consumed, 29.1 s desired: 1.9 s ahead`.
    package func cpuTimeText(_ job: WireJobSummary) -> String {
        if !job.usesClusterResources { return "not measured" }
        let consumed = "\(durationText(job.consumedCpuSeconds)) consumed"
        guard let lead = job.cpuSecondsAhead else { return consumed }
        let progressText =
            abs(lead) < 0.05
            ? "exactly on plan" : lead > 0 ? "\(durationText(lead)) ahead" : "\(durationText(-lead)) behind"
        return "\(consumed), \(durationText(job.desiredCpuSeconds)) desired: \(progressText)"
    }

    /// A job's allocated vCPUs, and its usage if that is known.
    package func allocationText(_ job: WireJobSummary) -> String {
        "\(vcpus(job.allocationVcpus)) vCPUs" + (job.isMeasured ? ", \(vcpus(job.usageVcpus)) used" : "")
    }

    /// The admission verdict on a job's deadline, in a few words.
    package func admissionText(_ admission: WireAdmission) -> String {
        switch admission.verdict {
        case .feasible: "on time"
        case .feasibleAfterScaling: "on time after scaling out"
        case .infeasible: "not possible"
        case .bestEffort: admission.deadlineUnixSeconds > 0 ? "not guaranteed" : "no deadline"
        case .unspecified, .UNRECOGNIZED: "unknown"
        }
    }
}
