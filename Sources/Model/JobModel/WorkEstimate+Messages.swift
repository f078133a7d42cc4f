// The messages that explain a work estimate to users. A bare deadline is a deadline without a declared amount of work.
extension WorkEstimate {
    /// The message for a job with a bare deadline whose work cannot be estimated yet.
    package static let pendingMessage =
        "Nothing is guaranteed yet: it runs like a job without a deadline until a completed run or its `progress` "
        + "gives an estimate."

    /// The message for a job with a bare deadline that is not admitted because fair share puts other accounts first.
    package static let fairShareMessage =
        "Nothing is guaranteed yet: it keeps its place in the queue while accounts that have used less of their "
        + "share wait."

    /// A sentence with the estimate, its range and its source.
    package func message(about job: JobSpecification) -> String {
        let unit = job.array != nil ? " per task" : job.function != nil ? " per call" : ""
        if job.hasFixedCPUs, let runTime { return "Estimated run time\(unit): \(runTime.text), from \(sourceText)." }
        return "Estimated CPU time\(unit): \(cpuTime.text)\(idleText), from \(sourceText)."
    }

    /// The clause about the idle time that follows the CPU time in a message; empty without idle time.
    private var idleText: String { idleTime.map { ", plus \($0.text) of waiting" } ?? "" }

    /// Warnings about the values in a job's file that this estimate contradicts.
    package func warnings(about job: JobSpecification) -> [String] {
        var warnings: [String] = []
        func warn(_ key: String, _ value: Duration, _ range: Range, _ advice: String) {
            warnings.append("\(key) of '\(job.name)' is \(value.text), but \(sourceText) took \(range.text); \(advice)")
        }
        func compare(_ key: String, _ declared: Duration, with range: Range) {
            // Users are advised to round their declared times up, so warn of an overestimate only if it is large.
            guard declared < max(range.low, range.expected * 0.9) || declared > range.high * 2 + .seconds(1) else {
                return
            }
            warn(key, declared, range, "correct it, or leave it out to use the estimate")
        }
        if case .cpuTime(let amount, _) = job.objective {
            if let declared = job.declaredRunTime {
                if let runTime { compare("objective.runTime", declared, with: runTime) }
            } else {
                compare("objective.cpuTime", amount, with: cpuTime)
            }
        }
        guard let runTime else { return warnings }
        if let limit = job.scheduling.timeLimit, limit < runTime.expected {
            warn("timeLimit", limit, runTime, "raise it, or the job may be killed before its end")
        }
        if let frame = job.objective?.timeToDeadline, frame < runTime.expected {
            warn("objective.deadline", frame, runTime, "the job will be late unless more CPU makes it faster")
        }
        return warnings
    }
}
