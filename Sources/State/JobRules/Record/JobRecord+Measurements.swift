import JobModel

// The progress and the peak usage that nodes report.
extension JobRecord {
    /// Stores the peak usage and progress from a node's report, and ignores values that are out of range.
    mutating func addMeasurements(of reading: LedgerReading) {
        addPeak(reading.peak)
        if let reported = reading.progress, reported.isValid { progress.reported = reported }
    }

    mutating func addPeak(_ peak: PeakUsage?) {
        if let peak, peak.isValid { resources.peakUsage = peak.merged(with: resources.peakUsage) }
    }

    /// Forgets progress that is lost when the job is rolled back to the CPU time `consumed`.
    mutating func dropProgress(after consumed: Duration) {
        guard let latest = progress.reported?.latest, consumed == .zero || latest.cpuTime > consumed else { return }
        progress.reported = nil
    }

    /// Gives a gang (multi-node job) its members' highest peak usage, and the first reporting member's progress.
    mutating func collectMeasurements(of members: [JobRecord]) {
        for member in members { addPeak(member.resources.peakUsage) }
        var reported = members.first { $0.progress.reported != nil }?.progress.reported
        // A gang's CPU time is the sum over its members, which do about the same work. So scale up the CPU times that
        // this one member reported.
        reported?.first.cpuTime *= members.count
        reported?.latest.cpuTime *= members.count
        progress.reported = reported?.isValid == true ? reported : nil
    }
}
