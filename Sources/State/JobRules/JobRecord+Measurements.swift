import JobModel

// The progress and the peak usage that nodes report.
extension JobRecord {
    /// Stores the peak usage and progress from a node's report, and ignores values that are out of range.
    mutating func addMeasurements(of reading: LedgerReading) {
        addPeak(reading.peak)
        if let progress = reading.progress, progress.isValid { reportedProgress = progress }
    }

    mutating func addPeak(_ peak: PeakUsage?) {
        if let peak, peak.isValid { peakUsage = peak.merged(with: peakUsage) }
    }

    /// Forgets progress that is lost when the job is rolled back to the CPU time `consumed`.
    mutating func dropProgress(after consumed: Duration) {
        guard let latest = reportedProgress?.latest, consumed == .zero || latest.cpuTime > consumed else { return }
        reportedProgress = nil
    }

    /// Gives a gang (multi-node job) its members' highest peak usage, and the first reporting member's progress.
    mutating func collectMeasurements(of members: [JobRecord]) {
        for member in members { addPeak(member.peakUsage) }
        var progress = members.first { $0.reportedProgress != nil }?.reportedProgress
        // A gang's CPU time is the sum over its members, which do about the same work. So scale up the CPU times that
        // this one member reported.
        progress?.first.cpuTime *= members.count
        progress?.latest.cpuTime *= members.count
        reportedProgress = progress?.isValid == true ? progress : nil
    }
}
