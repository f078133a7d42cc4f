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
        guard let reported = oomKillReported else { return }
        if let resumption {
            guard let entry = catalog.first(where: { $0.generation == resumption.generation }),
                reported - entry.taken > Self.oomReportDelay
            else { return }
        }
        oomKillReported = nil
    }
}
