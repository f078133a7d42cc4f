/// The CPU time and run time that a job has used, either in a completed run or so far.
package struct RunSample: Sendable, Codable, Equatable {
    package var cpuTime: Duration
    package var runTime: Duration
    /// The number of vCPUs that the job could keep busy, regardless of its allocation; nil if it was not measured.
    package var parallelism: VCPUCount?
    /// The fraction of the run time in which the job wanted no CPU; nil if it was not measured.
    package var idleFraction: Double?

    package init(cpuTime: Duration = .zero, runTime: Duration = .zero, parallelism: VCPUCount? = nil) {
        self.cpuTime = cpuTime
        self.runTime = runTime
        self.parallelism = parallelism
    }
}

/// Estimates a job's work from the best evidence: its progress, its siblings, its earlier runs, or its file.
package struct WorkEstimator: Sendable {
    /// A reported fraction of the work, with the job's usage at the time of the report.
    package struct ProgressPoint: Sendable, Equatable {
        /// The completed part of the work, from 0 to 1.
        package var fraction: Double
        package var used: RunSample

        package init(fraction: Double = 0, used: RunSample = RunSample()) {
            self.fraction = fraction
            self.used = used
        }
    }

    /// The latest report of progress.
    package var progress: ProgressPoint?
    /// The report from which the speed is measured, so that the time for starting up is not extrapolated.
    package var firstProgress = ProgressPoint()
    /// The completed tasks of the job's array, or calls of its function.
    package var siblings: [RunSample] = []
    package var earlierRuns: [RunSample] = []
    /// The CPU time in the job file.
    package var declaredCPUTime: Duration?
    /// The job's usage so far, which is a lower bound for estimates from progress or completed runs.
    package var used = RunSample()

    package init() {}

    /// Uses a job's progress reports as evidence; at least two reports are needed to measure its speed.
    package mutating func setProgress(_ reported: ReportedProgress) {
        func mark(_ point: ReportedProgress.Point) -> ProgressPoint {
            ProgressPoint(fraction: point.fraction, used: RunSample(cpuTime: point.cpuTime, runTime: point.runTime))
        }
        progress = mark(reported.latest)
        firstProgress = mark(reported.first)
    }

    /// The prior for the relative standard deviation between runs, which is weighted like one measured run.
    private static let assumedDeviation = 0.15
    /// The number of completed siblings at which they are preferred to earlier runs.
    ///
    /// Fewer siblings would bias the estimate, because the shortest tasks complete first.
    private static let sufficientSiblings = 5

    /// The estimate; nil without any evidence.
    package var estimate: WorkEstimate? {
        let prefersSiblings = earlierRuns.isEmpty || siblings.count >= Self.sufficientSiblings
        let measured = prefersSiblings ? fromRuns(siblings, .siblings) : fromRuns(earlierRuns, .history)
        // Early progress predicts little. Use it after 10 % of the work, or after 2 % if no run has completed.
        guard var result = fromProgress(after: measured == nil ? 0.02 : 0.1) else { return measured ?? fromFile }
        result.parallelism = measured?.parallelism ?? used.parallelism
        return result
    }

    private var fromFile: WorkEstimate? {
        declaredCPUTime.map { WorkEstimate(source: .file, cpuTime: .init(low: $0, expected: $0, high: $0)) }
    }

    private func fromProgress(after minimum: Double) -> WorkEstimate? {
        guard let progress, progress.fraction <= 1 else { return nil }
        let observed = progress.fraction - firstProgress.fraction
        guard observed >= minimum, progress.used.runTime > firstProgress.used.runTime else { return nil }
        // Widen the range if only a small part of the job was observed, because the rest may run at another speed.
        let factor = 1 + 0.1 / observed.squareRoot()
        func range(_ time: (RunSample) -> Duration) -> WorkEstimate.Range {
            let done = time(progress.used).inSeconds
            let left = max(0, done - time(firstProgress.used).inSeconds) / observed * (1 - progress.fraction)
            return Self.range(done + left / factor, done + left, done + left * factor, used: time(used))
        }
        let runTime = range(\.runTime)
        var result = WorkEstimate(source: .progress, cpuTime: range(\.cpuTime), runTime: runTime)
        // Waiting before the first report, as for the input, must not be extrapolated to a job that now computes.
        let cpuTime = progress.used.cpuTime - firstProgress.used.cpuTime
        let usage = cpuTime / (progress.used.runTime - firstProgress.used.runTime)
        let fraction = min(used.idleFraction ?? 0, 1 - usage / (used.parallelism?.rawValue ?? 1))
        result.idleTime = Self.idleTime(fraction, of: runTime.expected)
        return result
    }

    /// A fraction of a run time; nil below a tenth, which may be noise.
    private static func idleTime(_ fraction: Double, of runTime: Duration) -> Duration? {
        fraction < 0.1 ? nil : .milliseconds(Int64((runTime.inSeconds * min(1, fraction) * 1000).rounded()))
    }

    private func fromRuns(_ runs: [RunSample], _ source: WorkEstimate.Source) -> WorkEstimate? {
        guard !runs.isEmpty else { return nil }
        let runTime = Self.range(of: runs.map(\.runTime), used: used.runTime)
        var result = WorkEstimate(
            source: source,
            runs: runs.count,
            cpuTime: Self.range(of: runs.map(\.cpuTime), used: used.cpuTime),
            runTime: runTime,
            parallelism: runs.compactMap(\.parallelism).max()
        )
        var idleSeconds = 0.0
        var runSeconds = 0.0
        for run in runs {
            idleSeconds += run.runTime.inSeconds * (run.idleFraction ?? 0)
            runSeconds += run.runTime.inSeconds
        }
        result.idleTime = Self.idleTime(idleSeconds / max(0.001, runSeconds), of: runTime.expected)
        return result
    }

    /// The mean of measured times, and a prediction interval of two standard deviations.
    private static func range(of times: [Duration], used: Duration) -> WorkEstimate.Range {
        // Ignore runs that took less time than the current run has already used: they cannot predict its end.
        let longer = times.filter { $0 >= used }
        let seconds = (longer.isEmpty ? [times.max() ?? used] : longer).map { max(0.001, $0.inSeconds) }
        let count = Double(seconds.count)
        let mean = seconds.reduce(0, +) / count
        var squares = assumedDeviation * assumedDeviation
        for value in seconds { squares += (value / mean - 1) * (value / mean - 1) }
        let factor = 1 + 2 * (squares / count * (1 + 1 / count)).squareRoot()
        return range(mean / factor, mean, mean * factor, used: used)
    }

    /// Builds a range from seconds, and raises it if the job has already used more time than expected.
    ///
    /// The longer the overrun, the more remaining time is assumed.
    private static func range(_ low: Double, _ expected: Double, _ high: Double, used: Duration) -> WorkEstimate.Range {
        let spent = used.inSeconds
        let overrun = max(0, spent - expected)
        // Clamp to the range that `objective.cpuTime` allows: from 1 ms to one year on 4096 vCPUs.
        func time(_ seconds: Double) -> Duration {
            .milliseconds(Int64((min(max(0.001, seconds), 4096 * 365 * 86400) * 1000).rounded()))
        }
        return WorkEstimate.Range(
            low: time(max(low, spent)),
            expected: time(max(expected, spent + overrun / 2)),
            high: time(max(high, spent + overrun))
        )
    }
}
