/// The estimated total CPU time and run time of a job, with the source of the estimate.
///
/// For an array, a function or a schedule it describes one task, call or run.
package struct WorkEstimate: Sendable, Codable, Equatable {
    /// The evidence for an estimate.
    package enum Source: String, Sendable, Codable, CaseIterable {
        /// The progress that the job reports.
        case progress
        /// The completed tasks of its array, or calls of its function.
        case siblings
        /// The user's earlier runs of the same job.
        case history
        /// The job file.
        case file
    }

    /// An expected time, with bounds that are rarely exceeded.
    package struct Range: Sendable, Codable, Equatable {
        package var low: Duration
        package var expected: Duration
        package var high: Duration

        package init(low: Duration, expected: Duration, high: Duration) {
            self.low = low
            self.expected = expected
            self.high = high
        }

        /// The range for messages, such as `10 min (8 min to 13 min)`.
        package var text: String { low == high ? expected.text : "\(expected.text) (\(low.text) to \(high.text))" }
    }

    package var source: Source
    /// The number of completed jobs on which the estimate is based; 0 if the source is `progress` or `file`.
    package var runs: Int
    package var cpuTime: Range
    /// The run time at the measured speed, including any time spent waiting for CPU; nil if it is unknown.
    package var runTime: Range?
    /// The most vCPUs that the job could keep busy; nil if that was not measured.
    package var parallelism: VCPUCount?
    /// The part of the run time that more CPU cannot shorten, such as waiting for I/O; nil if none was measured.
    package var idleTime: Duration?

    package init(source: Source, runs: Int = 0, cpuTime: Range, runTime: Range? = nil, parallelism: VCPUCount? = nil) {
        self.source = source
        self.runs = runs
        self.cpuTime = cpuTime
        self.runTime = runTime
        self.parallelism = parallelism
    }

    /// The seconds of idle time that are left after the job has run for `elapsed`.
    package func idleSeconds(after elapsed: Duration = .zero) -> Double {
        guard let idleTime, let total = runTime?.expected, total > elapsed else { return 0 }
        return idleTime.inSeconds * (1 - elapsed / total)
    }

    /// The source for messages, such as `3 earlier runs`.
    package var sourceText: String {
        switch source {
        case .progress: "the job's progress"
        case .siblings: runs == 1 ? "1 completed task or call" : "\(runs) completed tasks or calls"
        case .history: runs == 1 ? "1 earlier run" : "\(runs) earlier runs"
        case .file: "the job file"
        }
    }
}

extension JobSpecification.Objective {
    /// The time from the submission to the deadline.
    package var timeToDeadline: Duration {
        switch self {
        case .cpuTime(_, let frame), .iterations(_, _, _, let frame), .deadline(let frame): frame
        }
    }
}

extension JobSpecification {
    /// Whether the job has a deadline without declared work, so that the cluster estimates the work.
    package var hasBareDeadline: Bool {
        if case .deadline = objective { true } else { false }
    }

    /// Whether the job has a bare deadline and no estimate yet; it is then scheduled like a job without a deadline.
    package var awaitsEstimate: Bool { hasBareDeadline && estimate == nil }

    /// The objective that admission, placement and allocation plan for, which is never a bare deadline.
    ///
    /// A bare deadline becomes the estimated CPU time, or nil while there is no estimate.
    package var plannedObjective: Objective? {
        guard case .deadline(let frame) = objective else { return objective }
        guard let estimate else { return nil }
        // A gang (multi-node job) holds all of its vCPUs for its whole run time.
        let held = estimatedGangRunTime.map { $0 * min(resources.cpus, resources.cpuLimit ?? resources.cpus).rawValue }
        return .cpuTime(amount: held ?? estimate.cpuTime.expected, frame: frame)
    }

    /// The run time to plan for a gang with a bare deadline; the upper bound, because a gang cannot be sped up.
    var estimatedGangRunTime: Duration? { gang != nil && hasBareDeadline ? estimate?.runTime?.high : nil }
}
