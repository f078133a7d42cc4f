import JobModel

// Remembers an OOM kill of a job with `failOnOOM` until the affected run ends.
extension JobRecord {
    /// The time that is allowed for a node to notice a kill.
    private static let oomReportDelay = Duration.seconds(30)

    mutating func rememberOOMKill(in decision: Decision) {
        guard specification.failsOnOOM, decision.reason?.code == .processesKilled else { return }
        oomKillReported = oomKillReported ?? decision.time
    }

    /// Forgets the kill if the next container starts from the beginning, or from a checkpoint before the kill.
    mutating func forgetUndoneOOMKill() {
        if let resumption, checkpoint(resumption.generation).map(precedesOOMKill) != true { return }
        oomKillReported = nil
    }

    /// Whether a checkpoint was certainly taken before the remembered kill; true if there is none.
    func precedesOOMKill(_ entry: CatalogEntry) -> Bool {
        oomKillReported.map { $0 - entry.taken > Self.oomReportDelay } ?? true
    }
}
