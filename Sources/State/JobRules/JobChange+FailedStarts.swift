import JobModel

// A job that has run before and cannot be started again.
extension JobChange {
    /// Tries again for a while, since the cause may pass, as when a mount is absent after a reboot; then fails the job.
    mutating func waitToStartAgain(_ reason: String) {
        // Only the pauses count, not the time that the job was held or had no node.
        let tries = record.restoreObstacle?.tries ?? 0
        let waited = (0..<tries).reduce(Duration.zero) { $0 + RestoreObstacle(reason: "", tries: $1 + 1).pause }
        let limit = record.startTimeout
        if usesVersion10Rules, waited >= limit {
            return finish(
                .failed,
                "\(reason) It failed to start \(tries + 1) times in \(waited.text), and is given up."
            )
        }
        let next =
            record.specification.kind == .iterative
            ? "Waits to start iteration \(record.completedIterations + 1) of \(record.totalIterations)."
            : "Waits to start again."
        let bound = usesVersion10Rules ? ", and fails after \(limit.text)" : ""
        waitOut(.startFailed, reason, "\(next) \(reason) It is tried again by itself, at least once a minute\(bound).")
    }
}

extension JobRecord {
    /// How long failed starts are repeated; longer where failing would lose completed iterations.
    fileprivate var startTimeout: Duration {
        let longest = Duration.seconds(completedIterations > 0 ? 86400 : 600)
        return min(longest, specification.terms.longestRun ?? longest)
    }
}
