package import JobModel
import StateCore

// Starts and restores that fail for an external reason.
extension JobChange {
    /// The delay after a declined start.
    ///
    /// It gives the node time to report its fault, so that the job is not placed there again.
    private static let declineDelay = Duration.seconds(5)
    /// The number of failed restores after which a job gives up; at one attempt a minute, this is about a day.
    private static let restoreAttemptLimit = 1440

    /// Requeues a job that its node could not start.
    ///
    /// The job uses no retry and keeps its checkpoint.
    mutating func startDeclined(_ incarnation: Incarnation, because reason: String, _ code: Reason.Code) throws(Refusal)
    {
        try require(incarnation)
        guard record.state == .starting || record.state == .restoring, record.role.runsOnNode, let node = record.node
        else {
            throw Refusal(.stale, "Job \(record.id) is \(record.state.rawValue); the start report is outdated.")
        }
        let cause = Reason(code, node: node)
        let sentence =
            "Node \(node) could not start it: \(Self.clause(String(reason.prefix(1000)))). This uses no retry."
        let event = JobEvent.reported(.warned, sentence, reason: cause)
        if record.role.hasOwnLifecycle {
            requeue(event, notBefore: time + Self.declineDelay)
            return report(wait: cause)
        }
        // Mark the member as stopped rather than failed, so that its gang is placed again.
        let end = record.member?.end ?? MemberEnd(exit: .lost, time: time, wasStopped: true)
        record.flow?.member?.end = end
        record.attempts.notBefore = time + Self.declineDelay
        enter(.suspended, event)
    }

    /// Gives up restoring the job after about a day of attempts, and returns whether it gave up.
    ///
    /// The job is suspended and keeps its checkpoints. A run of a schedule fails instead, because a suspended run would
    /// block the later runs.
    mutating func abandonRestore(after retryState: RestoreRetry) -> Bool {
        guard has(.restoreAttemptLimit), record.checkpoints.resumption != nil, !record.role.isReplacedByParent,
            retryState.tries.isMultiple(of: Self.restoreAttemptLimit)
        else { return false }
        let why = "Its restore has failed \(retryState.tries) times: \(Self.clause(retryState.reason))."
        record.checkpoints.resumption = nil
        record.incarnationStarted = nil
        if (record.flow?.variables ?? []).contains(where: { $0.name == "GODWIT_TURN" }) {
            finish(.reported(.failed, why))
        } else {
            enter(.suspended, .restoreAbandoned(record, because: why))
        }
        return true
    }

    /// Retries a failed start until a timeout, and then fails the job.
    ///
    /// The cause may be temporary, such as a mount that is absent after a reboot.
    mutating func retryFailedStart(_ reason: String) {
        // Only the backoff delays count towards the timeout, not the time in which the job was held or had no node.
        let tries = record.checkpoints.restoreRetry?.tries ?? 0
        let waited = (0..<tries).reduce(Duration.zero) { $0 + RestoreRetry(reason: "", tries: $1 + 1).backoff }
        let limit = record.startTimeout
        if has(.startTimeouts), waited >= limit {
            return finish(.startsGivenUp(tries + 1, in: waited, after: reason))
        }
        requeueWithBackoff(reason, .startFailed(record, reason, timeout: has(.startTimeouts) ? limit : nil))
    }
}

extension Reason.Code {
    /// A file system on a node does not answer, or a volume storage is not mounted there.
    package static let mountUnavailable = Self(rawValue: "mountUnavailable")
}

extension JobRecord {
    /// How long failed starts are retried.
    ///
    /// The timeout is longer if failing the job would lose completed iterations.
    fileprivate var startTimeout: Duration {
        let maximum = Duration.seconds(progress.completedIterations > 0 ? 86400 : 600)
        return min(maximum, specification.scheduling.timeLimit ?? maximum)
    }
}
