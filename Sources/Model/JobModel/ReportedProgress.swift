/// How much of its work a job has done, according to its own output or progress file.
///
/// The work between ``first`` and ``latest`` gives the job's speed without its start-up time.
package struct ReportedProgress: Sendable, Codable, Equatable {
    /// A fraction of the work, and what the job had used when it first reported that fraction.
    package struct Point: Sendable, Codable, Equatable {
        /// From 0 to 1.
        package var fraction: Double
        /// The total of the job's CPU ledger.
        package var cpuTime: Duration
        /// The job's run time, as its time limit counts it.
        package var runTime: Duration

        package init(fraction: Double, cpuTime: Duration, runTime: Duration) {
            self.fraction = fraction
            self.cpuTime = cpuTime
            self.runTime = runTime
        }
    }

    /// The earliest report since which the fraction has only risen; equal to ``latest`` until there is a second one.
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

    /// Whether the points are in order and in range, which a report from another node need not be.
    package var isValid: Bool {
        0 <= first.fraction && first.fraction <= latest.fraction && latest.fraction <= 1
            && Self.areOrdered(first.cpuTime, latest.cpuTime) && Self.areOrdered(first.runTime, latest.runTime)
    }

    private static func areOrdered(_ earlier: Duration, _ later: Duration) -> Bool {
        earlier >= .zero && earlier <= later && later <= .seconds(9_000_000_000)
    }

    /// Adds a report; a lower fraction means that the program counts anew, so the earlier reports are dropped.
    package func adding(_ point: Point) -> ReportedProgress {
        if point.fraction == latest.fraction { return self }
        let continued = ReportedProgress(first: first, latest: point)
        return point.fraction > latest.fraction && continued.isValid ? continued : ReportedProgress(point)
    }
}

extension JobSpecification {
    /// The regular expression that finds the job's progress, if the job file has one.
    package var progressPattern: String? { givenExtraKeys?["progress.pattern"]?.text }
    /// The path in the container from which progress is read instead of the output, if the job file has one.
    package var progressFile: String? { givenExtraKeys?["progress.file"]?.text }
    /// Whether the job file has the key `progress`.
    package var reportsProgress: Bool { progressPattern != nil || progressFile != nil }

    /// How the job writes its progress; nil without the key `progress`.
    ///
    /// Each call compiles the pattern.
    package var progressFormat: ProgressFormat? {
        guard reportsProgress else { return nil }
        let total = givenExtraKeys?["progress.total"].flatMap { Double($0.text) }
        return try? ProgressFormat(pattern: progressPattern, total: total)
    }
}
