/// How much of its work a job has done, according to its own output or progress file.
///
/// The work between ``first`` and ``latest`` gives the job's speed without its start-up time.
package struct ReportedProgress: Sendable, Codable, Equatable {
    /// A fraction of the work, and the CPU time and run time at which the job first reported that fraction.
    package struct Point: Sendable, Codable, Equatable {
        /// From 0 to 1.
        package var fraction: Double
        /// The CPU time that the job had consumed in total.
        package var cpuTime: Duration
        /// The job's run time, measured in the same way as for its time limit.
        package var runTime: Duration

        package init(fraction: Double, cpuTime: Duration, runTime: Duration) {
            self.fraction = fraction
            self.cpuTime = cpuTime
            self.runTime = runTime
        }
    }

    /// The earliest report since which the fraction has only risen; equal to ``latest`` after a single report.
    package var first: Point
    package var latest: Point

    package init(first: Point, latest: Point) {
        self.first = first
        self.latest = latest
    }

    /// The progress after a single report.
    package init(_ point: Point) { self.init(first: point, latest: point) }

    /// The fraction of the work that is done, from 0 to 1.
    package var fraction: Double { latest.fraction }

    /// Whether the points are in order and in range; use this to validate a report from another node.
    package var isValid: Bool {
        0 <= first.fraction && first.fraction <= latest.fraction && latest.fraction <= 1
            && Self.areOrdered(first.cpuTime, latest.cpuTime) && Self.areOrdered(first.runTime, latest.runTime)
    }

    private static func areOrdered(_ earlier: Duration, _ later: Duration) -> Bool {
        // The bound of about 285 years keeps a duration within 64 bits of nanoseconds.
        earlier >= .zero && earlier <= later && later <= .seconds(9_000_000_000)
    }

    /// Adds a report.
    ///
    /// A lower fraction means that the program has restarted its count, so the earlier reports are dropped.
    package func adding(_ point: Point) -> ReportedProgress {
        if point.fraction == latest.fraction { return self }
        let continued = ReportedProgress(first: first, latest: point)
        return point.fraction > latest.fraction && continued.isValid ? continued : ReportedProgress(point)
    }
}

extension JobSpecification {
    /// The regular expression that finds the job's progress, if the job file has one.
    package var progressPattern: String? { extraKeys["progress.pattern"]?.text }
    /// The path in the container from which progress is read instead of the output, if the job file has one.
    package var progressFile: String? { extraKeys["progress.file"]?.text }
    /// Whether the job file has the key `progress`.
    package var reportsProgress: Bool { progressPattern != nil || progressFile != nil }

    /// How the job writes its progress; nil without the key `progress`.
    ///
    /// Each call compiles the pattern.
    package var progressFormat: ProgressFormat? {
        guard reportsProgress else { return nil }
        let total = extraKeys["progress.total"].flatMap { Double($0.text) }
        return try? ProgressFormat(pattern: progressPattern, total: total)
    }
}
