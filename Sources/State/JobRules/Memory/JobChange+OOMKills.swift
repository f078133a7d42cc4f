import JobModel
import StateCore

// Remembers an OOM kill of a job with `failOnOOM` until the affected run ends.
extension JobChange {
    /// The time that state format 11 allows for a node to notice a kill.
    private static let oomReportDelay = Duration.seconds(30)

    mutating func rememberOOMKill(in decision: Decision) {
        guard decision.reason?.code == .processesKilled else { return }
        let counts =
            has(.defaultFailOnOOM)
            ? record.specification.failsOnOOM && concernsCurrentRun(decision)
            : record.specification.givenFailOnOOM == true
        if counts { record.result.oomKillReported = record.result.oomKillReported ?? decision.time }
    }

    /// False for the late report of a node whose container has been replaced by a restore or a restart.
    private func concernsCurrentRun(_ decision: Decision) -> Bool {
        record.migrations.current != nil || record.incarnationStarted.map { $0 <= decision.time } == true
    }

    /// Forgets the kill if the next container starts from the beginning, or from a checkpoint before the kill.
    mutating func forgetUndoneOOMKill() {
        if let resumption = record.checkpoints.resumption,
            record.checkpoint(resumption.generation).map(precedesOOMKill) != true
        {
            return
        }
        record.result.oomKillReported = nil
    }

    /// Whether a checkpoint was certainly taken before the remembered kill; true if there is none.
    func precedesOOMKill(_ entry: CatalogEntry) -> Bool {
        // No delay is needed where nodes refuse to checkpoint a container after a kill.
        let delay = has(.defaultFailOnOOM) ? .zero : Self.oomReportDelay
        return record.result.oomKillReported.map { $0 - entry.taken > delay } ?? true
    }
}
