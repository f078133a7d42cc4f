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
            return finish(.startsGivenUp(tries + 1, in: waited, after: reason))
        }
        waitOut(reason, .startFailed(record, reason, timeout: usesVersion10Rules ? limit : nil))
    }
}

extension JobRecord {
    /// How long failed starts are repeated; longer where failing would lose completed iterations.
    fileprivate var startTimeout: Duration {
        let longest = Duration.seconds(completedIterations > 0 ? 86400 : 600)
        return min(longest, specification.terms.longestRun ?? longest)
    }
}
