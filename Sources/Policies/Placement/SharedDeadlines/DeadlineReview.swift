package import ClusterState
package import JobModel

/// Runs admission control on the leader for deadlines that must be checked after their submission.
///
/// A scheduled run or a job with dependencies is checked once, when it becomes ready. Arrays and workflows are checked
/// periodically, because their estimates and the nodes change. A new leader starts with a new instance of this type.
package struct DeadlineReview: Sendable {
    /// The interval between simulations of the same array or workflow.
    private static let interval = Duration.seconds(5)
    /// The batch size of one pass, applied separately to single jobs and to unguaranteed arrays and workflows.
    private static let batchLimit = 16

    private var admission = EstimateAdmission()
    private var nextReviewOfAdmitted = Timestamp.epoch
    private var nextAttempts: [JobID: Timestamp] = [:]

    package init() {}

    /// The verdicts that are new or have changed.
    package mutating func commands(_ state: ClusterState, suspects: Set<NodeID> = [], now: Timestamp) -> [Command] {
        var current = state
        var commands: [Command] = []
        func record(_ verdict: AdmissionSummary, on job: JobRecord) {
            guard Self.differsSignificantly(verdict, from: job.sharedVerdict, now: now) else { return }
            let command = Command.steer(.recordVerdict(job: job.id, verdict: verdict, time: now))
            if current.apply(command).refusal == nil { commands.append(command) }
        }
        if now >= nextReviewOfAdmitted {
            nextReviewOfAdmitted = now + Self.interval
            // Ignore suspect nodes: they recover or are declared lost within seconds, so suspicion alone must not end a
            // guarantee.
            for (owner, verdict) in SharedAdmission(state: state, suspects: [], now: now).updatedVerdicts() {
                record(verdict, on: owner)
            }
        }
        if state.count(of: .undecidedDeadlines) == 0 { admission = EstimateAdmission() }
        var ready: [JobRecord] = []
        state.visit(.undecidedDeadlines) { job in
            if job.isReadyForVerdict(at: now) { ready.append(job) }
            return ready.count < Self.batchLimit
        }
        for job in ready {
            let admitted = AdmissionSummary(verdict: .feasible, reason: "", deadline: job.deadline)
            let command = Command.steer(.recordVerdict(job: job.id, verdict: admitted, time: now))
            let verdict = admission.verdict(on: job.id, admittedBy: command, in: current, suspects: suspects, now: now)
            record(verdict, on: job)
        }
        for owner in ownersDueForRetry(in: state, now: now) {
            let isSimulated = (try? SharedWork(of: owner, in: current, now: now)) != nil
            nextAttempts[owner.id] = isSimulated ? now + Self.interval : now
            let verdict = SharedAdmission(state: current, suspects: suspects, now: now).verdict(on: owner)
            record(verdict, on: owner)
            if isSimulated { break }
        }
        return commands
    }

    /// The arrays and workflows without a guarantee that have waited longest for another attempt.
    private mutating func ownersDueForRetry(in state: ClusterState, now: Timestamp) -> [JobRecord] {
        var attempts: [JobID: Timestamp] = [:]
        state.visit(.sharedDeadlines) { owner in
            let isAdmitted = owner.hasAdmittedDeadline || owner.sharedVerdict?.verdict.isAdmitted == true
            if !isAdmitted, owner.sharedDeadline ?? now > now { attempts[owner.id] = nextAttempts[owner.id] ?? .epoch }
            return true
        }
        nextAttempts = attempts
        let due = attempts.filter { $0.value <= now }.sorted { ($0.value, $0.key) < ($1.value, $1.key) }
        return due.prefix(Self.batchLimit).compactMap { state.job($0.key) }
    }

    /// Whether a verdict has changed enough to be worth an entry in the Raft log.
    private static func differsSignificantly(
        _ new: AdmissionSummary,
        from old: AdmissionSummary?,
        now: Timestamp
    ) -> Bool {
        guard let old, old.verdict == new.verdict else { return true }
        guard let oldEnd = old.predictedEnd, let newEnd = new.predictedEnd else { return old.reason != new.reason }
        return abs((newEnd - oldEnd).inSeconds) > max(2, 0.1 * (newEnd - now).inSeconds)
    }
}
