import JobModel

// The progress and the peak usage that nodes report.
extension JobRecord {
    /// Takes the measurements of a reading, and ignores values that are out of range.
    mutating func addMeasurements(of reading: LedgerReading) {
        addPeak(reading.peak)
        if let progress = reading.progress, progress.isValid { reportedProgress = progress }
    }

    mutating func addPeak(_ peak: PeakUsage?) {
        if let peak, peak.isValid { peakUsage = peak.merged(with: peakUsage) }
    }

    /// Forgets progress that was reported after the point to which the job falls back.
    mutating func dropProgress(after consumed: Duration) {
        guard let latest = reportedProgress?.latest, consumed == .zero || latest.cpuTime > consumed else { return }
        reportedProgress = nil
    }

    /// Gives a gang the peaks of its largest member, and the progress of the first member that reports any.
    mutating func collectMeasurements(of members: [JobRecord]) {
        for member in members { addPeak(member.peakUsage) }
        var progress = members.first { $0.reportedProgress != nil }?.reportedProgress
        // A gang's ledger is the sum of its members, which do about the same work.
        progress?.first.cpuTime *= members.count
        progress?.latest.cpuTime *= members.count
        reportedProgress = progress?.isValid == true ? progress : nil
    }
}
